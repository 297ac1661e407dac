/**
 * Simulates a lock whose holder dies together with some nodes and their waiters. It checks that:
 *
 * - a living waiter acquires the lock within about one TTL of time with a leader;
 * - living waiters acquire it in their order of arrival, however long they have waited;
 * - no node reports a holder that has never acquired the lock.
 */
import { assert, must } from "../../../src/lib/assert.ts";
import type { Locks } from "../../../src/service/locks/locks.ts";
import { ELECTION_MS } from "./options.ts";
import { ReliableCluster, TIMEOUT_MS } from "./reliable-cluster.ts";
import { leaderOf, type SimNode } from "./sim-node.ts";

const NAME = "job";
const WAIT_MS = 60_000;
/** The maximum lease TTL of a waiter, regardless of the TTL that it requests. */
const WAITER_TTL_MAX_MS = 5_000;
/** A new leader continues from the time of the last heartbeat, and expiry takes a moment. */
const SLACK_MS = 1_500;
const POLL_INTERVAL_MS = 100;
interface Waiter {
  readonly owner: string;
  readonly node: SimNode;
  readonly ttlMs: number;
}

export class LockHandover extends ReliableCluster {
  /** The owners that have acquired the lock, in order. */
  readonly #holders: string[] = [];

  /** Rejects if a property does not hold. */
  async run(): Promise<void> {
    const random = this.random;
    for (const node of this.nodes) node.start();
    await this.runUntil("a leader is elected", 10_000, () => leaderOf(this.nodes) !== null);
    await this.runFor(ELECTION_MS);
    const first = random.below(this.nodes.length);
    const rotated = [...this.nodes.slice(first), ...this.nodes.slice(0, first)];
    const doomed = rotated.slice(0, (rotated.length - 1) / 2);
    const survivors = rotated.slice(doomed.length);
    const observer = must(survivors[0], "no node survived");
    const ttlMs = random.pick([2_000, 3_000]);
    const { token } = await this.settle(this.#acquire({ owner: "holder", node: observer, ttlMs }));
    const renew = () => this.#locks(observer).renew({ name: NAME, token }, ttlMs, this.call());

    const nodes = [doomed, ...[1, 2, 3].map(() => random.pick([doomed, survivors])), survivors];
    const waiters = nodes.map((among, at) => {
      const node = random.pick(among);
      return { owner: `waiter-${at}`, node, ttlMs: random.pick([ttlMs, ttlMs, 600_000]) };
    });
    for (const waiter of waiters) {
      this.#wait(waiter);
      await this.runFor(random.between(200, ttlMs / 2));
      await this.settle(renew());
    }

    for (const node of doomed) node.stop(random.pick(["kill", "power"] as const));
    // A release makes a dead waiter the first in the queue for most of its TTL.
    if (random.chance(50)) {
      this.#locks(observer)
        .release({ name: NAME, token }, this.call())
        .catch(() => {});
    }
    const dead = waiters.filter(({ node }) => doomed.includes(node));
    const deadTtlMs = Math.min(Math.max(...dead.map((each) => each.ttlMs)), WAITER_TTL_MAX_MS);
    await this.#checkHandover(observer, Math.max(ttlMs, deadTtlMs) + SLACK_MS);

    const living = waiters.filter((each) => !dead.includes(each)).map(({ owner }) => owner);
    const holders = this.#holders;
    await this.runUntil("all waiters are served", TIMEOUT_MS, () => holders.length > living.length);
    assert(holders.slice(1).join() === living.join(), () => `wrong order: ${holders.join()}`);
  }

  async #checkHandover(observer: SimNode, boundMs: number): Promise<void> {
    const { store } = must(observer.life, "the observer is not running");
    const { revision } = store;
    const reported = new Set<string>();
    for (let passedMs = 0; this.#holders.length === 1; ) {
      assert(passedMs < boundMs, () => `the lock was not handed over within ${boundMs} ms`);
      this.#locks(observer)
        .state(NAME, this.call())
        .then(({ holder }) => {
          // Without history, a dead waiter looks like a holder. Skip results after a compaction.
          if (holder !== null && store.compactRevision <= revision) reported.add(holder.owner);
        })
        .catch(() => {});
      await this.runFor(POLL_INTERVAL_MS);
      // Cluster time does not advance during an election.
      if (leaderOf(this.nodes) !== null) passedMs += POLL_INTERVAL_MS;
    }
    // A waiter's response can arrive shortly after another node has applied its lock acquisition.
    await this.runFor(ELECTION_MS);
    const wrong = [...reported].filter((owner) => !this.#holders.includes(owner));
    assert(wrong.length === 0, () => `${wrong.join()} is reported as the holder`);
  }

  /** Waits for the lock in the background, and releases it at once. */
  #wait(waiter: Waiter): void {
    const idempotencyKey = this.random.chance(30) ? waiter.owner : null;
    this.#acquire(waiter, idempotencyKey)
      .then(({ token }) => {
        return this.#locks(waiter.node).release({ name: NAME, token }, this.call());
      })
      .catch((error: unknown) => this.errors.push(error));
  }

  async #acquire({ owner, node, ttlMs }: Waiter, idempotencyKey: string | null = null) {
    const request = { name: NAME, owner, ttlMs, waitMs: WAIT_MS };
    const held = await this.#locks(node).acquire(request, { ...this.call(), idempotencyKey });
    this.#holders.push(owner);
    return held;
  }

  #locks(node: SimNode): Locks {
    this.services.hasSettled = true;
    return must(this.services.serviceOf(node), "the node is not running").locks;
  }
}
