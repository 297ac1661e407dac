/** The read barrier: waits until this node's state is recent enough to serve a read. */
import type { Clock, Millis } from "../../lib/clock.ts";
import type { Timeouts } from "../../lib/timeouts.ts";
import type { KvResult, KvStore } from "../../core/kv/store.ts";
import type { RaftNode } from "../../core/driver/node.ts";
import type { ReadProof } from "../../core/driver/read-batches.ts";
import type { Index, NodeId } from "../../core/raft/types.ts";
import type { Call, Consistency, ReadCall } from "../../net/request/call.ts";
import { asServiceError, NotLeaderError, ServiceError } from "../../net/request/errors.ts";
import type { LagMonitor } from "../lag/lag-monitor.ts";
import type { LeaderCalls, ReadIndex } from "./leader-calls.ts";
import { LeaderRequest } from "./leader-request.ts";
import type { LeaderWatch } from "./leader-watch.ts";
import type { ClientRequestStats } from "../statistics/client-request-stats.ts";
import { checkRevisionInHistory } from "../../net/request/revisions.ts";

export interface ReadBarrierDeps {
  readonly node: Pick<RaftNode<KvResult>, "readIndex" | "whenReached" | "whenApplied" | "status">;
  readonly store: KvStore;
  readonly leaders: LeaderWatch;
  readonly readIndexes: Pick<LeaderCalls<ReadProof, ReadIndex>, "submit">;
  readonly lag: Pick<LagMonitor, "ms" | "measures">;
  readonly clock: Clock;
  readonly clientUrlOf: (id: NodeId) => string | null;
  readonly load: ClientRequestStats;
  readonly timeouts: Pick<Timeouts, "catchUpMs">;
}

/** The consistency that a read was actually served with. */
export interface ReadGuarantee {
  readonly consistency: Consistency;
  /** For a stale read, the time since the last contact with the leader. Null if there was none. */
  readonly lastContactMs: number | null;
}

/** All promises reject with a ServiceError, at the deadline at the latest. */
export class ReadBarrier {
  readonly #deps: ReadBarrierDeps;
  #revisionWaiters = 0;

  constructor(deps: ReadBarrierDeps) {
    this.#deps = deps;
  }

  /** Whether any read waits for a revision that is not yet written. */
  get hasWaiters(): boolean {
    return this.#revisionWaiters > 0;
  }

  /**
   * Rejects with NotLeaderError if the call forbids forwarding and this node is not the leader. If
   * no leader is known, waits for one first.
   */
  async checkForwarding({ mayForward, deadline }: Call): Promise<void> {
    if (mayForward) return;
    const { leaders, clientUrlOf } = this.#deps;
    while (leaders.leader === null) {
      try {
        await this.waitForReadIndex(deadline);
      } catch (error) {
        // The read failed, but if a leader is now known, the client can be redirected to it.
        if (leaders.leader === null) throw error;
      }
    }
    const { leader, self } = leaders;
    if (leader !== self) throw new NotLeaderError(leader, clientUrlOf(leader));
  }

  /** Checks forwarding, then waits until every write acknowledged before the call is applied. */
  async waitLinearizable(call: Call): Promise<void> {
    const startedAt = this.#deps.clock.now();
    await this.checkForwarding(call);
    await this.waitForReadIndex(call.deadline);
    this.#recordLatency(startedAt);
  }

  /** Waits until this node's state meets the read's consistency level and minimum revision. */
  async wait(call: ReadCall): Promise<ReadGuarantee> {
    const { store, node, clock } = this.#deps;
    const startedAt = clock.now();
    const { consistency, maxStaleMs, minRevision, deadline, since = 0, mayBeAhead } = call;
    const isStale = consistency === "stale";
    if (isStale && maxStaleMs !== null) this.#checkLag(maxStaleMs);
    if (!isStale && !call.mayForward) await this.checkForwarding(call);
    const wanted = consistency === "lease" ? "lease" : "quorum";
    const proof = isStale ? null : await this.waitForReadIndex(deadline, wanted);
    const newest = Math.max(minRevision ?? 0, since);
    if (isStale && store.revision < newest) await this.#catchUpTo(newest, deadline);
    if (!mayBeAhead || !isNearFuture(store, since)) checkRevisionInHistory(store, since);
    if (minRevision !== null) {
      if (isNearFuture(store, minRevision)) await this.#waitForRevision(minRevision, deadline);
      checkRevisionInHistory(store, minRevision);
    }
    this.#recordLatency(startedAt);
    if (isStale) return { consistency, lastContactMs: node.status().lastContactMs };
    return { consistency: proof === "lease" ? "lease" : "linearizable", lastContactMs: null };
  }

  /**
   * Gets a read index from the leader, and resolves when this node has applied it. `wanted` is the
   * weakest proof of leadership that the caller accepts.
   */
  waitForReadIndex(deadline: Millis, wanted: ReadProof = "quorum"): Promise<ReadProof> {
    const { leaders, node, readIndexes, lag, clock } = this.#deps;
    return new Promise((resolve, reject) => {
      let cancel: () => unknown = () => {};
      let attempts = 0;
      let sentAt = 0;
      const onIndex = (index: Index | null, proof: ReadProof) => {
        if (index === null) return request.retry();
        cancel = node.whenReached(index, () => {
          request.end();
          lag.measures.confirm(sentAt);
          resolve(proof);
        });
      };
      const request = new LeaderRequest(this.#deps, deadline, {
        send(leader) {
          const attempt = ++attempts;
          sentAt = clock.now();
          const done = (index: Index | null, proof: ReadProof) => {
            if (attempt === attempts && !request.isEnded) onIndex(index, proof);
          };
          if (leader === leaders.self) node.readIndex(done, wanted);
          else cancel = readIndexes.submit(wanted, ({ index, proof }) => done(index, proof));
        },
        // The machine of the earlier leader may have stopped without closing its connections.
        onNewLeader() {
          cancel();
          request.attempt();
        },
        onError: reject,
        onDeadline() {
          cancel();
          reject(notConfirmed(leaders.leader));
        },
        onRemoved() {
          cancel();
          request.end();
          reject(new ServiceError("MEMBER_REMOVED", "this node was removed from the cluster"));
        },
      });
      request.attempt();
    });
  }

  /** Like `waitForReadIndex`, but resolves to false instead of rejecting. */
  tryWaitForReadIndex(timeoutMs: number): Promise<boolean> {
    const deadline = (this.#deps.clock.now() + timeoutMs) as Millis;
    const result = this.waitForReadIndex(deadline).catch(asServiceError);
    return this.#deps.lag.measures.track(result.then((proof) => !(proof instanceof ServiceError)));
  }

  /**
   * Tries to catch up before an operator request that needs no quorum, so that current permissions
   * apply. The request proceeds if no leader responds, because backups must work without a quorum.
   * Resolves to whether this node has caught up.
   */
  async refreshPermissions({ deadline }: Call): Promise<boolean> {
    const { leaders, clock } = this.#deps;
    if (leaders.leader === null) return false;
    return this.tryWaitForReadIndex(
      Math.min(this.#deps.timeouts.catchUpMs, (deadline - clock.now()) / 2),
    );
  }

  /**
   * Resolves to the revision after the entries that a follower has received so far, or to its
   * revision at the timeout. Returns null if no commit is expected. This needs no message.
   */
  revisionAtEndOfLog(timeoutMs: number): Promise<number> | null {
    const { leaders, node, store, clock } = this.#deps;
    if (leaders.leader === null || leaders.leader === leaders.self) return null;
    const { lastIndex: index, lastTerm: term, applied } = node.status();
    if (index <= applied) return null;
    return new Promise((resolve) => {
      const stopTimer = clock.after(timeoutMs, () => {
        stopWaiting();
        resolve(store.revision);
      });
      // Unlike `whenReached`, this calls back before the next entry is applied.
      const stopWaiting = node.whenApplied({ index, term }, () => {
        stopTimer();
        resolve(store.revision);
      });
    });
  }

  #recordLatency(startedAt: Millis): void {
    const { clock, load } = this.#deps;
    const now = clock.now();
    load.reads.observe(now, now - startedAt);
  }

  #checkLag(maxStaleMs: number): void {
    const { ms } = this.#deps.lag;
    if (ms <= maxStaleMs) return;
    const when = Number.isFinite(ms) ? `for ${Math.ceil(ms)} ms` : "since its start";
    throw new ServiceError("TOO_STALE", `this node has not caught up with a leader ${when}`);
  }

  /**
   * Catches up to a revision that the client has seen. Such a revision is committed, so waiting for
   * the read index is enough.
   */
  async #catchUpTo(revision: number, deadline: Millis): Promise<void> {
    const proof = await this.waitForReadIndex(deadline).catch(asServiceError);
    if (proof instanceof ServiceError) throw notReached(this.#deps.store, revision, proof.message);
  }

  /** Waits for the write that creates a revision. */
  #waitForRevision(revision: number, deadline: Millis): Promise<void> {
    const { store, clock } = this.#deps;
    this.#revisionWaiters += 1;
    return new Promise<void>((resolve, reject) => {
      const stopTimer = clock.after(deadline - clock.now(), () => {
        stopListening();
        reject(notReached(store, revision, "it was not written before the timeout"));
      });
      const stopListening = store.listen(() => {
        if (store.revision < revision) return;
        stopListening();
        stopTimer();
        resolve();
      });
    }).finally(() => {
      this.#revisionWaiters -= 1;
    });
  }
}

/**
 * How far ahead of the store a requested revision may be. Anything later is assumed to come from
 * another cluster.
 */
const REVISIONS_AHEAD_MAX = 100_000;

function isNearFuture(store: KvStore, revision: number): boolean {
  return revision > store.revision && revision <= store.revision + REVISIONS_AHEAD_MAX;
}

function notReached({ revision: current }: KvStore, revision: number, why: string): ServiceError {
  const text = `this node is at revision ${current}, not yet at ${revision}: ${why}`;
  return new ServiceError("REVISION_NOT_REACHED", text, { details: { current } });
}

function notConfirmed(leader: NodeId | null): ServiceError {
  if (leader === null) return new ServiceError("NO_LEADER", "no leader is known");
  const text = `the leader ${leader} did not confirm the read in time, or this node is behind it`;
  return new ServiceError("READ_TIMEOUT", text);
}
