/** Fixtures and helpers for the client tests: clusters, proxies and watch events. */
import { setTimeout as sleep } from "node:timers/promises";
import { expect, onTestFinished } from "vitest";
import {
  type ClientOptions,
  QuorateClient,
  QuorateError,
  type WatchEvent,
} from "../../src/client/index.ts";
import { Cluster, type ClusterOptions, type Member } from "../support/cluster.ts";
import { PeerProxy } from "../support/peer-proxy.ts";
import { freePorts } from "../support/ports.ts";

/** A timeout that outlasts stalls and elections, so that no slow write is sent twice. */
export const LONG_TIMEOUT = { timeoutMs: 30_000 } as const;

/** Starts a cluster and a client for all its nodes. `end` closes both. */
export async function clusterAndClient(options?: ClusterOptions) {
  const cluster = await Cluster.start(options);
  const client = new QuorateClient({ ...LONG_TIMEOUT, endpoints: urlsOf(cluster) });
  const end = async () => {
    await client.close();
    await cluster[Symbol.asyncDispose]();
  };
  return { cluster, client, end };
}

/** A client that is closed when the test ends. */
export function clientOf(options: ClientOptions): QuorateClient {
  const client = new QuorateClient({ ...LONG_TIMEOUT, ...options });
  onTestFinished(() => client.close());
  return client;
}

/** Starts a fault-injecting proxy in front of a node. It is closed when the test ends. */
export async function behindProxy(member: Cluster["members"][number] | undefined) {
  const proxy = new PeerProxy(Number(new URL(member?.url ?? "").port));
  onTestFinished(() => proxy.close());
  // Uses a reserved port, since another process could get an ephemeral one while the proxy is
  // closed.
  const [port] = await freePorts(1);
  return { proxy, endpoint: `http://127.0.0.1:${await proxy.listen(port)}` };
}

/** Kills a node of a shared cluster. It runs again after the test, even if that fails. */
export async function killForTest(cluster: Cluster, member: Member): Promise<void> {
  onTestFinished(async () => {
    if (!member.isRunning) member.start();
    await cluster.ready();
  });
  await member.kill();
}

/** Resolves when the signal aborts, with the time by `performance.now()`. */
export function abortTimeOf({ signal }: { readonly signal: AbortSignal }): Promise<number> {
  return new Promise((resolve) => {
    if (signal.aborted) resolve(performance.now());
    else signal.addEventListener("abort", () => resolve(performance.now()));
  });
}

/**
 * Returns the time after overdue timers, and the short timers that they set, have run. This is
 * needed because a process that stalls while polling handles its input before its timers.
 */
export async function nowAfterDueTimers(): Promise<number> {
  for (let round = 0; round < 3; round++) await sleep(1);
  return performance.now();
}

export function urlsOf(cluster: Cluster): string[] {
  return cluster.members.map(({ url }) => url);
}

/** Returns URLs of unused local ports. */
export async function deadUrls(count: number): Promise<string[]> {
  return (await freePorts(count)).map((port) => `http://127.0.0.1:${port}`);
}

/** Asserts that the promise rejects with a QuorateError, and returns the error. */
export async function failureOf(promise: Promise<unknown>): Promise<QuorateError> {
  const error = await promise.then(
    () => null,
    (reason: unknown) => reason,
  );
  expect(error).toBeInstanceOf(QuorateError);
  return error as QuorateError;
}

/** Returns the next `count` events, skipping `progress` events. */
export async function take(events: AsyncIterator<WatchEvent>, count: number) {
  const found: WatchEvent[] = [];
  while (found.length < count) {
    const next = await events.next();
    if (next.done === true) throw new Error("the watch has ended");
    if (next.value.type !== "progress") found.push(next.value);
  }
  return found;
}

/** Waits for the first `progress` event of a watch, and returns its revision. */
export async function watchStarted(events: AsyncIterator<WatchEvent>): Promise<number> {
  const next = await events.next();
  expect(next.value).toMatchObject({ type: "progress" });
  return (next.value as WatchEvent).revision;
}
