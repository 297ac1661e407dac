/** The causes of trouble that combined-rules.ts combines. Each one lasts until the run ends. */
import { assert } from "../../../src/lib/assert.ts";
import { ServiceError } from "../../../src/net/request/errors.ts";
import type { LinkCluster } from "./link-cluster.ts";
import { FAST } from "./links.ts";
import type { SimNode } from "./sim-node.ts";

const LOCK_TTL_MS = 10_000;
/** As in the TypeScript client, a slow renewal is repeated at the next node after this time. */
const HEDGE_MS = LOCK_TTL_MS / 8;

/** Members are 100 ms apart. */
export function distantMembers(cluster: LinkCluster): void {
  for (const node of cluster.nodes) {
    const shape = cluster.links.shapes.get(node.id) ?? FAST;
    cluster.shape([node], { ...shape, delayMs: 25 });
  }
}

/** Every 1.5 s, a client at each of these nodes starts many writes at once. */
export function bursts(
  cluster: LinkCluster,
  nodes: readonly SimNode[],
  { bytes, timeoutMs },
): void {
  const count = cluster.random.pick([10, 50]);
  cluster.trace(`bursts of ${count} writes, with timeouts of ${timeoutMs} ms`);
  const burst = () => {
    for (const node of nodes)
      for (let at = 0; at < count; at++) cluster.write(node, bytes, { timeoutMs, isUsual: false });
    cluster.events.after(1_500, burst);
  };
  burst();
}

/** A client at each of these nodes keeps sending small writes with a timeout of 200 ms. */
export function impatientClients(cluster: LinkCluster, nodes: readonly SimNode[]): void {
  cluster.trace("impatient clients");
  const send = () => {
    for (const node of nodes) cluster.write(node, 10, { timeoutMs: 200, isUsual: false });
    cluster.events.after(100, send);
  };
  send();
}

interface HeldLock {
  readonly name: string;
  readonly token: number;
  /** When the last successful request was sent. */
  renewedAt: number;
}

/** Holds locks as the TypeScript client does. Returns a function that throws if one is lost. */
export async function manyLocks(
  cluster: LinkCluster,
  nodes: readonly SimNode[],
  count: number,
): Promise<() => void> {
  const { events, services } = cluster;
  cluster.trace(`${count} locks`);
  const locksAt = (at: number) => {
    services.hasSettled = true;
    return services.serviceOf(nodes[at % nodes.length])?.locks;
  };
  const keepRenewing = (lock: HeldLock, first: number) => {
    const startedAt = events.now;
    const onRenewed = () => {
      if (lock.renewedAt >= startedAt) return;
      lock.renewedAt = startedAt;
      const waitMs = Math.max(0, startedAt + LOCK_TTL_MS / 3 - events.now);
      events.after(waitMs, () => keepRenewing(lock, first));
    };
    const onError = (error: unknown) => error instanceof ServiceError || cluster.errors.push(error);
    const attempt = (at: number) => {
      if (lock.renewedAt >= startedAt) return;
      const call = { ...cluster.call(), idempotencyKey: String(startedAt) };
      locksAt(at)?.renew(lock, LOCK_TTL_MS, call).then(onRenewed, onError);
      events.after(HEDGE_MS, () => attempt(at + 1));
    };
    attempt(first);
  };
  const held: HeldLock[] = [];
  const acquire = async (at: number) => {
    const request = { name: `job${at}`, owner: "o".repeat(60), ttlMs: LOCK_TTL_MS, waitMs: 0 };
    const renewedAt = events.now;
    const { token } = await locksAt(at).acquire(request, cluster.call());
    const lock = { name: request.name, token, renewedAt };
    held.push(lock);
    events.after(Math.ceil((at * LOCK_TTL_MS) / 3 / count), () => keepRenewing(lock, at));
  };
  await cluster.settle(Promise.all(Array.from({ length: count }, (_, at) => acquire(at))));
  return () => {
    const lost = held.filter(({ renewedAt }) => events.now - renewedAt >= LOCK_TTL_MS);
    assert(lost.length === 0, `${lost.length} of ${count} locks were lost`);
  };
}
