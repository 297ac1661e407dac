/** `quorate recover`, which turns a surviving node into a single-member cluster. */
import { existsSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { beforeEach, expect, test } from "vitest";
import { decodeCommand, encodeCommand } from "../../../src/core/kv/commands/command.ts";
import { must } from "../../../src/lib/assert.ts";
import { QUARANTINE_FILE, writeIdentity } from "../../../src/core/driver/identity.ts";
import { waitUntilDurable, withLockedDisk } from "../../../src/server/bootstrap/offline-disk.ts";
import { recover } from "../../../src/server/offline/recover.ts";
import { restore } from "../../../src/server/offline/restore.ts";
import { decodeConfiguration } from "../../../src/core/raft/membership.ts";
import { makeEntry } from "../../../src/core/raft/entry.ts";
import { asIndex, asTerm, type ClusterTime, type NodeId } from "../../../src/core/raft/types.ts";
import { openStorage } from "../../../src/core/storage/open.ts";
import { StorageError } from "../../../src/core/storage/storage-error.ts";
import { EMPTY_WRITE } from "../../../src/core/storage/wal.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { backupIn, contentsOf, filesIn, MEMBERS } from "../bootstrap/data-dirs.ts";

const name = "n2" as NodeId;
let dataDir: string;

beforeEach(async () => {
  const folder = temporaryFolder();
  const { file } = await backupIn(folder);
  dataDir = join(folder, name);
  const peerUrl = MEMBERS.get(name) ?? "";
  await restore(file, { name, dataDir, peerUrl, initialCluster: MEMBERS });
});

function recovered(options: { readonly name?: NodeId; readonly dataDir?: string } = {}) {
  return recover({ name, dataDir, ...options });
}

test("recover keeps the state and the log, and makes the node the only voter", async () => {
  writeFileSync(join(dataDir, "peers.json"), "whom it knew");
  const before = await contentsOf(dataDir);
  const { index, term: lastTerm } = must(before.saved.entries.at(-1), "the log is empty");
  const { term } = before.saved.hardState;
  const { cluster, ...about } = await recovered();
  expect(about).toEqual({ lastIndex: index, lastTerm, wasRecovering: false });
  expect(cluster).toMatch(/^[0-9a-f]{16}$/);
  expect(cluster).not.toBe(before.identity.cluster);
  const { identity, saved } = await contentsOf(dataDir);
  expect(identity).toMatchObject({ cluster, id: name, joined: true, since: index + 1 });
  expect(identity.incarnation).not.toBe(before.identity.incarnation);
  expect(saved.snapshot).toEqual(before.saved.snapshot);
  expect(saved.hardState).toEqual({ term: term + 1, vote: null });
  const [entry, clock, bump, ...more] = saved.entries.slice(before.saved.entries.length);
  expect(more).toEqual([]);
  // The bump is needed because clients may have seen revisions that this node never received.
  expect(bump).toMatchObject({ index: index + 3, term: term + 1, kind: "command" });
  expect(decodeCommand(clock.data).type).toBe("time");
  expect(decodeCommand(bump?.data ?? new Uint8Array()).type).toBe("bump");
  expect(entry).toMatchObject({ index: index + 1, term: term + 1, kind: "config" });
  // Cluster time must not go backward, because leases depend on it.
  expect(entry?.time).toBe(before.saved.snapshot?.time);
  const configuration = decodeConfiguration(entry?.data ?? new Uint8Array());
  expect(configuration.voters).toEqual([name]);
  const { incarnation } = identity;
  // The member has a new epoch, so that new members do not confuse it with its old membership.
  expect(configuration.members).toEqual([
    { id: name, peerUrl: MEMBERS.get(name), incarnation, epoch: index + 1, isJoining: false },
  ]);
  expect(identity.bootstrap).toEqual(configuration);
  expect(existsSync(join(dataDir, "peers.json"))).toBe(false);
});

test("recover can run again after an interruption", async () => {
  const first = await recovered();
  const second = await recovered();
  expect(second.lastIndex).toBe(first.lastIndex + 3);
  // Each run creates a new cluster id, so nodes that joined after the first run are refused.
  expect(second.cluster).not.toBe(first.cluster);
  const { saved } = await contentsOf(dataDir);
  expect(saved.entries.map(({ index }) => index)).toEqual([
    first.lastIndex,
    first.lastIndex + 1,
    first.lastIndex + 2,
    first.lastIndex + 3,
    second.lastIndex + 1,
    second.lastIndex + 2,
    second.lastIndex + 3,
  ]);
});

const MAX = Number.MAX_SAFE_INTEGER;

test.each([
  ["term", MAX, 5],
  ["time", 9, MAX],
  ["term and time", MAX, MAX],
])("recover resets a %s that is about to overflow to a lower value", async (_what, term, time) => {
  const { saved: before } = await contentsOf(dataDir);
  const { index } = must(before.entries.at(-1), "the log is empty");
  const kind = "command" as const;
  const entries = [time - 1, time].map((at, i) =>
    makeEntry({
      index: asIndex(index + 1 + i),
      term: asTerm(8 + i),
      time: at as ClusterTime,
      kind,
      data: Uint8Array.of(i),
    }),
  );
  await withLockedDisk(dataDir, (disk) => {
    const { wal } = openStorage(disk, { segmentBytesMax: 1e6 });
    const hardState = { term: asTerm(term), vote: null };
    return waitUntilDurable((done) =>
      wal.write({ number: 0, hardState, reset: null, entries }, done),
    );
  });
  expect(await recovered()).toMatchObject({ lastIndex: index + 2, lastTerm: 9 });
  const { saved } = await contentsOf(dataDir);
  // About half of the integer range is available again.
  expect(saved.hardState.term).toBeLessThan(2 ** 52 + 9);
  expect(saved.entries.at(-1)?.time).toBeLessThan(2 ** 52 + 9);
  expect(saved.entries.slice(0, before.entries.length)).toEqual(before.entries);
  expect(saved.entries.map((entry) => entry.data).slice(-5, -3)).toEqual(
    entries.map(({ data }) => data),
  );
  await recovered();
});

test("recover clears a node's recovering state, and reports it", async () => {
  const { identity } = await contentsOf(dataDir);
  await withLockedDisk(dataDir, (disk) =>
    waitUntilDurable((done) => writeIdentity(disk, { ...identity, since: null }, done)),
  );
  expect(await recovered()).toMatchObject({ wasRecovering: true });
  expect((await contentsOf(dataDir)).identity.since).not.toBeNull();
});

test("recover refuses a wrong name or an unusable directory, and changes nothing", async () => {
  const before = filesIn(dataDir);
  await expect(recovered({ name: "n1" as NodeId })).rejects.toThrow(
    /belongs to node n2: use --name n2/,
  );
  const nowhere = join(dataDir, "nowhere");
  await expect(recovered({ dataDir: nowhere })).rejects.toThrow(/nowhere does not exist: use the/);
  expect(existsSync(nowhere)).toBe(false);
  await withLockedDisk(dataDir, async () => {
    await expect(recovered()).rejects.toThrow(/is in use by process \d+/);
  });
  writeFileSync(join(dataDir, QUARANTINE_FILE), "");
  await expect(recovered()).rejects.toThrow(/is quarantined because its state diverged/);
  rmSync(join(dataDir, QUARANTINE_FILE));
  expect(filesIn(dataDir)).toEqual(before);
  const [snapshot = ""] = Object.keys(before).filter((file) => file.endsWith(".snap"));
  writeFileSync(join(dataDir, snapshot), "damaged");
  await expect(recovered()).rejects.toThrow(/\.snap is damaged/);
  rmSync(join(dataDir, "wal-0000000000000001.log"));
  await expect(recovered()).rejects.toThrow("the log is missing");
  for (const file of [snapshot, "identity.json"]) rmSync(join(dataDir, file));
  await expect(recovered()).rejects.toThrow(/is not a node's data directory/);
  await expect(recovered()).rejects.toThrow(StorageError);
});

/** Appends commands to the log, and returns the index of the first. */
async function append(...commands: readonly Uint8Array[]): Promise<number> {
  return withLockedDisk(dataDir, async (disk) => {
    const { saved, wal } = openStorage(disk, { segmentBytesMax: 1e6 });
    const { index, term, time } = must(saved.entries.at(-1), "the log is empty");
    const entries = commands.map((data, at) =>
      makeEntry({ index: asIndex(index + 1 + at), term, time, kind: "command", data }),
    );
    await waitUntilDurable((done) =>
      wal.write({ number: 0, hardState: null, reset: null, entries }, done),
    );
    return index + 1;
  });
}

test("recover invalidates a saved commit index that covers dropped entries", async () => {
  const index = await append(Uint8Array.of(1, 9), Uint8Array.of(1, 1), Uint8Array.of(1, 9));
  const commit = { index: index + 2, isFinal: true };
  const open = (disk) => openStorage(disk, { segmentBytesMax: 1e6 });
  const recorded = () => withLockedDisk(dataDir, async (disk) => open(disk).commit);
  await withLockedDisk(dataDir, (disk) =>
    waitUntilDurable((done) => open(disk).wal.write({ ...EMPTY_WRITE, commit }, done)),
  );
  expect(await recorded()).toEqual(commit);
  await recover({ name, dataDir }, { beforeEntry: index });
  expect(await recorded()).toBe(null);
});

test("--before-entry truncates the log, and rejects an index outside the log", async () => {
  const index = await append(Uint8Array.of(1, 9), Uint8Array.of(1, 1), Uint8Array.of(1, 9));
  const before = await contentsOf(dataDir);
  const from = (beforeEntry: number) => recover({ name, dataDir }, { beforeEntry });
  await expect(from(index + 3)).rejects.toThrow(`this log ends with entry ${index + 2}`);
  await expect(from(before.saved.base.index)).rejects.toThrow("already part of the snapshot");
  expect(await contentsOf(dataDir)).toEqual(before);
  expect(await from(index + 1)).toMatchObject({ lastIndex: index });
  const { entries } = (await contentsOf(dataDir)).saved;
  expect(entries.slice(0, -3)).toEqual(before.saved.entries.slice(0, -2));
  expect(entries.at(-3)).toMatchObject({ index: index + 1, kind: "config" });
});

test("recover raises a revision that an earlier version had set to a timestamp", async () => {
  const revision = (Date.now() - 86_400_000) * 1_000;
  await append(encodeCommand({ type: "bump", revision }));
  await recovered();
  const bump = must(
    (await contentsOf(dataDir)).saved.entries.at(-1),
    "the revision bump entry is missing",
  );
  expect(decodeCommand(bump.data).revision).toBeGreaterThan(revision + 86_000_000_000);
});
