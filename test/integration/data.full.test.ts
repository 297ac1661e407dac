/** Nodes whose data directory is lost, damaged or outdated, or belongs to another node. */
import { cpSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { get, put } from "../support/client.ts";
import { Cluster, ELECTION_MAX_MS, type Member } from "../support/cluster.ts";
import { until } from "../support/until.ts";
import { Writers } from "../support/writers.ts";

const MIB = 1024 * 1024;

let cluster: Cluster;

async function anyFollower(): Promise<Member> {
  const [follower] = await cluster.followers();
  if (follower === undefined) throw new Error("no follower");
  return follower;
}

/** The paths of the member's files that match `name`, oldest first. */
function filesOf(member: Member, name: RegExp): string[] {
  const names = readdirSync(member.dataDir).filter((each) => name.test(each));
  return names.sort().map((each) => join(member.dataDir, each));
}

/** Flips one bit. `place` is its position as a fraction of the file size. */
function flip(path: string, place: number): void {
  const bytes = readFileSync(path);
  const at = Math.floor(place * bytes.length);
  bytes[at] = (bytes[at] ?? 0) ^ 4;
  writeFileSync(path, bytes);
}

describe("three nodes", () => {
  beforeEach(async () => {
    cluster = await Cluster.start({ settings: { "snapshot-entries": 50, "snapshot-bytes": MIB } });
  });
  afterEach(() => cluster[Symbol.asyncDispose]());

  /** Waits for recovery, and checks that the member forms a quorum with one other node. */
  async function expectRecovered(member: Member): Promise<void> {
    await member.process.waitForLog(
      /^recovery is complete, up to entry \d+: this node votes and counts/,
    );
    await until("the node is ready", () => member.isReady());
    const [gone] = cluster.members.filter((other) => other !== member);
    await gone?.kill();
    // The first write may still go to the killed leader, and have an unknown outcome.
    const isWritten = () => put(member, "with two", "of three").then(Boolean, () => null);
    await until("two nodes commit a write", isWritten);
    gone?.start();
    await cluster.ready();
  }

  test("a node that lost its data recovers it from its peers", async () => {
    const writers = new Writers(cluster.members, 8);
    await writers.more(300);
    const wiped = await anyFollower();
    await wiped.kill();
    wiped.wipe();
    const process = wiped.start();
    await process.waitForLog(/^the data directory is empty, but this node has run before/);
    await expectRecovered(wiped);
    await writers.stop();
    for (const member of cluster.members) expect(await writers.missing(member)).toEqual([]);

    // The peers have recorded the new incarnation, so the next restart is a normal one.
    await wiped.kill();
    const again = wiped.start();
    await until("the node is ready again", () => wiped.isReady());
    expect(again.warnings()).toEqual([]);
  });

  test("a node detects that its data directory is an older copy, and recovers", async () => {
    const follower = await anyFollower();
    const copy = `${follower.dataDir}.old`;
    await follower.stop();
    cpSync(follower.dataDir, copy, { recursive: true });
    follower.start();
    await until("the node is ready", () => follower.isReady());
    for (let i = 0; i < 10; i++) await put(follower, `k${i}`, "after the copy");
    await Promise.all(cluster.members.map((member) => member.kill()));
    follower.wipe();
    renameSync(copy, follower.dataDir);
    // Just before the kill, the follower may have contacted this peer without hearing from it.
    const [witness] = cluster.members.filter((member) => member !== follower);
    witness?.start({ "election-ms": 20_000 });
    await follower.start().waitForLog(/^the data directory was replaced by an older copy/);
    await Promise.all([follower.kill(), witness?.kill()]);
    for (const member of cluster.members) member.start();
    await expectRecovered(follower);
    expect(await get(follower, "k9")).toBe("after the copy");
  });

  test("a wiped node does not count toward the quorum, and no write is lost", async () => {
    await put(cluster.members[0] as Member, "k", "v");
    const [wiped, stopped] = await cluster.followers();
    if (wiped === undefined || stopped === undefined) throw new Error("no followers");
    const leader = await cluster.leader();
    await Promise.all([wiped.kill(), stopped.kill(), leader.kill()]);
    wiped.wipe();
    const process = wiped.start();
    leader.start();
    await process.waitForLog(/^the data directory is empty, but this node has run before/);
    const end = performance.now() + 4 * ELECTION_MAX_MS;
    await until("an election timeout has passed", () => performance.now() > end);
    const { role } = await until("the old leader responds", () => leader.status());
    expect(role).not.toBe("leader");
    stopped.start();
    await expectRecovered(wiped);
    expect(await get(wiped, "k")).toBe("v");
  });

  test("a node recovers from a flipped bit at the start, middle or end of its WAL", async () => {
    for (let i = 1; i <= 40; i++) await put(cluster.members[0] as Member, `k${i}`, String(i));
    for (const place of [0.02, 0.5, 0.999]) {
      const damaged = await anyFollower();
      await damaged.kill();
      const [log] = filesOf(damaged, /^wal-\d+\.log$/).slice(-1);
      flip(log as string, place);
      const process = damaged.start();
      await process.waitForLog(
        /^the log is damaged: wal-\d+\.log, byte \d+: .*; set aside as \*\.damaged/,
      );
      await expectRecovered(damaged);
      for (let i = 1; i <= 40; i++) expect(await get(damaged, `k${i}`)).toBe(String(i));
    }
  });

  test("a node recovers from lost and damaged snapshots", async () => {
    const leader = await cluster.leader();
    const value = (i: number) => String(i).padStart(20_000, "0");
    for (let i = 1; i <= 250; i++) await put(leader, `key/${i % 20}`, value(i));
    const damaged = await anyFollower();
    // Once the first segment is deleted, the log cannot replace the lost snapshots.
    const hasOldLog = () => filesOf(damaged, /^wal-0+1\.log$/).length > 0;
    await until("there are snapshots", () => filesOf(damaged, /\.snap$/).length > 1);
    await until("the first segment is deleted", () => !hasOldLog());
    await damaged.kill();
    const snapshots = filesOf(damaged, /\.snap$/);
    flip(snapshots.pop() as string, 0.5);
    for (const older of snapshots) rmSync(older);
    damaged.start();
    await expectRecovered(damaged);
    for (let i = 231; i <= 250; i++) expect(await get(damaged, `key/${i % 20}`)).toBe(value(i));
  });

  test("the background scrub replaces a damaged snapshot that startup does not read", async () => {
    const leader = await cluster.leader();
    for (let i = 1; i <= 300; i++) await put(leader, `key/${i % 20}`, String(i));
    const node = await anyFollower();
    const snapshots = () => filesOf(node, /\.snap$/);
    await until("there are snapshots", () => snapshots().length > 1);
    await node.kill();
    // Startup reads only the newest snapshot, so damage the second newest. A third, older one may
    // still exist, but startup would delete it.
    const older = snapshots().at(-2);
    flip(older as string, 0.5);
    // A new snapshot at startup would delete the damaged one before the scrub reads it.
    const process = node.start({ "snapshot-entries": 100_000 });
    await process.waitForLog(
      /^snapshot-\S+ is damaged on disk \(.*\): it is being rewritten from memory/,
    );
    await process.waitForLog(/^snapshot-\S+ was replaced: nothing was lost/);
    await until("the damaged snapshot is removed", () => !snapshots().includes(older as string));
    await until("the node is ready", () => node.isReady());
    expect(process.warnings()).toEqual([]);
    expect(await get(node, "key/0")).toBe("300");
    expect(await node.status()).toMatchObject({ in_doubt: false, scrub: { damages: 1 } });
  });

  test("a node that is far behind catches up from a snapshot", async () => {
    const late = await anyFollower();
    await late.kill();
    const leader = await cluster.leader();
    for (let i = 1; i <= 300; i++) await put(leader, `key/${i % 20}`, String(i));
    const process = late.start();
    await process.waitForLog(/^snapshot \d+ installed/);
    await until("the node is ready", () => late.isReady());
    for (let i = 281; i <= 300; i++) expect(await get(late, `key/${i % 20}`)).toBe(String(i));

    // The received snapshot is durable.
    await late.kill();
    late.start();
    await until("the node is ready again", () => late.isReady());
    expect(await get(late, "key/0")).toBe("300");
  });

  test("a node refuses to start on another node's data directory", async () => {
    const [first, second] = [await anyFollower(), await cluster.leader()];
    await Promise.all([first.kill(), second.kill()]);
    const process = first.start({ "data-dir": second.dataDir });
    expect(await process.exited).toEqual({ code: 1, signal: null });
    expect(process.messages("fatal")).toEqual([
      `${second.dataDir} belongs to node ${second.name}, not to ${first.name}: ` +
        "give each node its own --data-dir",
    ]);
  });

  test("a node refuses to start on a data directory that is in use", async () => {
    const [first, second] = [await anyFollower(), await cluster.leader()];
    await first.kill();
    const process = first.start({ "data-dir": second.dataDir });
    expect(await process.exited).toEqual({ code: 1, signal: null });
    expect(process.messages("fatal")).toEqual([
      expect.stringContaining(`is in use by process ${second.process.pid}`),
    ]);
    await put(second, "k", "still served");
  });
});
