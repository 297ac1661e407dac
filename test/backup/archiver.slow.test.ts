/** Nodes that archive their log while the network, the target and their ranks fail. */
import { mkdirSync, renameSync, rmSync, statSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { generateIdentity, identityToRecipient } from "age-encryption";
import { describe, expect, test } from "vitest";
import { Identities } from "../../src/backup/reading/decryption.ts";
import { FolderTarget } from "../../src/backup/targets/folder-target.ts";
import { inspectLocation } from "../../src/backup/reading/inspect-location.ts";
import { readStore } from "../../src/backup/reading/read-store.ts";
import { timelinesIn } from "../../src/backup/reading/select-timeline.ts";
import { segmentName } from "../../src/core/storage/segment.ts";
import { Jobs } from "../../src/lib/jobs.nodejs.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";
import { putOf, within } from "../service/lab.ts";
import { startArchiver } from "./scheduled-node.ts";
import { Prng } from "../support/prng.ts";
import { sized } from "../support/sized.ts";
import { eventually, until } from "../support/until.ts";
import { nodeClock } from "../../src/lib/clock.nodejs.ts";
import { start } from "./archiving-cluster.ts";

const THREE = ["n1", "n2", "n3"];

test.for(sized([1], [1, 2, 3, 4, 5]))(
  "randomly chosen revisions can be restored despite faults (seed %i)",
  async (seed) => {
    const random = new Prng(`archive ${seed}`);
    const cluster = await start(THREE, { snapshotEntries: 10 });
    const { lab, faults, ranks } = cluster;
    const first = await cluster.write();
    await cluster.archived();
    for (let round = 0; round < sized(6, 40); round++) {
      // Equal ranks are what nodes get that disagree about the leader.
      for (const id of THREE) ranks.set(id, random.below(2));
      const victim = random.pick(THREE);
      if (random.chance(50)) lab.cut(victim);
      else faults.set(victim, random.pick(["refused", "unconfirmed", "hanging"]));
      // A write may fail during an election, but every revision that it creates is recorded.
      await cluster.write(random.between(1, 40)).catch(() => {});
      if (random.chance(50)) await sleep(random.below(60));
      // An outage of the only nodes with the entries is a gap, which the next test covers.
      const others = lab.nodes.filter(({ id }) => id !== victim);
      await until("another node takes over archiving", () =>
        others.some((one) => cluster.archivers.get(one.id).lagMs === 0),
      );
      lab.heal();
      faults.clear();
      await lab.leader();
    }
    const last = await cluster.write();
    await cluster.archived();
    for (let left = 15; left > 0; left--)
      await cluster.expectRestorable(random.between(first, last));
    expect((await readStore(cluster.folder, "latest")).revision).toBe(last);
  },
);

/** Thirty writes of LARGE exceed the queue's memory, and snapshots release their segments. */
const SMALL = { snapshotEntries: 5, segmentBytes: 2_000, settings: { queueBytesMax: 20_000 } };
const LARGE = "x".repeat(1_000);

/** Starts a node, and lets its archive fall behind by more than its memory holds. */
async function startBehind(options = {}) {
  const cluster = await start(["n1"], { ...SMALL, ...options });
  cluster.faults.set("n1", "refused");
  const [first, last] = [await cluster.write(), await cluster.write(60, LARGE)];
  return { ...cluster, ...cluster.lab.nodes[0], first, last };
}

test.for([false, true])(
  "a backlog is archived from the disk (restart: %s)",
  async (isRestarted) => {
    const cluster = await startBehind();
    if (isRestarted) cluster.restart("n1");
    cluster.faults.clear();
    await cluster.archived();
    for (let revision = cluster.first; revision <= cluster.last; revision += 10)
      await cluster.expectRestorable(revision);
    expect([cluster.backups().length, cluster.wal.retainedBytes(0)]).toEqual([1, 0]);
    const { parts } = await cluster.listing();
    expect(Math.max(...parts.map(({ first, index }) => index - first))).toBeLessThan(20);
  },
);

test("a backlog that was archived only in part after a restart restores that far", async () => {
  const cluster = await startBehind();
  cluster.restart("n1");
  cluster.faults.clear();
  await cluster.archived();
  await cluster.stop();
  for (const { name } of (await cluster.listing()).parts.slice(-2))
    rmSync(join(cluster.folder, "quorate-abcd.archive", name));
  expect((await readStore(cluster.folder, "latest")).revision).toBeGreaterThan(cluster.first);
});

test("a write that exceeds the queue's memory is archived", async () => {
  const cluster = await start(["n1"], SMALL);
  await cluster.expectRestorable(await cluster.writeArchived(1, LARGE.repeat(300)));
  expect(cluster.backups()).toHaveLength(1);
});

test("a learner retains no segments for a location that has no archive", async () => {
  const cluster = await startBehind();
  cluster.ranks.set("n1", null);
  rmSync(cluster.folder, { recursive: true });
  mkdirSync(cluster.folder);
  expect(cluster.wal.retainedBytes(0)).toBeGreaterThan(0);
  cluster.restart("n1");
  cluster.faults.clear();
  await expect.poll(() => cluster.wal.retainedBytes(0)).toBe(0);
});

test("a gap that no member can fill is reported, and gets a backup at once", async () => {
  const source = { voters: () => 1e9, mayPeerContinue: async () => false };
  const cluster = await startBehind({ source });
  cluster.disk.remove(segmentName(cluster.wal.durable[3].sequence));
  await cluster.write();
  cluster.faults.clear();
  await cluster.archived();
  expect(cluster.lines).toContain("making a full backup, because the log archive has a gap");
  await expect(cluster.expectRestorable(cluster.first + 10)).rejects.toThrow("lacks the log");
});

test("a stopping node archives its whole backlog, and begins a backup beside it", async () => {
  const cluster = await startBehind();
  const flushed = cluster.archivers.get("n1").flush(Promise.resolve(), 60_000);
  cluster.faults.clear();
  await flushed;
  await cluster.expectRestorable(cluster.last - 1);
  expect(cluster.lines.join()).toContain("may not catch up");
  expect(cluster.warnings()).toEqual([]);
});

test.for(["refused", "hanging"])(
  "a failing backup target (%s) blocks no writes, and the archive queue stays bounded",
  async (fault) => {
    const cluster = await start(["n1"], SMALL);
    cluster.lab.nodes[0].wal.limitRetained(0);
    cluster.faults.set("n1", fault);
    const short = await cluster.write(5);
    await until("the lag grows", () => cluster.lags()[0] > 50);
    cluster.faults.clear();
    await cluster.archived();
    expect(cluster.backups()).toHaveLength(1);

    cluster.faults.set("n1", fault);
    const lost = await cluster.write(3);
    await cluster.write(30, "x".repeat(1_000));
    cluster.faults.clear();
    await cluster.archived();
    expect(cluster.lines).toContain("making a full backup, because the log archive has a gap");
    await cluster.expectRestorable(await cluster.writeArchived());
    await cluster.expectRestorable(short);
    await expect(cluster.expectRestorable(lost)).rejects.toThrow(/lacks the log entries \d+ to/);
  },
);

/** Ends the partition of a follower once only a snapshot can bring it up to date. */
async function healWithSnapshot({ lab, write }, id: string) {
  const { log } = lab.get(id).core;
  const past = log.applied + 10;
  const peers = lab.nodes.filter((node) => node.id !== id);
  await until("the peers have compacted their logs", async () => {
    if (peers.every(({ core }) => core.log.base.index > past)) return true;
    // Entries that were not yet durable at one snapshot stay until the next.
    await write();
    return false;
  });
  lab.heal();
  await until("the follower has installed the snapshot", () => log.base.index > past);
}

test.for([false, true])(
  "peers archive the entries that a snapshot made a node skip (new generation first: %s)",
  async (isLate) => {
    const cluster = await start(THREE, { snapshotEntries: 10 });
    const { lab, faults, ranks } = cluster;
    const { id } = await lab.follower();
    for (const each of THREE) ranks.set(each, each === id ? 0 : 1_000);
    lab.cut(id);
    for (const each of THREE) faults.set(each, "refused");
    const missed = await cluster.write();
    await cluster.write(40);
    await healWithSnapshot(cluster, id);
    if (isLate) {
      faults.delete(id);
      await until(
        "the follower starts a new generation",
        () => cluster.archivers.get(id).lagMs === 0,
      );
      await expect(cluster.expectRestorable(missed)).rejects.toThrow("lacks the log entries");
    }
    for (const each of THREE) ranks.set(each, 0);
    faults.clear();
    await cluster.archived();
    await cluster.expectRestorable(missed);
    for (const each of THREE) if (each !== id) faults.set(each, "refused");
    const last = await cluster.write();
    await eventually(() => cluster.expectRestorable(last));
  },
);

test("a restarted peer fills the gap before a new generation", async () => {
  const cluster = await start(THREE, { snapshotEntries: 10 });
  const { lab, faults, ranks, restart } = cluster;
  const { id } = await lab.follower();
  const peer = (await lab.leader()).id;
  for (const each of THREE) faults.set(each, "refused");
  restart(peer);
  lab.cut(id);
  const missed = await cluster.write();
  await cluster.write(40);
  await healWithSnapshot(cluster, id);
  ranks.set(id, 0);
  faults.delete(id);
  await until("a new generation", () => cluster.archivers.get(id).lagMs === 0);
  faults.set(id, "refused");
  await cluster.write(3);
  faults.delete(peer);
  await until("the peer is up to date", () => cluster.archivers.get(peer).lagMs === 0);
  await cluster.expectRestorable(missed);
  expect((await cluster.listing()).starts).toHaveLength(2);
  const [timeline] = await timelinesIn(cluster.folder);
  const report = await inspectLocation(timeline, new Identities(undefined), () => {});
  expect([report.periods.length, report.damage]).toEqual([1, []]);
});

describe("a stopping node", () => {
  async function stopping(options = {}) {
    const cluster = await start(["n1"], options);
    cluster.ranks.set("n1", 1e9);
    const flush = (ms = 60_000, drained = Promise.resolve()) =>
      cluster.archivers.get("n1").flush(drained, ms);
    return { ...cluster, flush };
  }

  test("archives out of turn, also the writes that end during the stop", async () => {
    const cluster = await stopping();
    const drained = Promise.withResolvers<void>();
    const first = await cluster.write();
    const flushed = cluster.flush(60_000, drained.promise);
    await eventually(() => cluster.expectRestorable(first));
    const last = await cluster.write();
    drained.resolve();
    await flushed;
    await cluster.expectRestorable(last);
    expect(cluster.warnings()).toEqual([]);
  });

  test("stores an unconfirmed backup that the last writes need, with a warning", async () => {
    let isConfirmed = true;
    const cluster = await start(["n1"], { source: { isConfirmed: () => isConfirmed } });
    const last = await cluster.writeArchived();
    isConfirmed = false;
    cluster.lines.length = 0;
    rmSync(cluster.folder, { recursive: true });
    await cluster.write();
    await until("a backup begins", () => cluster.lines.join().includes("making a full backup"));
    await cluster.archivers.get("n1").flush(Promise.resolve(), 60_000);
    await cluster.expectRestorable(last + 1);
    expect(cluster.lines.join()).toContain("no majority has confirmed the state in quorate-abcd");
  });

  test.for([0, 1])("warns if a longer archive may be another log (%i writes)", async (writes) => {
    const [cluster, old] = [await stopping(), await start(["n1"])];
    await old.writeArchived(20);
    await old.stop();
    cluster.ranks.set("n1", null);
    cluster.restart("n1");
    rmSync(cluster.folder, { recursive: true });
    renameSync(old.folder, cluster.folder);
    const last = await cluster.write(writes);
    await cluster.flush(writes === 0 ? 60_000 : 500);
    expect(cluster.warnings()).toEqual(Array(writes).fill(expect.stringContaining(`to ${last} `)));
  });

  test("tries again if the location refuses", async () => {
    const cluster = await stopping();
    cluster.faults.set("n1", "refused");
    const last = await cluster.write();
    const flushed = cluster.flush();
    await until("a failure", () => cluster.lines.join().includes("the target is down"));
    cluster.faults.clear();
    await flushed;
    await cluster.expectRestorable(last);
  });

  test.for(["refused", "hanging"])("names the revisions that are missing (%s)", async (fault) => {
    const cluster = await stopping();
    cluster.faults.set("n1", fault);
    const [first, last] = [await cluster.write(), await cluster.write(3)];
    await cluster.flush(10);
    expect(cluster.warnings()).toEqual([expect.stringContaining(`revisions ${first} to ${last} `)]);
  });

  test("names a write that is acknowledged after the time for archiving has ended", async () => {
    const cluster = await stopping();
    cluster.faults.set("n1", "refused");
    const drained = Promise.withResolvers<void>();
    const first = await cluster.write();
    const flushed = cluster.flush(10, drained.promise);
    await until("the time has ended", () => cluster.warnings().length > 0);
    const last = await cluster.write();
    drained.resolve();
    await flushed;
    expect(cluster.warnings().at(-1)).toContain(`revisions ${first} to ${last} `);
  });

  test("makes a full backup if it cannot continue the archive", async () => {
    const cluster = await stopping(SMALL);
    cluster.lab.nodes[0].wal.limitRetained(0);
    cluster.faults.set("n1", "refused");
    const last = await cluster.write(30, "x".repeat(1_000));
    cluster.ranks.set("n1", 0);
    const flushed = cluster.flush();
    cluster.faults.clear();
    await flushed;
    await cluster.expectRestorable(last);
    expect(cluster.warnings()).toEqual(["making a full backup, because the log archive has a gap"]);
  });
});

test("a running node warns of a fork, but not of the cluster that it has replaced", async () => {
  const settings = { surveyMs: 50 };
  const old = await start(["n1"], { settings });
  const { folder } = old;
  const isForkWarning = (line: string) => line.includes("has a fork");
  const origin = { cluster: "abcd", generation: 0, index: 1, revision: 1 };
  const source = { clusterId: () => "ef01", origin: () => origin };
  const restored = await start(["n1"], { folder, settings, source });
  const last = await restored.writeArchived(5);
  expect((await readStore(folder, "latest")).revision).toBe(last);
  expect(restored.warnings()).toEqual([]);

  await old.writeArchived();
  await until("both warn", () => [old, restored].every(({ lines }) => lines.some(isForkWarning)));
  expect(restored.lines.find(isForkWarning)).toContain("cluster abcd");
});

test("a large log archive triggers an extra full backup, and older backups are kept", async () => {
  const cluster = await start(["n1"], {
    settings: { keep: 1, replayBytes: 10_000 },
  });
  const early = await cluster.write();
  await cluster.write(20, "x".repeat(1_000));
  const made = () => cluster.lines.filter((line) => line.endsWith(" bytes"));
  await until("there is a second backup", () => made().length === 2);
  expect(cluster.lines).toContain("making a full backup, because the log archive has grown large");
  await cluster.expectRestorable(await cluster.writeArchived());
  await cluster.expectRestorable(early);
});

test("old archive files are pruned with their backups, and the rest stays restorable", async () => {
  const cluster = await start(["n1"], { settings: { backupMs: 1_000, keep: 2 } });
  await cluster.writeArchived();
  const [oldest] = (await cluster.listing()).parts;
  await until("the first archive file is pruned", async () => {
    await cluster.writeArchived();
    return (await cluster.listing()).parts[0]?.name !== oldest.name;
  });
  const last = await cluster.writeArchived();
  await cluster.stop();
  const { revision: first } = await readStore(
    join(cluster.folder, cluster.backups().toSorted()[0]),
  );
  for (const revision of [first, Math.min(first + 1, last), last])
    await cluster.expectRestorable(revision);
});

test("a cluster with the same id but a different log starts a new timeline", async () => {
  const earlier = await start(["n1"]);
  const lost = await earlier.writeArchived(20);
  await earlier.stop();
  const later = await start(["n1"], { folder: earlier.folder });
  const last = await later.writeArchived(3, "other");
  expect((await later.listing()).labels.map(({ generation }) => generation)).toEqual([1, 2]);
  const { ambiguity } = await readStore(later.folder, "latest").catch((error) => error);
  const sides = await Promise.all(ambiguity.choices.map(({ value }) => readStore(value, "latest")));
  expect(sides.map(({ revision }) => revision)).toEqual([last, lost]);
});

test("without an archive, each generation still has a start, and is no new timeline", async () => {
  const { lab, folder, faults, listing, backups, writeArchived, expectRestorable } = await start([
    "n1",
  ]);
  const archived = await writeArchived();
  faults.set("n1", "refused");
  const [{ node, core, store, service }, jobs] = [lab.nodes[0], new Jobs(nodeClock)];
  await service.write(putOf("k", "later"), within(60_000));
  const source = { node, core, store, backups: service.backups };
  const settings = { partMs: 0, backupMs: 1_000 };
  startArchiver({ source, target: new FolderTarget(folder), settings, jobs, lines: [] });
  await until("there is another backup", () => backups().length > 1).finally(() => jobs.stop());
  expect((await listing()).starts.length).toBeGreaterThan(1);
  await expectRestorable(archived);
});

test.for(["refused", "hanging"])(
  "an idle node reports a lag for a location that is %s",
  async (fault) => {
    const { faults, lags, archived } = await start(["n1"], { settings: { surveyMs: 100 } });
    faults.set("n1", fault);
    await eventually(() => expect(lags()[0]).toBeGreaterThan(100));
    faults.clear();
    await archived();
  },
);

/** Starts a node that surveys its location often, and has archived three parts. */
async function startSurveying(options = {}) {
  const cluster = await start(["n1"], { settings: { surveyMs: 100 }, ...options });
  for (let left = 3; left > 0; left--) await cluster.writeArchived();
  const { parts } = await cluster.listing();
  const part = join(cluster.folder, "quorate-abcd.archive", parts.at(-2).name);
  return { cluster, part, backup: join(cluster.folder, cluster.backups()[0]) };
}

const shorten = (file: string) => truncateSync(file, statSync(file).size - 1);

test.for([
  ["a missing part", ({ part }) => rmSync(part)],
  ["a truncated part", ({ part }) => shorten(part)],
  ["a missing backup", ({ backup }) => rmSync(backup)],
  ["a truncated backup", ({ backup }) => shorten(backup)],
])("%s is logged, raises the lag, and is repaired by a full backup", async ([, harm]) => {
  const { cluster, ...files } = await startSurveying();
  cluster.ranks.set("n1", null);
  harm(files);
  await until("the lag rises", () => cluster.lags()[0] > 0);
  await until("it is logged", () => cluster.lines.join().includes("is missing or truncated"));
  cluster.ranks.set("n1", 0);
  await cluster.archived();
  await cluster.expectRestorable(await cluster.writeArchived());
});

async function newKey() {
  const [identity, identityFile] = [await generateIdentity(), join(temporaryFolder(), "key")];
  writeFileSync(identityFile, identity);
  return { identityFile, recipient: await identityToRecipient(identity) };
}

test("a truncated part is noticed even if it is encrypted, and an intact one is not", async () => {
  const { recipient } = await newKey();
  const { cluster, part } = await startSurveying({ recipientOf: () => recipient });
  await cluster.writeArchived(1, "x".repeat(200_000));
  await sleep(250);
  expect(cluster.backups()).toHaveLength(1);
  shorten(part);
  await until("there is a second backup", () => cluster.backups().length === 2);
});

test("a node with more recipients does not take the parts of another for truncated", async () => {
  const [first, second] = [(await newKey()).recipient, (await newKey()).recipient];
  const cluster = await start(["n1", "n2"], {
    settings: { surveyMs: 100 },
    recipientOf: (id) => (id === "n1" ? first : [first, second]),
    // If both began a backup in the same second, the file would briefly not match its seal.
    ranks: new Map(Object.entries({ n1: 0, n2: null })),
  });
  await cluster.write();
  await until("there is a part", async () => (await cluster.listing()).parts.length > 0);
  await sleep(500);
  expect(cluster.lines.join()).toContain("another --backup-recipient");
  // If n1 is slow, n2 also warns that no other member makes backups.
  const expected = /another --backup-recipient|no other member is making backups/;
  expect(cluster.warnings().filter((line) => !expected.test(line))).toEqual([]);
});

test("when a node with a new recipient takes over, that key alone restores", async () => {
  const keys = { n1: await newKey(), n2: await newKey() };
  const cluster = await start(["n1", "n2"], {
    settings: { surveyMs: 100 },
    recipientOf: (id) => keys[id].recipient,
  });
  await until("n2 warns", () => cluster.lines.join().includes("another --backup-recipient"));
  // The warning may be from n1, if n2 has made the first backup.
  await until("n2 has seen it", () => cluster.archivers.get("n2").restorableAgeMs === null);
  cluster.ranks.set("n1", 1e6).set("n2", 0);
  await until("n2 has made a backup", () => cluster.lags()[1] === 0);
  await until("n1 has seen it", () => cluster.archivers.get("n1").restorableAgeMs === null);
  cluster.ranks.set("n2", 1e6);
  const { parts } = await cluster.listing();
  const last = await cluster.write();
  // A follower applies the write after the response. Until then, it has nothing to archive.
  await until("both nodes have applied the write", () =>
    cluster.lab.nodes.every(({ store }) => store.revision === last),
  );
  await cluster.archivers.get("n1").flush(Promise.resolve(), 100);
  expect((await cluster.listing()).parts).toEqual(parts);
  cluster.ranks.set("n2", 0);
  await until("n2 has archived", () => cluster.lags()[1] === 0);
  await eventually(async () => {
    expect((await readStore(cluster.folder, "latest", keys.n2)).revision).toBe(last);
  });
});

test("a diverged member causes one full backup", async () => {
  const cluster = await start(["n1"]);
  cluster.divergences.set("n1", 1);
  await until("there is a second backup", () => cluster.backups().length === 2);
  await cluster.writeArchived();
  expect(cluster.lines.filter((line) => line.includes("diverged"))).toHaveLength(1);
});

test("a log that has the same indexes as the archive's is not taken for it", async () => {
  const cluster = await start(["n1"], { settings: { surveyMs: 100 } });
  await cluster.writeArchived();
  const { name, fingerprint } = (await cluster.listing()).parts.at(-1);
  const file = join(cluster.folder, "quorate-abcd.archive", name);
  renameSync(file, file.replace(fingerprint, "00000000"));
  await until("a new generation begins", async () => (await cluster.listing()).labels.length === 2);
  expect((await cluster.listing()).labels.map(({ generation }) => generation)).toEqual([1, 2]);
});
