/** The change from layout 2 to layout 3, with a crash after every step. */
import { existsSync, readFileSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { withLockedDisk } from "../../../src/server/bootstrap/offline-disk.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import {
  copyOf,
  crashAfter,
  create,
  expectGuard,
  hashesIn,
  migratedDirectory,
  NODE_FILES,
  prepare,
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
