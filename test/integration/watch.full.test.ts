/** Watches across node failures, snapshot installation and compaction. */
import { afterEach, beforeEach, expect, test } from "vitest";
import { validateStream } from "../core/watch/validate.ts";
import { call, type Reply } from "../support/client.ts";
import { Cluster, type Member } from "../support/cluster.ts";
import { RecordingWriters } from "./recording-writers.ts";
import { callWithRetry } from "../support/retry.ts";
import { until } from "../support/until.ts";
import { WatchClient } from "../support/watch-client.ts";

const WRITERS = 4;
const MIB = 1024 * 1024;
const QUOTA_BYTES = 128 * MIB;
/**
 * Overwritten values may take half of the free space, plus an eighth of the quota. More history is
 * compacted, however recent it is.
 */
const HISTORY_BYTES = QUOTA_BYTES / 2 + QUOTA_BYTES / 8;
/** This is more than a leader sends to a follower that acknowledges nothing. */
const BEYOND_WINDOW_MIB = 16;

let cluster: Cluster;
beforeEach(async () => {
  const settings = { "snapshot-entries": 50, "quota-bytes": QUOTA_BYTES };
  cluster = await Cluster.start({ settings });
});
afterEach(() => cluster[Symbol.asyncDispose]());

function watchFrom(nodes: readonly Member[], since: number): WatchClient {
  return new WatchClient(nodes, `/v1/watch?prefix=w/&prev=true&since=${since}`);
}

/** Waits for the last change, and compares the received events with the writers' history. */
async function expectEventsMatchHistory(
  watch: WatchClient,
  {
    writers,
    since,
    compacted = 0,
  }: { writers: RecordingWriters; since: number; compacted?: number },
): Promise<void> {
  const { history } = writers;
  const completeTo = history.at(-1)?.revision ?? 0;
  await until("the last event arrives", () => watch.revision >= completeTo);
  await watch.close();
  const kinds = new Set(["put", "delete", "expire"] as const);
  const { messages } = watch;
  const about = { since, selects: () => true, kinds, withPrevious: true };
  expect(validateStream({ ...about, messages, completeTo }, history, compacted)).toEqual([]);
  expect(watch.refusals).toEqual([]);
}

/** Checks that every node can replay all events from its history. */
async function expectReplays(writers: RecordingWriters, since: number): Promise<void> {
  for (const member of cluster.members) {
    await expectEventsMatchHistory(watchFrom([member], since), { writers, since });
  }
}

test("no event is lost or duplicated when the leader and the serving node die", async () => {
  const leader = await cluster.leader();
  const [serving, other] = (await cluster.followers()) as [Member, Member];
  const writers = new RecordingWriters(cluster.members, WRITERS);
  const watch = watchFrom([serving, other, leader], 0);
  await writers.more(100);
  for (const victim of [leader, serving]) {
    await victim.kill();
    await writers.more(100);
    victim.start();
    await cluster.ready();
  }
  await until("the watch resumes on another node", () => watch.streams > 1);
  await (await cluster.leader()).kill();
  await writers.more(100);
  await writers.stop();
  await expectEventsMatchHistory(watch, { writers, since: 0 });
  for (const member of cluster.members) if (!member.isRunning) member.start();
  await cluster.ready();
  await expectReplays(writers, 0);
});

test("events stay complete and ordered when the serving node installs a snapshot", async () => {
  const leader = await cluster.leader();
  const [serving, other] = (await cluster.followers()) as [Member, Member];
  const writers = new RecordingWriters([other, leader], WRITERS);
  const watch = watchFrom([serving], 0);
  await writers.more(50);
  await until("the watch receives events", () => watch.revision > 10);
  serving.process.signal("SIGSTOP");
  await writers.more(1_000);
  await outrunStoppedFollower(leader);
  serving.process.signal("SIGCONT");
  await serving.process.waitForLog(/^snapshot \d+ installed/);
  await writers.more(100);
  await writers.stop();
  await expectEventsMatchHistory(watch, { writers, since: 0 });
  await expectReplays(writers, 0);
});

test("compaction keeps open watches, and refuses new ones at compacted revisions", async () => {
  const [serving] = (await cluster.followers()) as [Member];
  const writers = new RecordingWriters(cluster.members, WRITERS);
  const watch = watchFrom([serving], 0);
  await writers.more(50);
  await fillHistory();
  await writers.more(50);
  await writers.stop();
  const compacted = await endOfCompaction();
  await expectEventsMatchHistory(watch, { writers, since: 0, compacted });
  expect(watch.streams).toBe(1);

  for (const member of cluster.members) {
    const late = await call(`${member.url}/v1/watch?prefix=w/&since=${compacted - 2}`);
    expect(late).toMatchObject({ status: 410, body: { code: "REVISION_COMPACTED" } });
    const since = compacted - 1;
    await expectEventsMatchHistory(watchFrom([member], since), { writers, since, compacted });
  }
});

async function writeBallast(nodes: readonly Member[]): Promise<void> {
  const body = { value: "x".repeat(MIB - 100) };
  await callWithRetry(nodes, "/v1/kv/ballast", { method: "PUT", body });
}

/**
 * Writes until the leader's log lacks entries that it has never sent to a stopped follower. Small
 * writes alone may all be on their way to that follower, which then needs no snapshot.
 */
async function outrunStoppedFollower(leader: Member): Promise<void> {
  const logOfLeader = async () => {
    const { body } = await call(`${leader.url}/v1/status`);
    return body["log"] as { first: number; last: number };
  };
  for (let mib = 0; mib < BEYOND_WINDOW_MIB; mib++) await writeBallast([leader]);
  const { last: unsent } = await logOfLeader();
  await until("the leader has dropped the unsent entries", async () => {
    await writeBallast([leader]);
    return (await logOfLeader()).first > unsent;
  });
}

/** Writes large values until the history is compacted. */
async function fillHistory(): Promise<void> {
  const isForgotten = async () => {
    await writeBallast(cluster.members);
    const [status] = await storeStatuses();
    return Number(status?.["compact_revision"]) > 1;
  };
  await until("history is compacted", isForgotten);
}

/** Waits until compaction has finished on all nodes, and returns the compacted revision. */
async function endOfCompaction(): Promise<number> {
  const revisionAtEnd = async () => {
    // Compacted versions are freed by later commands.
    await callWithRetry(cluster.members, "/v1/kv/follows", { method: "PUT", body: { value: "v" } });
    const statuses = await storeStatuses();
    const isSmall = statuses.every((status) => Number(status["history_bytes"]) <= HISTORY_BYTES);
    const [revision, ...others] = new Set(statuses.map((status) => status["compact_revision"]));
    return isSmall && others.length === 0 && Number(revision);
  };
  return until("compaction has finished", revisionAtEnd);
}

function storeStatuses(): Promise<Reply["body"][]> {
  const ask = async ({ url }: Member) => (await call(`${url}/v1/status`)).body;
  return Promise.all(cluster.members.map(ask));
}
