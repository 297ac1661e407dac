/** A crash after every file operation that changes the layout of a data directory. */
import { cpSync, existsSync, readdirSync } from "node:fs";
import { dirname, join } from "node:path";
import { describe, expect, test } from "vitest";
import { retireEtcdData } from "../../../src/server/bootstrap/directory/member-directory.ts";
import { readIdentity } from "../../../src/core/driver/identity.ts";
import { ReadOnlyNodeDisk } from "../../../src/core/storage/disk.nodejs.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import {
  NODE_FILES,
  create,
  restoreInto,
  oldDirectory,
  copyOf,
  expectGuard,
  preparedMember,
  pathsIn,
  crashAfter,
  hashesIn,
  prepare,
} from "./member-dirs.ts";

describe("retiring etcd's data directory", () => {
  const etcdFiles = ({ database, wal }) => [hashesIn(dirname(database)), hashesIn(wal, "*")];

  test.for(["member/wal", "--wal-dir", "a link"] as const)(
    "survives a crash at every step (WAL location: %s)",
    async (log) => {
      const { root, walDir } = await preparedMember(log);
      const original = pathsIn(root, walDir);
      const actions = [];
      for (let count = 0, hasCrashed = true; hasCrashed; count++) {
        const copy = temporaryFolder();
        cpSync(root, copy, { recursive: true, verbatimSymlinks: true });
        const paths = pathsIn(copy, walDir);
        hasCrashed = await crashAfter(count, (files) => retireEtcdData(paths, { files }));
        const isBlocked = existsSync(paths.walBlocker) || existsSync(paths.layoutFile);
        const { action } = await prepare(paths.dataDir, { walDir: walDir && paths.etcd.wal });
        actions.push(action);
        expect(action).toBe(isBlocked ? "open" : "convert");
        expect(etcdFiles(isBlocked ? paths.retired : paths.etcd)).toEqual(etcdFiles(original.etcd));
        expect(hashesIn(paths.quorate, NODE_FILES)).toEqual(hashesIn(original.quorate, NODE_FILES));
        expect(existsSync(paths.walBlocker)).toBe(false);
        if (isBlocked) expectGuard(paths.dataDir);
      }
      expect(actions.join()).toMatch(/^(convert,)+(open,){8,}open$/);
    },
  );
});

describe("migrating a node's files into member/quorate", () => {
  const SOURCES = {
    converted: () => oldDirectory("stopped"),
    "converted, without member/": () => oldDirectory(null),
    "created or restored": () => restoreInto(temporaryFolder()),
  };

  /**
   * Earlier versions read the identity first, and refuse to start if other files exist without it.
   */
  function expectNoPartialNode(dataDir: string, original: Record<string, string>): void {
    const found = hashesIn(dataDir, NODE_FILES);
    if (found["identity.json"] === original["identity.json"]) expect(found).toEqual(original);
    else if (found["identity.json"] === undefined) expect(found).toEqual({});
    else expect(() => readIdentity(new ReadOnlyNodeDisk(dataDir))).toThrow("newer");
  }

  test.for(Object.entries(SOURCES))(
    "survives a crash at every step (old directory: %s)",
    async ([, make]) => {
      const source = await make();
      create(source, "config", "of an installer");
      const original = hashesIn(source, NODE_FILES);
      let count = 0;
      for (let hasCrashed = true; hasCrashed; count++) {
        const dataDir = copyOf(source);
        hasCrashed = await crashAfter(count, (files) => prepare(dataDir, { files }));
        expectNoPartialNode(dataDir, original);
        const { path, action } = await prepare(dataDir);
        expect([action, hashesIn(path, NODE_FILES)]).toEqual(["open", original]);
        expect(readdirSync(dataDir).toSorted()).toEqual(["config", "member"]);
        expectGuard(dataDir);
      }
      expect(count).toBeGreaterThan(15);
    },
  );

  test("prefers a restored member/ to the old files, after a crash at any step", async () => {
    const source = await oldDirectory("restored");
    const original = hashesIn(source, NODE_FILES);
    for (let count = 0, hasCrashed = true; hasCrashed; count++) {
      const dataDir = copyOf(source);
      hasCrashed = await crashAfter(count, (files) => prepare(dataDir, { files }));
      expectNoPartialNode(dataDir, original);
      expect((await prepare(dataDir)).action).toBe("convert");
      expect(hashesIn(join(dataDir, "member/superseded"), NODE_FILES)).toEqual(original);
      expect(readdirSync(dataDir)).toEqual(["member"]);
    }
  });
});
