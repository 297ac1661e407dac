/** A lock, an election and `quorate lock`, when all nodes fail at each stage of their work. */
import { once } from "node:events";
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, beforeEach, expect, onTestFinished, test, vi } from "vitest";
import type { QuorateClient } from "../../src/client/index.ts";
import { CliProcess } from "../cli/run.ts";
import { until } from "../support/until.ts";
import { clientOf, clusterAndClient, deadUrls, LONG_TIMEOUT } from "./fixtures.ts";

const { cluster, client: observer, end } = await clusterAndClient({ size: 1 });
const [node] = cluster.members;
afterAll(end);

const HOUR_MS = 3_600_000;
const SHORT_TIMEOUT_MS = 1_500;
/** Longer than the timeout of a request. */
const OUTAGE_MS = 2 * SHORT_TIMEOUT_MS;

let warnings: string[];
beforeEach(() => {
  warnings = [];
  const spy = vi.spyOn(process, "emitWarning");
  spy.mockImplementation((text) => void warnings.push(String(text)));
  return async () => {
    spy.mockRestore();
    if (!node.isRunning) await restart();
  };
});

async function restart(): Promise<void> {
  node.start();
  await cluster.ready();
}

interface Setup {
  readonly client: QuorateClient;
  readonly name: string;
  readonly ttlMs: number;
  readonly timeoutMs: number;
}

/** A program that waits for a lock, and holds it until `finish` is called or the lock is lost. */
interface Worker {
  readonly name: string;
  hasAcquired(): boolean;
  finish(): void;
  /** Only the command has this. */
  interrupt?(): void;
  /** `done`, `done with a warning`, or the code of the error. */
  readonly result: Promise<string>;
}

/** Runs `hold` with work that lasts until `finish`, or until the signal of its lock aborts. */
function libraryWorker(name: string, hold: (work) => Promise<string>): Worker {
  const finished = Promise.withResolvers<void>();
  let hasAcquired = false;
  const work = async ({ signal }) => {
    hasAcquired = true;
    await Promise.race([finished.promise, once(signal, "abort")]);
    return "done";
  };
  const hasWarning = () => warnings.some((text) => text.includes(`"${name}"`));
  const result = hold(work).then(
    (text) => (hasWarning() ? `${text} with a warning` : text),
    (error) => error.code,
  );
  return { name, hasAcquired: () => hasAcquired, finish: finished.resolve, result };
}

const EXIT_CODES = { 3: "UNREACHABLE", 5: "LOCK_LOST" };

const WORKERS: Record<string, (setup: Setup) => Worker> = {
  lock: ({ client, name, ttlMs }) =>
    libraryWorker(name, (work) => client.withLock(name, { ttlMs, waitMs: Infinity }, work)),

  election: ({ client, name, ttlMs }) =>
    libraryWorker(name, async (work) => {
      const leadership = await client.election(name).campaign("me", { ttlMs });
      const result = await work(leadership);
      await leadership.resign();
      return leadership.signal.aborted ? leadership.signal.reason.code : result;
    }),

  command({ client, name, ttlMs, timeoutMs }) {
    const [started, finished] = ["started", "finished"].map((end) =>
      join(cluster.folder, `${name}.${end}`),
    );
    const work = `touch "${started}"; until [ -e "${finished}" ]; do sleep 0.1; done`;
    const script = `trap "" INT; ${work}`;
    const flags = ["--wait", "forever", "--ttl", `${ttlMs}ms`, "--timeout", `${timeoutMs}ms`];
    const running = new CliProcess(["lock", name, ...flags, "--", "sh", "-c", script], {
      env: { QUORATE_ENDPOINTS: client.endpoints.join(",") },
    });
    onTestFinished(() => running.kill());
    const result = running.ended.then(({ code, stderr }) => {
      if (code !== 0) return EXIT_CODES[code] ?? stderr;
      return stderr.includes("could not be released") ? "done with a warning" : "done";
    });
    return {
      name,
      hasAcquired: () => existsSync(started),
      finish: () => writeFileSync(finished, ""),
      interrupt: () => running.signal("SIGINT"),
      result,
    };
  },
};
const KINDS = Object.keys(WORKERS);

/** Starts one worker of each kind, so that all share one outage. */
function startAll(stage: string, given: Partial<Setup>, kinds = KINDS): Worker[] {
  const { ttlMs = HOUR_MS, timeoutMs = SHORT_TIMEOUT_MS } = given;
  const { client = clientOf({ endpoints: [node.url], timeoutMs }) } = given;
  return kinds.map((kind) => WORKERS[kind]({ client, name: `${stage}-${kind}`, ttlMs, timeoutMs }));
}

/** Also fails at once if a worker has given up. */
async function allAcquire(workers: readonly Worker[]): Promise<void> {
  const acquired = until("all hold their locks", () => workers.every((each) => each.hasAcquired()));
  expect(await Promise.race([acquired, ...workers.map(({ result }) => result)])).toBe(true);
}

const resultsOf = (workers: readonly Worker[]) => Promise.all(workers.map(({ result }) => result));

function finishAll(workers: readonly Worker[]): Promise<string[]> {
  for (const worker of workers) worker.finish();
  return resultsOf(workers);
}

const keysOf = (stage: string) => observer.count({ prefix: `locks/${stage}-` });

test("before the wait: a client that has never reached a node gives up", async () => {
  const client = clientOf({ endpoints: await deadUrls(1), timeoutMs: SHORT_TIMEOUT_MS });
  expect(await resultsOf(startAll("never", { client }))).toEqual(KINDS.map(() => "UNREACHABLE"));
});

test("before the wait: a client that has reached a node waits for the cluster", async () => {
  const client = clientOf({ endpoints: [node.url], timeoutMs: SHORT_TIMEOUT_MS });
  await client.get("any", LONG_TIMEOUT);
  await node.kill();
  // A command is a new client, so it has never reached a node.
  const workers = startAll("before", { client }, ["lock", "election"]);
  await sleep(OUTAGE_MS);
  await restart();
  await allAcquire(workers);
  await finishAll(workers);
});

test("during the wait: the wait continues", async () => {
  const holder = clientOf({ endpoints: [node.url] });
  const held = await Promise.all(
    KINDS.map((kind) => holder.lock(`during-${kind}`, { ttlMs: HOUR_MS })),
  );
  const workers = startAll("during", {});
  await until("all are queued", async () => (await keysOf("during")) === 2 * KINDS.length);
  await node.kill();
  await sleep(OUTAGE_MS);
  await restart();
  expect(workers.filter((worker) => worker.hasAcquired())).toEqual([]);
  await Promise.all(held.map((lock) => lock.release()));
  await allAcquire(workers);
  await finishAll(workers);
});

test("while held: the loss is reported during the outage", async () => {
  const workers = startAll("held", { ttlMs: 5_000 });
  await allAcquire(workers);
  await node.kill();
  expect(await resultsOf(workers)).toEqual(KINDS.map(() => "LOCK_LOST"));
  expect(warnings).toEqual([]);
});

test("at the release: the release is retried until the node is back", async () => {
  const workers = startAll("retried", { timeoutMs: 300_000 });
  await allAcquire(workers);
  await node.kill();
  const results = finishAll(workers);
  await sleep(1_000);
  await restart();
  expect(await results).toEqual(KINDS.map(() => "done"));
  expect(await keysOf("retried")).toBe(0);
});

test("at the release: if it fails, the work's result stands, and resign rejects", async () => {
  const workers = startAll("failed", {});
  await allAcquire(workers);
  await node.kill();
  expect(await finishAll(workers)).toEqual([
    "done with a warning",
    "UNREACHABLE",
    "done with a warning",
  ]);
});

test("at the release: Ctrl-C ends the retries of the command", async () => {
  const [worker] = startAll("interrupted", { timeoutMs: 300_000 }, ["command"]);
  await allAcquire([worker]);
  await node.kill();
  worker.finish();
  await sleep(500);
  const repeating = setInterval(() => worker.interrupt(), 3_000);
  onTestFinished(() => clearInterval(repeating));
  expect(await worker.result).toBe("done with a warning");
}, 60_000);

test("at the release: more releases than the retry budget allows are all retried", async () => {
  const client = clientOf({ endpoints: [node.url], timeoutMs: 300_000 });
  const locks = await Promise.all(
    Array.from({ length: 150 }, (_, at) => client.lock(`many-${at}`, { ttlMs: HOUR_MS })),
  );
  await node.kill();
  const released = Promise.allSettled(locks.map((lock) => lock.release()));
  await sleep(500);
  await restart();
  expect((await released).filter(({ status }) => status === "rejected")).toEqual([]);
  expect(await keysOf("many")).toBe(0);
});

test("at the release: a released lock causes no warning at the end of its scope", async () => {
  const client = clientOf({ endpoints: [node.url], timeoutMs: SHORT_TIMEOUT_MS });
  await client.withLock("twice", { waitMs: Infinity, ttlMs: HOUR_MS }, async (lock) => {
    await lock.release(LONG_TIMEOUT);
    await node.kill();
  });
  expect(warnings).toEqual([]);
});
