/** Checks that the load of some clients does not cost other clients their leases and locks. */
import { assert } from "../../../src/lib/assert.ts";
import { ServiceError } from "../../../src/net/request/errors.ts";
import type { KvService } from "../../../src/service/kv-service.ts";
import { serviceLimits } from "../../../src/service/limits.ts";
import type { LinkCluster } from "./link-cluster.ts";
import { BYTES_PER_MS_AND_MBIT } from "./links.ts";
import type { SimNode } from "./sim-node.ts";

const LOAD_MS = 25_000;
/** How soon etcd's Go client repeats a failed renewal. */
const RETRY_MS = 500;
/** How long after its TTL the lease of a dead client may still exist at the leader. */
const EXPIRY_SLACK_MS = 2_000;
const DEAD_LEASE_ID = 1_000;
const WINDOW_BYTES = serviceLimits(0, {}).writes.windowBytesMin;

interface Holder {
  readonly name: string;
  /** Resolves to false if the lease or lock has ended. */
  readonly renew: () => Promise<boolean>;
  /** When the client last learned that it was still the holder. */
  confirmedAt: number;
  isLost: boolean;
}

/**
 * While a majority is connected, a client that renews on time keeps its lease or lock, however much
 * the other clients write. No single write fills a link for a third of the TTL. The lease of a dead
 * client still ends on time.
 */
export async function renewalsBesideLoad(start: () => Promise<LinkCluster>): Promise<LinkCluster> {
  const cluster = await start();
  const { random, nodes, leader } = cluster;
  const stopped = random.chance(25) ? random.pick(nodes.filter((node) => node !== leader)) : null;
  stopped?.stop("power");
  const running = nodes.filter((node) => node !== stopped);
  const mbits = random.pick([4, 10]);
  cluster.shape(nodes, { upMbits: mbits, downMbits: mbits, delayMs: random.pick([0, 0, 25]) });
  if (random.chance(20)) for (const { diskFaults } of nodes) diskFaults.extraSyncMs = () => 100;
  const ttlMs = random.pick([5_000, 10_000]);
  const holders: Holder[] = [];
  for (const [at, node] of running.entries()) {
    holders.push(keepRenewing(cluster, await holdLease(cluster, node, at + 1, ttlMs), ttlMs));
    holders.push(keepRenewing(cluster, await holdLock(cluster, node, ttlMs), ttlMs));
  }
  await holdLease(cluster, leader, DEAD_LEASE_ID, ttlMs);
  const loadedAt = cluster.events.now;
  startLoad(cluster, running, { bytesPerMs: mbits * BYTES_PER_MS_AND_MBIT, ttlMs });
  while (cluster.events.now - loadedAt < LOAD_MS) {
    await cluster.runFor(100);
    const { now } = cluster.events;
    for (const { name, confirmedAt, isLost } of holders)
      assert(!isLost && now - confirmedAt < ttlMs, `${name} was lost under load`);
    const hasEnded = running.some(({ life }) => life.store.leases.get(DEAD_LEASE_ID) === null);
    const dueMs = ttlMs + EXPIRY_SLACK_MS + ttlMs / 3;
    assert(hasEnded || now - loadedAt < dueMs, "the lease of a dead client did not end");
  }
  if (cluster.hasFailedWrites) cluster.sometimes.saw("leases were kept while writes failed");
  return cluster;
}

/**
 * Each loaded node may add one write to the backlog, and its first window. Together, these fill the
 * leader's link for less than a third of the TTL.
 */
function startLoad(
  cluster: LinkCluster,
  running: readonly SimNode[],
  { bytesPerMs, ttlMs }: { bytesPerMs: number; ttlMs: number },
): void {
  const { random, leader } = cluster;
  const follower = random.pick(running.filter((node) => node !== leader));
  const allowedBytes = Math.floor((0.3 * ttlMs * bytesPerMs) / (running.length - 1));
  const mayLoadAll = allowedBytes / running.length > 1.5 * WINDOW_BYTES;
  const loaded = random.pick([[leader], [follower], mayLoadAll ? running : [follower]]);
  const largestBytes = Math.floor(allowedBytes / loaded.length) - WINDOW_BYTES;
  const bytes = random.pick([3_000, 30_000, largestBytes]);
  const clients = Math.ceil((random.pick([10_000, 30_000]) * bytesPerMs) / bytes / running.length);
  const names = loaded.map(({ id }) => id).join(" ");
  cluster.trace(`TTL ${ttlMs} ms; ${clients} clients write ${bytes} bytes at ${names}`);
  for (let at = 0; at < clients; at++) cluster.writeInLoop(bytes, loaded[at % loaded.length]);
}

/** Renewals that alone would fill the links leave room for writes. */
export async function writesBesideRenewals(
  start: () => Promise<LinkCluster>,
): Promise<LinkCluster> {
  const cluster = await start();
  const { random, nodes, writes } = cluster;
  const flooded = random.pick(nodes);
  const lock = await holdLock(cluster, flooded, 60_000, "x".repeat(1_000));
  cluster.shape(nodes, { upMbits: 4, downMbits: 4, delayMs: 0 });
  for (let at = 0; at < 1_000; at++) keepRenewing(cluster, lock, 0);
  cluster.writeEvery(200, 1_000, nodes);
  await cluster.runFor(15_000);
  const failed = writes.filter(({ isStored }) => isStored === false).length;
  // Late renewals can cause a handover, in which a few writes time out.
  assert(
    failed <= writes.length / 10,
    `${failed} of ${writes.length} writes failed beside a flood of renewals`,
  );
  return cluster;
}

type Held = Pick<Holder, "name" | "renew">;

function serviceAt({ services }: LinkCluster, node: SimNode): KvService {
  services.hasSettled = true;
  return services.serviceOf(node);
}

async function holdLease(
  cluster: LinkCluster,
  node: SimNode,
  id: number,
  ttlMs: number,
): Promise<Held> {
  const grant = { type: "grant", id, ttlMs };
  await cluster.settle(serviceAt(cluster, node).write(grant, cluster.call()));
  const renew = async () => (await serviceAt(cluster, node).renew(id, cluster.call())) !== null;
  return { name: `the lease at ${node.id}`, renew };
}

async function holdLock(
  cluster: LinkCluster,
  node: SimNode,
  ttlMs: number,
  owner = "owner",
): Promise<Held> {
  const locks = () => serviceAt(cluster, node).locks;
  const request = { name: node.id, owner, ttlMs, waitMs: 0 };
  const { token } = await cluster.settle(locks().acquire(request, cluster.call()));
  const renew = async () =>
    (await locks().renew({ name: node.id, token }, ttlMs, cluster.call())).token === token;
  return { name: `the lock at ${node.id}`, renew };
}

/** Renews a third of the TTL after each confirmation. */
function keepRenewing(cluster: LinkCluster, held: Held, ttlMs: number): Holder {
  const { events } = cluster;
  const holder: Holder = { ...held, confirmedAt: events.now, isLost: false };
  const onRenewed = (isHeld: boolean) => {
    cluster.trace(`${held.name} is ${isHeld ? "renewed" : "lost"}`);
    holder.isLost ||= !isHeld;
    holder.confirmedAt = events.now;
    events.after(ttlMs / 3, renew);
  };
  const onError = (error: unknown) => {
    cluster.trace(`${held.name} is not renewed: ${String(error)}`);
    if (!(error instanceof ServiceError)) cluster.errors.push(error);
    else if (error.code === "LOCK_HELD") holder.isLost = true;
    else events.after(RETRY_MS, renew);
  };
  const renew = () => void held.renew().then(onRenewed, onError);
  events.after(ttlMs / 3, renew);
  return holder;
}
