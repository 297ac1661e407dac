/** Real etcd on directories that Quorate has taken over. Needs `etcd` on the PATH. */
import { spawnSync } from "node:child_process";
import { cpSync, existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import { isFile } from "../../../src/lib/files.nodejs.ts";
import {
  memberPathsOf,
  retireEtcdData,
} from "../../../src/server/bootstrap/directory/member-directory.ts";
import { PROGRAM } from "../../cli/run.ts";
import { keysAt, Members } from "../../etcd/files/members.ts";
import { crashAfter, hashesIn, prepare, restoreInto, toLayout2, treeOf } from "./member-dirs.ts";

const hasEtcd = spawnSync("etcd", ["--version"]).status === 0;

async function loneMember(hasWalDir: boolean) {
  const members = await Members.of(1);
  onTestFinished(() => members.close());
  const walDir = hasWalDir ? join(members.dataDir(0), "..", "wal") : null;
  const flags = walDir === null ? [] : [`--wal-dir=${walDir}`];
  const etcd = ["etcd", ...flags];
  return {
    members,
    walDir,
    etcd,
    quorate: [process.execPath, PROGRAM, ...etcd],
    expectEtcdToFail: async () => {
      for (let attempt = 0; attempt < 2; attempt++) {
        members.start(0, etcd);
        expect(await members.exited(0)).toBeGreaterThan(0);
      }
    },
  };
}

describe.skipIf(!hasEtcd).for([false, true])("with --wal-dir: %s", (hasWalDir) => {
  test("etcd fails to start on a data directory that Quorate created", {
    timeout: 120_000,
  }, async () => {
    const { members, quorate, expectEtcdToFail } = await loneMember(hasWalDir);
    await (await members.startAll(quorate)).put("a", "1");
    await members.stop(0);
    const before = treeOf(members.folder);
    await expectEtcdToFail();
    expect(treeOf(members.folder)).toEqual(before);
    expect(await keysAt(await members.startAll(quorate))).toHaveLength(1);
  });

  test("etcd fails to start at every step from layout 2 to layout 3, and changes nothing", {
    timeout: 300_000,
  }, async () => {
    const { members, walDir, etcd, quorate, expectEtcdToFail } = await loneMember(hasWalDir);
    const dataDir = members.dataDir(0);
    await (await members.startAll(etcd)).put("a", "old");
    await members.stop(0);
    await (await members.startAll(quorate)).put("b", "new");
    await members.stop(0);
    const expectRefusal = async () => {
      const before = treeOf(members.folder);
      await expectEtcdToFail();
      expect(treeOf(members.folder)).toEqual(before);
      expect((await prepare(dataDir, { walDir })).action).toBe("open");
    };
    for (let count = 0, hasCrashed = true; hasCrashed; count++) {
      toLayout2(dataDir);
      hasCrashed = await crashAfter(count, (files) => prepare(dataDir, { walDir, files }));
      await expectRefusal();
    }
    expect(await keysAt(await members.startAll(quorate))).toHaveLength(2);
  });

  test("after a crash while its directory is retired, etcd has all its data or cannot start", {
    timeout: 300_000,
  }, async () => {
    const { members, walDir, etcd, expectEtcdToFail } = await loneMember(hasWalDir);
    await (await members.startAll(etcd)).put("a", "1");
    await members.stop(0);
    const paths = memberPathsOf(members.dataDir(0), walDir);
    const places = [paths.dataDir, ...(walDir === null ? [] : [walDir])];
    for (const place of places) cpSync(place, `${place}.saved`, { recursive: true });
    const database = hashesIn(paths.member, "snap/db");
    for (let count = 0, hasCrashed = true; hasCrashed; count++) {
      for (const place of places) {
        rmSync(place, { recursive: true });
        cpSync(`${place}.saved`, place, { recursive: true });
      }
      await restoreInto(paths.quorate);
      hasCrashed = await crashAfter(count, (files) => retireEtcdData(paths, { files }));
      if (existsSync(paths.walBlocker) || existsSync(paths.layoutFile)) {
        const isMoved = !isFile(paths.etcd.database);
        await expectEtcdToFail();
        expect((await prepare(paths.dataDir, { walDir })).action).toBe("open");
        // etcd opens its database before its log, and that may rewrite the file.
        if (isMoved) expect(hashesIn(paths.retired.member, "snap/db")).toEqual(database);
      } else {
        expect(await keysAt(await members.startAll(etcd))).toHaveLength(1);
        await members.stop(0);
      }
    }
  });
});
