/** `quorate etcd-snapshot` on the directories of three members whose logs differ. */
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { beforeEach, expect, test } from "vitest";
import { waitUntilDurable, withLockedDisk } from "../../src/server/bootstrap/offline-disk.ts";
import { restore } from "../../src/server/offline/restore.ts";
import { encodeCommand } from "../../src/core/kv/commands/command.ts";
import { byteString } from "../../src/lib/bytes.ts";
import { QUARANTINE_FILE, readIdentity, writeIdentity } from "../../src/core/driver/identity.ts";
import { makeEntry } from "../../src/core/raft/entry.ts";
import { openStorage } from "../../src/core/storage/open.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";
import { backupIn, filesIn, MEMBERS } from "../server/bootstrap/data-dirs.ts";
import { historyIn, storeFrom } from "../etcd/files/fixtures.ts";
import { putOf } from "../service/lab.ts";
import { inProcess } from "./in-process.ts";

let folder, backup, file, n1, n2, n3;

beforeEach(async () => {
  folder = temporaryFolder();
  backup = await backupIn(folder);
  file = join(folder, "back.db");
  [n1, n2, n3] = [...MEMBERS.keys()].map((name) => join(folder, name));
  for (const [name, peerUrl] of MEMBERS) {
    const config = { name, peerUrl, dataDir: join(folder, name), initialCluster: MEMBERS };
    await restore(backup.file, config, { keepRevisions: true });
  }
});

/** Appends commands that the member does not know to be committed. Returns the last index. */
function append(dataDir, term, commands) {
  return withLockedDisk(dataDir, async (disk) => {
    const { wal, saved } = openStorage(disk, { segmentBytesMax: 1e6 });
    const { index, time } = saved.entries.at(-1) ?? saved.snapshot;
    const entries = commands.map((command, at) => {
      const data = command instanceof Uint8Array ? command : encodeCommand(command);
      return makeEntry({ index: index + at + 1, term, time, kind: "command", data });
    });
    const hardState = { term, vote: null };
    await waitUntilDurable((done) =>
      wal.write({ number: 0, hardState, reset: null, entries }, done),
    );
    return index + commands.length;
  });
}

function changeIdentity(dataDir, changes) {
  return withLockedDisk(dataDir, (disk) => {
    return waitUntilDurable((done) =>
      writeIdentity(disk, { ...readIdentity(disk), ...changes }, done),
    );
  });
}

async function snapshot(...dataDirs) {
  const { code, stdout, stderr } = await inProcess(["etcd-snapshot", file, ...dataDirs]);
  expect(code, stderr).toBe(0);
  return { printed: JSON.parse(stdout), stderr, store: storeFrom(readFileSync(file)) };
}

async function failure(...dataDirs) {
  const { code, stderr } = await inProcess(["etcd-snapshot", file, ...dataDirs]);
  expect(code).toBe(3);
  expect(readdirSync(folder).filter((name) => name.startsWith("back.db"))).toEqual([]);
  return stderr;
}

test("exports the keys, history and leases of a member whose log is empty", async () => {
  const { store } = await snapshot(n1, n2, n3);
  expect(historyIn(store)).toEqual(historyIn(backup.store));
  expect(store.leases.size).toBe(2);
});

test("applies the whole log, and leaves the directory unchanged", async () => {
  const index = await append(n2, 5, [putOf("tail", "1"), putOf("tail", "2")]);
  const before = filesIn(n2);
  const { printed, store, stderr } = await snapshot(n1, n2);
  expect(byteString(store.get("tail").value)).toBe("2");
  const revision = backup.store.revision + 2;
  expect(printed).toMatchObject({ name: "n2", term: 5, index, revision, unchecked: [] });
  expect(printed.initial_cluster).toBe([...MEMBERS].map((pair) => pair.join("=")).join());
  expect(stderr).toBe("");
  expect(filesIn(n2)).toEqual(before);
});

test("picks the member with the latest term, even if another log is longer", async () => {
  await append(n1, 5, [putOf("a", "lost"), putOf("a", "lost"), putOf("a", "lost")]);
  await append(n2, 6, [putOf("a", "first")]);
  await append(n3, 6, [putOf("a", "first"), putOf("a", "last")]);
  for (const order of [
    [n1, n2, n3],
    [n3, n2, n1],
    [n2, n3, n1],
  ]) {
    const { printed, store } = await snapshot(...order);
    expect(printed.data_dir).toBe(n3);
    expect(byteString(store.get("a").value)).toBe("last");
  }
});

test("warns about voters that may have later writes, unless a quorum was read", async () => {
  for (const dataDirs of [[n1], [n1, n1]]) {
    const { printed, stderr } = await snapshot(...dataDirs);
    expect(printed.unchecked).toEqual(["n2", "n3"]);
    expect(stderr).toContain("n2, n3 may have later writes");
  }
  await changeIdentity(n2, { since: null });
  expect((await snapshot(n1, n2)).printed.unchecked).toEqual(["n2", "n3"]);
});

test("warns that a recovering member does not count toward a majority", async () => {
  expect((await snapshot(n2)).stderr).not.toContain("do not count it");
  await changeIdentity(n2, { since: null });
  expect((await snapshot(n2)).stderr).toContain("n2 may have lost log entries: do not count it");
});

test("refuses a running member", async () => {
  expect(await withLockedDisk(n2, () => failure(n1, n2))).toContain("is in use by process");
});

test("refuses directories of different clusters", async () => {
  await changeIdentity(n2, { cluster: "0123456789abcdef" });
  expect(await failure(n1, n2)).toContain("different clusters");
});

test("refuses a directory that is missing, empty, or without usable data", async () => {
  const other = join(folder, "other");
  expect(await failure(n1, other)).toContain("does not exist");
  expect(existsSync(other)).toBe(false);
  mkdirSync(other);
  expect(await failure(n1, other)).toContain("not a data directory");
  writeFileSync(join(n1, QUARANTINE_FILE), "");
  expect(await failure(n1)).toContain("quarantined");
  await changeIdentity(n2, { joined: false });
  expect(await failure(n2)).toContain("has not joined");
  for (const name of readdirSync(n3)) if (name !== "identity.json") rmSync(join(n3, name));
  expect(await failure(n3)).toContain("log is missing");
});

test("fails instead of skipping an entry that cannot be applied", async () => {
  const index = await append(n1, 5, [Uint8Array.of(255, 255)]);
  expect(await failure(n1)).toContain(`cannot apply entry ${index}`);
});
