/** The change from layout 2 to layout 3 and back, with a crash after every step. */
import { spawnSync } from "node:child_process";
import { existsSync, readFileSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { withLockedDisk } from "../../../src/server/bootstrap/offline-disk.ts";
import { hasFlock } from "../../support/platform.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import {
  copyOf,
  crashAfter,
  create,
  downgradeCommand,
  etcd,
  expectGuard,
  hashesIn,
  migratedDirectory,
  NODE_FILES,
  prepare,
  restoreInto,
  toLayout2,
  treeOf,
} from "./member-dirs.ts";

const dataOf = (dataDir: string) => hashesIn(dataDir, `member/{etcd/**,quorate/${NODE_FILES}}`);
const versionOf = (dataDir: string) =>
  JSON.parse(readFileSync(join(dataDir, "member/quorate/layout.json"), "utf8")).version;
const hasGuardFile = (dataDir: string) =>
  statSync(join(dataDir, "member/snap"), { throwIfNoEntry: false })?.isFile() === true;

/** etcd is kept from starting, and an older release sees either all of layout 2 or a newer one. */
function expectProtected(dataDir: string): void {
  const isBlocked = ["proxy", "member/snap/db"].some((path) => existsSync(join(dataDir, path)));
  expect(isBlocked || hasGuardFile(dataDir)).toBe(true);
  if (versionOf(dataDir) === 3) return;
  expect([hasGuardFile(dataDir), existsSync(join(dataDir, "proxy"))]).toEqual([true, false]);
}

async function expectToOpen(dataDir: string, data: Record<string, string>): Promise<void> {
  expect((await prepare(dataDir)).action).toBe("open");
  expect(dataOf(dataDir)).toEqual(data);
  expectGuard(dataDir);
}

test.for(["etcd", "serve"] as const)(
  "quorate %s migrates layout 2, after a crash at any step",
  async (command) => {
    const source = toLayout2(await migratedDirectory());
    let count = 0;
    for (let hasCrashed = true; hasCrashed; count++) {
      const dataDir = copyOf(source);
      hasCrashed = await crashAfter(count, (files) => prepare(dataDir, { command, files }));
      expectProtected(dataDir);
      await expectToOpen(dataDir, dataOf(source));
    }
    expect(count).toBeGreaterThan(8);
  },
);

test("a new directory gets layout 3, after a crash at any step", async () => {
  for (let count = 0, hasCrashed = true; hasCrashed; count++) {
    const [dataDir, warnings] = [temporaryFolder(), []];
    hasCrashed = await crashAfter(count, (files) => prepare(dataDir, { files }));
    expect([(await prepare(dataDir, { warnings })).action, warnings]).toEqual(["create", []]);
    expectGuard(dataDir);
  }
});

test("layout 2 is not migrated while a node runs on it", async () => {
  const dataDir = toLayout2(await migratedDirectory());
  const before = treeOf(dataDir);
  const start = withLockedDisk(join(dataDir, "member/quorate"), () => prepare(dataDir));
  await expect(start).rejects.toThrow("is in use");
  expect(treeOf(dataDir)).toEqual(before);
});

test("a migration from layout 1 that an older release has begun is finished", async () => {
  const dataDir = toLayout2(await migratedDirectory());
  const data = dataOf(dataDir);
  const identity = join(dataDir, "member/quorate/identity.json");
  create(dataDir, "member/quorate/identity.json.migrating", readFileSync(identity));
  rmSync(identity);
  create(dataDir, "identity.json", '{"layout":2,"checksum":1583619505}');
  await expectToOpen(dataDir, data);
});

test("an operator's files in a folder named proxy are kept", async () => {
  const dataDir = toLayout2(await migratedDirectory());
  create(dataDir, "proxy/nginx.conf", "kept");
  expect((await prepare(dataDir)).action).toBe("open");
  expect(readFileSync(join(dataDir, "proxy/nginx.conf"), "utf8")).toBe("kept");
});

describe.skipIf(!hasFlock)("the manual's command for a downgrade", () => {
  const run = (cwd: string, count?: number) =>
    spawnSync("sh", ["-c", downgradeCommand(count).command], { cwd }).status;

  test("can be repeated or undone by a start, after a crash at any step", async () => {
    const source = await migratedDirectory();
    let count = 0;
    for (let isComplete = false; !isComplete; count++) {
      ({ isComplete } = downgradeCommand(count));
      const dataDir = copyOf(source);
      expect(run(dataDir, count)).toBe(0);
      expectProtected(dataDir);
      await expectToOpen(copyOf(dataDir), dataOf(source));
      expect(run(dataDir)).toBe(0);
      expectProtected(dataDir);
      expect([versionOf(dataDir), dataOf(dataDir)]).toEqual([2, dataOf(source)]);
    }
    expect(count).toBeGreaterThan(6);
  });

  test("changes nothing in a directory without layout 3", async () => {
    const ofEtcd = temporaryFolder();
    etcd.unpack("stopped", ofEtcd);
    const old = toLayout2(await migratedDirectory());
    for (const dataDir of [ofEtcd, old, await restoreInto(temporaryFolder())]) {
      const before = treeOf(dataDir);
      expect([run(dataDir), treeOf(dataDir)]).toEqual([0, before]);
    }
  });

  test("fails without a change while a node runs, or if etcd's data was put back", async () => {
    const dataDir = await migratedDirectory();
    const guarded = treeOf(dataDir);
    expect(await withLockedDisk(join(dataDir, "member/quorate"), async () => run(dataDir))).toBe(1);
    expect(treeOf(dataDir)).toEqual(guarded);
    rmSync(join(dataDir, "member/snap"), { recursive: true });
    etcd.unpack("restored", dataDir);
    const before = treeOf(dataDir);
    expect([run(dataDir), treeOf(dataDir)]).toEqual([1, before]);
  });
});
