/**
 * Simulates a lease that nobody renews, in a cluster without other writes. It checks that:
 *
 * - the lease never ends early;
 * - each fault extends it by no more than the manual says;
 * - every node reports its remaining time;
 * - it causes one entry a minute.
 */
import { assert, must } from "../../../src/lib/assert.ts";
import { ELECTION_MS } from "./options.ts";
import { ReliableCluster } from "./reliable-cluster.ts";
import { coreOf, leaderOf, type SimNode } from "./sim-node.ts";

const MINUTE_MS = 60_000;
const STEP_MS = 20;
/** How long the leader may take to expire a lease. */
const EXPIRY_MS = 200;
/** How old the time that the followers know may be. */
const LAG_MS = 120;
const QUIET_MS_MAX = 15_000;

export const FAULTS = [
  "none",
  "killed leader",
  "paused leader",
  "isolated leader",
  "two killed leaders",
  "killed leader and restarted followers",
  "killed leader and isolated followers",
  "rolling restart",
  "restart of all nodes",
] as const;
type Fault = (typeof FAULTS)[number];

export class IdleLease extends ReliableCluster {
  /** The extension that the faults so far may have caused. */
  #allowedMs = EXPIRY_MS;

  /** Rejects if a property does not hold. */
  async run(faults: readonly Fault[]): Promise<void> {
    const { events, nodes } = this;
    for (const node of nodes) node.start();
    await this.runFor(10 * ELECTION_MS);
    const restMs = faults.includes("restart of all nodes") ? 1.5 * MINUTE_MS : 0;
    const ttlMs = restMs + (faults.length + 1) * (QUIET_MS_MAX + 5_000);
    const endsAt = events.now + ttlMs;
    const grant = { type: "grant", id: 1, ttlMs } as const;
    this.services.hasSettled = true;
    await this.settle(this.services.serviceOf(this.#leader).write(grant, this.call()));
    await this.#rest(restMs);

    for (const fault of faults) {
      await this.#inject(fault);
      await this.#heal();
      for (const { id, life } of nodes) {
        const leftMs = life.store.leases.get(1).deadline - life.node.clusterTime();
        this.#checkExtension(`${id} after ${fault}`, events.now + leftMs - endsAt, LAG_MS);
      }
    }
    const hasEnded = () => nodes.some(({ life }) => life.store.leases.get(1) === null);
    await this.runUntil("the lease ends", ttlMs + this.#allowedMs, hasEnded);
    this.#checkExtension("the expiry", events.now - endsAt, 0);
  }

  #checkExtension(what: string, ms: number, lagMs: number): void {
    assert(ms >= -1, `${what}: the lease ends ${-ms} ms early`);
    const allowedMs = this.#allowedMs + lagMs;
    assert(ms <= allowedMs, `${what}: the lease is extended by ${ms} ms, not ${allowedMs} ms`);
  }

  get #leader(): SimNode {
    return must(leaderOf(this.nodes), "there is no leader");
  }

  async #rest(ms: number): Promise<void> {
    const { log } = coreOf(this.#leader);
    const before = log.lastIndex;
    await this.runFor(ms);
    const count = log.lastIndex - before;
    const isQuiet = count <= Math.ceil(ms / MINUTE_MS);
    assert(isQuiet, `${count} entries in ${ms} idle ms`);
  }

  async #inject(fault: Fault): Promise<void> {
    const { nodes, random } = this;
    const leader = this.#leader;
    const minority = nodes.filter((node) => node !== leader).slice(0, (nodes.length - 1) / 2);
    if (fault === "killed leader and isolated followers") this.#isolate(minority);
    if (fault === "killed leader and restarted followers")
      for (const node of minority) node.stop("power");
    await this.#rest(random.between(QUIET_MS_MAX / 3, QUIET_MS_MAX));
    switch (fault) {
      case "none":
        return;
      case "paused leader":
        leader.pause(10 * ELECTION_MS, random.chance(50));
        return this.#failOver(leader);
      case "isolated leader":
        this.#isolate([leader]);
        return this.#failOver(leader);
      case "two killed leaders": {
        leader.stop("kill");
        await this.#failOver(leader);
        const next = this.#leader;
        next.stop("power");
        leader.start();
        return this.#failOver(next);
      }
      case "rolling restart":
        for (const node of nodes) {
          const wasLeader = node === this.#leader;
          node.stop("kill");
          if (wasLeader) await this.#failOver(node);
          node.start();
          await this.runFor(ELECTION_MS);
        }
        return;
      case "restart of all nodes":
        for (const node of nodes) node.stop("power");
        for (const node of nodes) node.start();
        this.#allowedMs += MINUTE_MS;
        return this.#failOver(null);
      case "killed leader":
      case "killed leader and isolated followers":
      case "killed leader and restarted followers":
        leader.stop("kill");
        await this.runFor(STEP_MS);
        this.network.partition([]);
        for (const node of minority) if (!node.isRunning) node.start();
        return this.#failOver(leader);
    }
  }

  /** Waits for another leader than `old`. Cluster time stands still meanwhile. */
  async #failOver(old: SimNode | null): Promise<void> {
    const start = this.events.now;
    const others = this.nodes.filter((node) => node !== old);
    await this.runUntil("an election", 20 * ELECTION_MS, () => leaderOf(others) !== null);
    this.#allowedMs += this.events.now - start + LAG_MS;
  }

  #isolate(some: readonly SimNode[]): void {
    const pairs = some.flatMap((a) => this.nodes.map((b) => [a.id, b.id]));
    this.network.partition(pairs.flatMap(([a, b]) => [`${a}>${b}`, `${b}>${a}`]));
  }

  async #heal(): Promise<void> {
    this.network.partition([]);
    for (const node of this.nodes) if (!node.isRunning) node.start();
    await this.runFor(11 * ELECTION_MS);
  }
}
