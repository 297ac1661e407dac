/** Nodes that archive their log while the network, the target and their ranks fail. */
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, onTestFinished, test } from "vitest";
import { parseListing } from "../../src/backup/archive-format.ts";
import { FolderTarget } from "../../src/backup/folder-target.ts";
import { readStore } from "../../src/backup/read-store.ts";
import { backupSettingsOf } from "../../src/server/backup-source.ts";
import { startBackups } from "../../src/backup/schedule.ts";
import { Jobs } from "../../src/lib/node-jobs.ts";
import { temporaryFolder } from "../server/bootstrap/data-dirs.ts";
import { Lab, type LabOptions, putOf, within } from "../service/lab.ts";
import { Prng } from "../support/prng.ts";
import { sized } from "../support/sized.ts";
import { eventually, until } from "../support/until.ts";

const THREE = ["n1", "n2", "n3"];

async function start(
  names: readonly string[],
  { folder = temporaryFolder(), config = {}, archiveLimits = {}, ...options }: LabOptions = {},
) {
  const lab = await Lab.start(names, options);
  const jobs = new Jobs();
  const pending = new Set();
  const stop = async () => {
    jobs.stop();
    await Promise.allSettled(pending);
    await lab.close();
  };
  onTestFinished(stop);
  /** What happens to the calls of each node to the target. */
  const faults = new Map<string, "refused" | "unconfirmed" | "hanging">();
  const ranks = new Map(names.map((name, at) => [name, at]));
  /** The state digest right after each revision, on the node that applied it first. */
  const digests = new Map<number, string>();
  const lines: string[] = [];
  await lab.leader();
  for (const { id, node, core, store, service } of lab.nodes) {
    store.listen((change) => change === "applied" && digests.set(store.revision, store.digest));
    const target = new FolderTarget(folder);
    for (const method of ["list", "names", "write", "remove"]) {
      const real = target[method].bind(target);
      target[method] = async (...args) => {
        while (faults.get(id) === "hanging" && !jobs.signal.aborted) await sleep(5);
        if (faults.get(id) === "refused" || jobs.signal.aborted)
          throw new Error("the target is down");
        const call = real(...args);
        pending.add(call);
        const result = await call;
        if (method === "write" && faults.get(id) === "unconfirmed") throw new Error("no response");
        return result;
      };
    }
    const source = {
      node,
      core,
      store,
      backups: service.backups,
      rank: () => ranks.get(id),
      voters: () => names.length,
      clusterId: () => "abcd",
    };
    const note = (line: string) => lines.push(line);
    const all = { backupEvery: "1d", backupLogEvery: "20ms", backupKeep: 100, ...config };
    startBackups(source, target, {
      settings: { ...backupSettingsOf(all), ...archiveLimits },
      log: { info: note, warn: note },
      jobs,
    });
  }
  const lags = () => lab.nodes.map(({ service }) => service.backups.archive.lagMs);
  const archived = () => until("the archive is complete", () => lags().every((ms) => ms === 0));
  let count = 0;
  const write = async (times = 1, value = "v") => {
    const { service } = await lab.leader();
    let revision = 0;
    for (let left = times; left > 0; left--) {
      ({ revision } = await service.write(
        putOf(`k${count % 7}`, `${value}${count++}`),
        within(60_000),
      ));
    }
    return revision;
  };
  const writeArchived = async (times = 1, value = "v") => {
    const revision = await write(times, value);
    await archived();
    return revision;
  };
  const expectRestorable = async (revision: number) => {
    const { store } = await readStore(folder, { revision });
    expect([store.revision, store.digest]).toEqual([revision, digests.get(revision)]);
  };
  const listing = () => parseListing(readdirSync(join(folder, "quorate-abcd.archive")));
  const backups = () => readdirSync(folder).filter((name) => name.endsWith(".backup"));
  await write();
  await archived();
  return {
    lab,
    folder,
    faults,
    ranks,
    lines,
    lags,
    archived,
    write,
    writeArchived,
    expectRestorable,
    listing,
    backups,
    stop,
  };
}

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
        others.some((one) => one.service.backups.archive.lagMs === 0),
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

test.for(["refused", "hanging"])(
  "a failing backup target (%s) blocks no writes, and the archive queue stays bounded",
  async (fault) => {
    const cluster = await start(["n1"], { archiveLimits: { queueBytesMax: 20_000 } });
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

test.for([false, true])(
  "peers archive the entries that a snapshot made a node skip (new generation first: %s)",
  async (isLate) => {
    const cluster = await start(THREE, { snapshotEntries: 10 });
    const { lab, faults, ranks } = cluster;
    const { id, core, service } = await lab.follower();
    for (const each of THREE) ranks.set(each, each === id ? 0 : 1_000);
    const before = core.log.applied;
    lab.cut(id);
    for (const each of THREE) faults.set(each, "refused");
    const missed = await cluster.write();
    await cluster.write(40);
    lab.heal();
    await until("the follower has installed the snapshot", () => core.log.base.index > before + 10);
    if (isLate) {
      faults.delete(id);
      await until(
        "the follower starts a new generation",
        () => service.backups.archive.lagMs === 0,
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

test("at shutdown, a node flushes its archive queue out of turn, or times out", async () => {
  const cluster = await start(["n1"]);
  const { archive } = cluster.lab.nodes[0].service.backups;
  cluster.ranks.set("n1", 1e9);
  const last = await cluster.write();
  await archive.flush(60_000);
  await cluster.expectRestorable(last);

  cluster.faults.set("n1", "hanging");
  await cluster.write();
  await archive.flush(10);
  expect(archive.lagMs).toBeGreaterThan(0);
});

test("a large log archive triggers an extra full backup, and older backups are kept", async () => {
  const cluster = await start(["n1"], {
    config: { backupKeep: 1 },
    archiveLimits: { replayBytes: 10_000 },
  });
  const early = await cluster.write();
  await cluster.write(20, "x".repeat(1_000));
  const made = () => cluster.lines.filter((line) => line.startsWith("backup to"));
  await until("there is a second backup", () => made().length === 2);
  expect(cluster.lines).toContain("making a full backup, because the log archive has grown large");
  await cluster.expectRestorable(await cluster.writeArchived());
  await cluster.expectRestorable(early);
});

test("old archive files are pruned with their backups, and the rest stays restorable", async () => {
  const cluster = await start(["n1"], { config: { backupEvery: "1s", backupKeep: 2 } });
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

test("a cluster with the same id but a different log starts a new archive generation", async () => {
  const earlier = await start(["n1"]);
  await earlier.writeArchived(20);
  await earlier.stop();
  const later = await start(["n1"], { folder: earlier.folder });
  const last = await later.writeArchived(3, "other");
  expect((await later.listing()).labels.map(({ generation }) => generation)).toEqual([1, 2]);
  expect((await readStore(later.folder, "latest")).revision).toBe(last);
  await later.expectRestorable(last);
});
