/** `quorate restore`, which creates the members of a new cluster from one backup. */
import { createHash } from "node:crypto";
import { copyFileSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import { beforeEach, expect, onTestFinished, test } from "vitest";
import { backupName } from "../../../src/backup/targets/target.ts";
import { OperatorError } from "../../../src/lib/operator-error.ts";
import { readBackup } from "../../../src/backup/reading/read-backup.ts";
import { clusterIdOf } from "../../../src/server/bootstrap/cluster-ids.ts";
import { revisionBumpEntry, restore } from "../../../src/server/offline/restore.ts";
import { decodeCommand } from "../../../src/core/kv/commands/command.ts";
import type { NodeId } from "../../../src/core/raft/types.ts";
import { openNodeDisk } from "../../../src/core/storage/disk.nodejs.ts";
import { StorageError } from "../../../src/core/storage/storage-error.ts";
import { chunksOf, del, sums } from "../../core/kv/fixtures.ts";
import { canMount, SmallDisk } from "../../support/small-disk.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { backupIn, contentsOf, filesIn, MEMBERS } from "../bootstrap/data-dirs.ts";

let folder: string;
let backup: Awaited<ReturnType<typeof backupIn>>;

beforeEach(async () => {
  folder = temporaryFolder();
  backup = await backupIn(folder);
});

function configOf(name: string) {
  const id = name as NodeId;
  const peerUrl = MEMBERS.get(id) ?? "";
  return { name: id, dataDir: join(folder, name), peerUrl, initialCluster: MEMBERS };
}

test("a new cluster token gives a second restore of a file another cluster id", async () => {
  const clusterOf = async (name: string, initialClusterToken: string | null) =>
    (await restore(backup.file, { ...configOf(name), initialClusterToken })).cluster;
  const second = await clusterOf("n1", "second");
  expect(await clusterOf("n2", "second")).toBe(second);
  expect(await clusterOf("n3", null)).not.toBe(second);
});

test("a restored member has the whole state, and belongs to a new cluster", async () => {
  const config = configOf("n1");
  const { store } = backup;
  const restored = await restore(backup.file, config);
  const { meta } = await readBackup(backup.file);
  const { cluster } = restored;
  // All restored members derive the same cluster id, which differs from the old cluster's.
  expect(cluster).toBe((await restore(backup.file, configOf("n2"))).cluster);
  expect(cluster).not.toBe(clusterIdOf(MEMBERS));
  expect(restored).toEqual({
    file: backup.file,
    isReplayed: false,
    cluster,
    revision: store.revision,
    compactRevision: 3,
    keys: 4,
    index: meta.index,
  });
  const { identity, saved, notes, snapshotName } = await contentsOf(config.dataDir);
  expect(identity).toMatchObject({
    cluster,
    id: "n1",
    joined: true,
    since: 0,
  });
  expect(notes).toEqual([]);
  const { index, term, time } = meta;
  expect(saved.snapshot).toMatchObject({ index, term, time });
  expect(saved.snapshot?.configuration).toMatchObject({
    voters: ["n1", "n2", "n3"],
    outgoing: [],
    learners: [],
  });
  expect(identity.bootstrap).toEqual(saved.snapshot?.configuration);
  const urls = identity.bootstrap.members.map(({ id, peerUrl }) => [id, peerUrl]);
  expect(new Map(urls as [NodeId, string][])).toEqual(MEMBERS);
  expect(saved.base).toEqual({ index, term });
  // Compare values, versions, history, lease deadlines and stored responses.
  const found = (await readBackup(join(config.dataDir, snapshotName ?? ""))).store;
  expect(sums(chunksOf(found))).toEqual(sums(chunksOf(store)));
  expect([found.revision, found.digest]).toEqual([store.revision, store.digest]);
  expect(found.clusterTime).toBe(store.clusterTime);
});

test("a restore with the old revisions keeps exact times and ended TTLs", async () => {
  const { file, store } = await backupIn(temporaryFolder(), [
    { type: "time", unixMs: 1_800_000_000_250 },
    del("b"),
  ]);
  const config = configOf("n1");
  await restore(file, config, { keepRevisions: true });
  const { snapshotName } = await contentsOf(config.dataDir);
  const found = (await readBackup(join(config.dataDir, snapshotName))).store;
  expect(store.times.timeOf(store.revision)).toBeGreaterThanOrEqual(1_800_000_000_250);
  expect(found.times.timeOf(store.revision)).toBe(store.times.timeOf(store.revision));
  const [ended, original] = [found, store].map((each) => [...each.freeze().fields.endedTtls]);
  expect(original).toHaveLength(1);
  expect(ended).toEqual(original);
});

test.each([
  [false, ""],
  [true, " kept"],
])("members that 0.12.0 has restored are in another cluster (%s)", async (keepRevisions, end) => {
  const { index, revision, cluster } = await restore(backup.file, configOf("n1"), {
    keepRevisions,
  });
  const saltOfPreviousRelease = `${index} ${revision} ${backup.store.digest}${end}`;
  expect(cluster).not.toBe(clusterIdOf(MEMBERS, saltOfPreviousRelease));
});

test("restored members have identical snapshots and distinct incarnations", async () => {
  const configs = ["n1", "n2", "n3"].map(configOf);
  for (const config of configs) await restore(backup.file, config);
  const [first, ...others] = configs.map(({ dataDir }) => {
    return Object.entries(filesIn(dataDir)).filter(([name]) => name.endsWith(".snap"));
  });
  expect(first?.length).toBe(1);
  for (const other of others) expect(other).toEqual(first);
  const identities = await Promise.all(configs.map(({ dataDir }) => contentsOf(dataDir)));
  expect(new Set(identities.map(({ identity }) => identity.incarnation)).size).toBe(3);
});

test("each restored member logs a large revision bump in a distinct term", async () => {
  const { meta } = await readBackup(backup.file);
  const terms: number[] = [];
  for (const name of ["n1", "n2", "n3"]) {
    const config = configOf(name);
    await restore(backup.file, config);
    const { saved } = await contentsOf(config.dataDir);
    const [entry, ...more] = saved.entries;
    expect(more).toEqual([]);
    expect(entry).toMatchObject({ index: meta.index + 1, time: meta.time, kind: "command" });
    // Each member's entry has a unique term, and no later election can reuse these terms.
    terms.push(entry?.term ?? 0);
    expect(saved.hardState).toEqual({ term: meta.term + 3, vote: null });
    const { store } = await readBackup(backup.file);
    const old = store.revision;
    store.apply(entry?.data ?? new Uint8Array(), meta.time);
    expect(store.revision).toBeGreaterThan(1e12);
    // Lua prints numbers with 14 digits.
    expect(store.revision).toBeLessThan(1e14);
    expect(store.problemAt(old)).toBe("REVISION_COMPACTED");
  }
  expect(terms).toEqual([meta.term + 1, meta.term + 2, meta.term + 3]);
});

test("a revision that already has 16 digits is raised to Unix time in microseconds", async () => {
  const { meta } = await readBackup(backup.file);
  const before = Date.now() * 1_000;
  const bump = decodeCommand(revisionBumpEntry(meta, before - 86_400_000_000).data);
  expect(bump.type === "bump" && bump.revision).toBeGreaterThanOrEqual(before);
});

test("--keep-revisions logs no revision bump, and yields a different cluster id", async () => {
  const config = configOf("n1");
  const { cluster } = await restore(backup.file, config, { keepRevisions: true });
  const { saved } = await contentsOf(config.dataDir);
  expect(saved.entries).toEqual([]);
  expect(cluster).not.toBe((await restore(backup.file, configOf("n2"))).cluster);
});

/** The backup in the form that `etcdctl snapshot save` received from earlier releases. */
function withChecksum(bytes: Buffer): Buffer {
  const padded = Buffer.concat([bytes], Math.ceil(bytes.length / 512) * 512);
  return Buffer.concat([padded, createHash("sha256").update(padded).digest()]);
}

test("trailing bytes after a backup are rejected, except etcd's padding and checksum", async () => {
  const plain = readFileSync(backup.file);
  const saved = withChecksum(plain);
  const file = join(folder, "saved");
  writeFileSync(file, saved);
  expect((await readBackup(file)).store.digest).toBe(backup.store.digest);
  const wrong = [
    saved.subarray(0, -32),
    Buffer.concat([saved, Buffer.alloc(1)]),
    Buffer.concat([plain, plain]),
    withChecksum(Buffer.concat([plain, Buffer.from("x")])),
  ];
  for (const bytes of wrong) {
    writeFileSync(file, bytes);
    await expect(readBackup(file)).rejects.toThrow("is damaged");
  }
});

test.for([
  ["compressed with gzip", gzipSync("anything")],
  ["JSON", Buffer.from('{"result":{"blob":"UVNOUA=="}}')],
] as const)(
  "the error for a backup file that is %s names the actual format",
  async ([kind, bytes]) => {
    writeFileSync(backup.file, bytes);
    await expect(readBackup(backup.file)).rejects.toThrow(`${backup.file} is ${kind}`);
  },
);

test.for([
  ["file", (bytes: Buffer) => bytes],
  ["file saved by etcdctl", withChecksum],
] as const)(
  "restoring a %s fails if it is damaged or truncated at any point",
  async ([, saved]) => {
    const whole = saved(readFileSync(backup.file));
    const bad = join(folder, "bad");
    const config = configOf("n1");
    const places = Array.from({ length: 40 }, (_, at) => Math.floor((at * whole.length) / 40));
    for (const place of [...places, whole.length - 1]) {
      const flipped = Buffer.from(whole);
      flipped[place] = (flipped[place] ?? 0) ^ 1;
      for (const bytes of [flipped, whole.subarray(0, place)]) {
        writeFileSync(bad, bytes);
        const error = await restore(bad, config).then(
          () => null,
          (reason: unknown) => reason,
        );
        expect(error).toBeInstanceOf(OperatorError);
        expect((error as Error).message).toMatch(/^\S+ is damaged or incomplete \(.+\): nothing/);
      }
    }
    expect(existsSync(config.dataDir)).toBe(false);
  },
);

test("a single member can be restored without --initial-cluster", async () => {
  const alone = { ...configOf("n1"), initialCluster: null };
  const { cluster } = await restore(backup.file, alone);
  expect(cluster).toMatch(/^[0-9a-f]{16}$/);
  const { saved } = await contentsOf(alone.dataDir);
  expect(saved.snapshot?.configuration.voters).toEqual(["n1"]);
});

test.skipIf(!canMount())(
  "a restore fails on a full disk, and succeeds after space is freed",
  async () => {
    const path = join(folder, "disk");
    const disk = new SmallDisk(path, 1);
    onTestFinished(() => disk[Symbol.dispose]());
    const other = join(path, "other");
    writeFileSync(other, new Uint8Array(800_000));
    const config = { ...configOf("n1"), dataDir: join(path, "data") };
    await expect(restore(backup.file, config)).rejects.toThrow(/has no space for the backup/);
    rmSync(other);
    expect(await restore(backup.file, config)).toMatchObject({ keys: 4 });
  },
);

test("a missing backup file causes a clear error", async () => {
  const missing = restore(join(folder, "none"), configOf("n1"));
  await expect(missing).rejects.toThrow(/^cannot read .*none: .*ENOENT/);
});

test("a directory without a backup causes a clear error", async () => {
  const refused = restore(folder, configOf("n1"));
  await expect(refused).rejects.toThrow(OperatorError);
  await expect(refused).rejects.toThrow(
    /^there is no backup in \S+: if this folder is not shared, look on the other nodes$/,
  );
});

test("a directory with backups of several clusters is refused as ambiguous", async () => {
  const place = join(folder, "place");
  mkdirSync(place);
  const [one, other] = ["aaaa", "bbbb"].map((cluster, at) => backupName(cluster, at * 1_000)) as [
    string,
    string,
  ];
  for (const name of [one, other]) copyFileSync(backup.file, join(place, name));
  const refused = restore(place, configOf("n1"));
  await expect(refused).rejects.toThrow(OperatorError);
  await expect(refused).rejects.toThrow("has 2 timelines");
  const file = join(place, one);
  expect(await restore(file, configOf("n1"))).toMatchObject({ file, keys: 4 });
});

test("a backup dated in the future must be named explicitly", async () => {
  const place = join(folder, "place");
  mkdirSync(place);
  const [now, later] = [0, 3_600_000].map((ms) => backupName("aaaa", Date.now() + ms));
  for (const name of [now, later]) copyFileSync(backup.file, join(place, String(name)));
  await expect(restore(place, configOf("n1"))).rejects.toThrow(`${later} in ${place} is from the`);
  expect(await restore(join(place, String(later)), configOf("n1"))).toMatchObject({ keys: 4 });
});

test("a non-empty data directory is refused and left unchanged", async () => {
  const config = configOf("n1");
  await restore(backup.file, config);
  const before = filesIn(config.dataDir);
  await expect(restore(backup.file, config)).rejects.toThrow(
    /is not empty \(it contains identity.json\)/,
  );
  expect(filesIn(config.dataDir)).toEqual(before);
  const foreign = configOf("n2");
  mkdirSync(foreign.dataDir);
  writeFileSync(join(foreign.dataDir, "letter.txt"), "dear");
  await expect(restore(backup.file, foreign)).rejects.toThrow(StorageError);
  expect(Object.keys(filesIn(foreign.dataDir))).toEqual(["letter.txt"]);
});

test("a data directory that is in use is refused", async () => {
  const config = configOf("n1");
  const disk = await openNodeDisk({ path: config.dataDir, fail: () => {} });
  await expect(restore(backup.file, config)).rejects.toThrow(/is in use by process \d+/);
  await disk.close();
  expect((await restore(backup.file, config)).keys).toBe(4);
});
