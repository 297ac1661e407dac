/** Lists and changes the cluster's members. Works on any node. */
import type { KvStore } from "../../core/kv/store.ts";
import type { EntryStatus, RaftNode } from "../../core/driver/node.ts";
import type { CurrentConfiguration } from "../../core/driver/node-deps.ts";
import { isChangeApplied, leaveJoint, type MemberChange } from "../../core/raft/change.ts";
import { isJoint, memberOf } from "../../core/raft/membership.ts";
import type { ChangeRefusal, ChangeAccepted } from "../../core/raft/reconfigure.ts";
import type { TransferRefusal } from "../../core/raft/transfer.ts";
import type { Clock, Millis } from "../../lib/clock.ts";
import type { Timeouts } from "../../lib/timeouts.ts";
import type { NodeId, Position } from "../../core/raft/types.ts";
import type { PeerCalls } from "../../net/peer/wire/peer-calls.ts";
import type { MembershipRequest, MemberReply } from "../../net/peer/wire/call-schemas.ts";
import { asCallError, PeerCallError } from "../../net/peer/sending/peer-link.ts";
import { acceptMembershipRequest } from "../leader/leader-rpc.ts";
import type { Call } from "../../net/request/call.ts";
import { type Addresses, type ClusterView, clusterView } from "./cluster-view.ts";
import { ServiceError } from "../../net/request/errors.ts";
import type { ReadBarrier } from "../leader/read-barrier.ts";
import { LeaderRequest } from "../leader/leader-request.ts";
import type { LeaderWatch } from "../leader/leader-watch.ts";
import { asMemberError } from "./member-changes.ts";

export interface MembersDeps extends Addresses {
  readonly node: Pick<
    RaftNode<unknown>,
    | "change"
    | "transfer"
    | "awaitCommit"
    | "currentMembers"
    | "status"
    | "entryStatus"
    | "whenReached"
  >;
  readonly store: Pick<KvStore, "format">;
  readonly permissions: {
    /** Runs `work` if the caller is an operator, and records `what` in the audit log. */
    operate<T>(call: MemberCall, what: readonly string[], work: () => Promise<T>): Promise<T>;
  };
  readonly readBarrier: Pick<ReadBarrier, "waitForReadIndex">;
  readonly leaders: LeaderWatch;
  readonly calls: Pick<PeerCalls, "members" | "catchUp">;
  readonly clock: Clock;
  /** The timeout of calls to the leader, which starts or rejects a change immediately. */
  readonly callTimeoutMs: number;
  readonly timeouts: Pick<Timeouts, "peerMs">;
}

/**
 * The call timeout, in election timeouts. A new leader hears from every live member within one
 * election timeout.
 */
const ELECTIONS_PER_CALL_TIMEOUT = 4;

/** Changes that are applied atomically. */
export type MemberChanges = readonly MemberChange[];

type MemberCall = Pick<Call, "deadline" | "author" | "client">;

type Retryable<T> = { readonly done: T } | "retry";

/** The outcome of a change. `removed`: this node was removed before it learned the outcome. */
type ChangeOutcome = "done" | "removed" | Exclude<EntryStatus, "committed">;

/** Promises reject with a ServiceError, at the deadline at the latest. */
export class Members {
  readonly #deps: MembersDeps;
  readonly #waiting = new Set<() => void>();
  #leader: NodeId | null;
  #leaderSince: Millis;
  /** When the last long period without a leader ended. Null if no leader was known yet. */
  #quorumSince: Millis | null;

  constructor(deps: MembersDeps) {
    const { leaders, clock } = deps;
    this.#deps = deps;
    this.#leader = leaders.leader;
    this.#leaderSince = clock.now();
    this.#quorumSince = leaders.leader === null ? null : clock.now();
    leaders.listen(() => {
      if (leaders.leader === this.#leader) return;
      const hadLeader =
        this.#quorumSince !== null && (this.#leader !== null || this.#hasNewLeader());
      if (!hadLeader) this.#quorumSince = clock.now();
      this.#leaderSince = clock.now();
      this.#leader = leaders.leader;
    });
  }

  /** Must be called when the configuration has changed or was committed. */
  update(): void {
    for (const check of this.#waiting) check();
  }

  /** This node's view of the cluster. */
  view(): ClusterView {
    const { node, clientUrlOf, peerUrlOf } = this.#deps;
    return clusterView({ current: this.current(), status: node.status(), clientUrlOf, peerUrlOf });
  }

  /** The id of this node. */
  get self(): NodeId {
    return this.#deps.leaders.self;
  }

  /**
   * How long the cluster has had a leader, and so a quorum, as seen by this node. A leader change
   * within an election timeout does not reset it. 0 if no leader is known.
   */
  get leaderMs(): number {
    if (this.#leader === null || this.#quorumSince === null) return 0;
    return this.#deps.clock.now() - this.#quorumSince;
  }

  /** Resolves when `current` has every change that was acknowledged before the call. */
  async catchUp({ deadline }: MemberCall): Promise<void> {
    await this.#deps.readBarrier.waitForReadIndex(deadline);
  }

  /** Whether the member responds now, and is in contact with the leader. */
  async isReachable(id: NodeId): Promise<boolean> {
    if (id === this.self) return true;
    const reply = await this.#deps.calls
      .catchUp(id, null, this.#deps.timeouts.peerMs)
      .catch(asCallError);
    return reply === true;
  }

  #areChangesApplied(changes: MemberChanges): boolean {
    const { configuration, isCommitted } = this.current();
    return isCommitted && changes.every((change) => isChangeApplied(configuration, change));
  }

  /**
   * Applies the changes atomically, and resolves when they are complete. New voters start as
   * learners, and are promoted when they have caught up. A change that is lost in a leader change
   * is retried. Resolves to true if there was nothing to do.
   */
  change(changes: MemberChanges, call: MemberCall): Promise<boolean> {
    const what = changes.map(({ type, id }) => `${type} member ${id}`);
    return this.#runAsOperator(call, what, () => this.#change(changes, call));
  }

  async #change(changes: MemberChanges, { deadline }: MemberCall): Promise<boolean> {
    const wasDone = this.#areChangesApplied(changes);
    let outcome: ChangeOutcome = "lost";
    while (outcome === "lost") {
      const begun = await this.#begin(changes, deadline);
      outcome = await this.#outcomeOf(begun, changes, deadline);
    }
    if (outcome === "done") return wasDone;
    const text =
      outcome === "removed"
        ? "this node was removed from the cluster before it learned the outcome of the change"
        : "this node missed the outcome of the change while catching up from a snapshot";
    throw new ServiceError("COMMIT_TIMEOUT", `${text}: check the member list`);
  }

  /**
   * Runs `work` if the caller is an operator. This node first catches up on permission changes,
   * because the leader does not check permissions again.
   */
  async #runAsOperator<T>(
    call: MemberCall,
    what: readonly string[],
    work: () => Promise<T>,
  ): Promise<T> {
    await this.catchUp(call);
    return this.#deps.permissions.operate(call, what, work);
  }

  /** Resolves to the position of the entry that begins the change. */
  #begin(changes: MemberChanges, deadline: Millis): Promise<Position> {
    return this.#requestWithRetry({ type: "change", changes }, deadline, (reply) => {
      if (reply.type !== "changed") return "retry";
      const { result } = reply;
      const isForUnreachable =
        "refused" in result && (result.refused === "behind" || result.refused === "unsafe");
      return isForUnreachable && this.#hasNewLeader() ? "retry" : parseChangeResult(result);
    });
  }

  /**
   * Transfers leadership to `target`, or to the voter with the longest log if `target` is null.
   * Resolves to the new leader.
   */
  transfer(target: NodeId | null, call: MemberCall): Promise<NodeId> {
    const what = `transfer leadership to ${target ?? "any member"}`;
    return this.#runAsOperator(call, [what], () => this.#transfer(target, call));
  }

  async #transfer(target: NodeId | null, { deadline }: MemberCall): Promise<NodeId> {
    const to = await this.#requestWithRetry({ type: "transfer", target }, deadline, (reply) => {
      if (reply.type !== "transferred") return "retry";
      if (reply.result === "no_target") {
        if (target !== null) this.#requireMember(target);
        if (this.#hasNewLeader()) return "retry";
      }
      return parseTransferResult(reply.result, target);
    });
    const { leaders } = this.#deps;
    return this.#waitFor(
      () => (leaders.leader === to ? to : null),
      deadline,
      `leadership was not transferred to ${to} in time: check which node leads, and try again`,
    );
  }

  /**
   * Whether the leader was elected so recently that it may reject a change only because the other
   * members have not responded to it yet.
   */
  #hasNewLeader(): boolean {
    const { clock, callTimeoutMs } = this.#deps;
    return clock.now() - this.#leaderSince < callTimeoutMs / ELECTIONS_PER_CALL_TIMEOUT;
  }

  /** Sends the request to the leader, and retries until `read` returns a final result. */
  #requestWithRetry<T>(
    payload: MembershipRequest,
    deadline: Millis,
    read: (reply: MemberReply) => Retryable<T>,
  ): Promise<T> {
    return new Promise((resolve, reject) => {
      const fail = (error: unknown) => {
        request.end();
        reject(error);
      };
      const onReply = (reply: MemberReply | null) => {
        const result = reply === null ? "retry" : read(reply);
        if (result === "retry") return request.isEnded ? fail(noLeaderError()) : request.retry();
        request.end();
        resolve(result.done);
      };
      const request = new LeaderRequest(this.#deps, deadline, {
        send: (leader) => {
          this.#sendToLeader(leader, payload, deadline).then(onReply).catch(fail);
        },
        onError: reject,
        // An in-flight call also ends by the deadline, and gives a more precise error.
        onDeadline: () => request.isWaiting && fail(noLeaderError()),
        onRemoved: () => request.isWaiting && fail(removedError()),
      });
      request.attempt();
    });
  }

  /** Resolves to null if the request was certainly not sent. */
  async #sendToLeader(
    leader: NodeId,
    payload: MembershipRequest,
    deadline: Millis,
  ): Promise<MemberReply | null> {
    const { node, leaders, calls, clock, callTimeoutMs } = this.#deps;
    if (leader === leaders.self)
      return acceptMembershipRequest(node, { from: leader, request: payload });
    try {
      const leftMs = Math.max(1, deadline - clock.now());
      return await calls.members(leader, payload, Math.min(callTimeoutMs, leftMs));
    } catch (error) {
      if (!(error instanceof PeerCallError)) throw error;
      if (!error.sent) return null;
      const text = `the leader did not respond to the request: ${error.message}`;
      throw new ServiceError("FORWARD_FAILED", text, { cause: error });
    }
  }

  /** Waits for the outcome of the change that starts at the entry `begun`. */
  async #outcomeOf(
    begun: Position,
    changes: MemberChanges,
    deadline: Millis,
  ): Promise<ChangeOutcome> {
    const { node, leaders } = this.#deps;
    const isOwnRemoval = changes.every(({ type, id }) => type === "remove" && id === leaders.self);
    let status: EntryStatus | null = null;
    const find = (): ChangeOutcome | null => {
      // Keep the first status, as a snapshot may cover the entry later.
      status ??= node.entryStatus(begun);
      if (leaders.isRemoved && isOwnRemoval) return "done";
      if (status === "lost" || status === "unknown") return status;
      // Changes are serial, so a committed change completed before this node's removal began.
      if (leaders.isRemoved) return status === "committed" ? "done" : "removed";
      return status === "committed" && this.#isSettled() ? "done" : null;
    };
    const text =
      "the change has started but did not finish in time, and may still complete: check the " +
      "member list";
    const stop = node.whenReached(begun.index, () => this.update());
    try {
      return await this.#waitFor(find, deadline, text);
    } finally {
      stop();
    }
  }

  /** Whether no membership change is in progress. */
  #isSettled(): boolean {
    const { configuration, isCommitted } = this.current();
    return isCommitted && !isJoint(configuration);
  }

  /** The latest configuration. A removed node never receives the final one, so it is derived. */
  current(): CurrentConfiguration {
    const current = this.#deps.node.currentMembers();
    if (!this.#deps.leaders.isRemoved) return current;
    return { ...current, configuration: leaveJoint(current.configuration), isCommitted: true };
  }

  #requireMember(id: NodeId): void {
    if (memberOf(this.current().configuration, id) !== undefined) return;
    throw new ServiceError("MEMBER_NOT_FOUND", `${id} is not a member`);
  }

  /** Resolves when `find` returns a result. `find` runs again after every cluster change. */
  #waitFor<T>(find: () => T | null, deadline: Millis, timeoutMessage: string): Promise<T> {
    const { clock, leaders } = this.#deps;
    return new Promise((resolve, reject) => {
      const stop = () => {
        stopTimer();
        stopListening();
        this.#waiting.delete(check);
      };
      const check = () => {
        const found = find();
        if (found === null) return;
        stop();
        resolve(found);
      };
      const stopListening = leaders.listen(check);
      const stopTimer = clock.after(Math.max(0, deadline - clock.now()), () => {
        stop();
        reject(new ServiceError("COMMIT_TIMEOUT", timeoutMessage));
      });
      this.#waiting.add(check);
      check();
    });
  }
}

function noLeaderError(): ServiceError {
  return new ServiceError(
    "NO_LEADER",
    "no leader accepted the request in time: nothing was changed",
  );
}

function removedError(): ServiceError {
  const text =
    "this node was removed from the cluster, and no leader accepted the request: use another node";
  return new ServiceError("MEMBER_REMOVED", text);
}

function parseChangeResult(result: ChangeAccepted | ChangeRefusal): Retryable<Position> {
  if (!("refused" in result)) return { done: result };
  if (result.refused === "not_leader" || result.refused === "not_ready") return "retry";
  throw asMemberError(result);
}

function parseTransferResult(
  result: { readonly target: NodeId } | TransferRefusal,
  target: NodeId | null,
): Retryable<NodeId> {
  if (typeof result !== "string") return { done: result.target };
  if (result === "not_leader") return "retry";
  if (result === "in_progress") {
    const text =
      "a leadership transfer to another node is in progress: try again when it has finished";
    throw new ServiceError("CONFIG_CHANGE_IN_PROGRESS", text);
  }
  const text =
    target === null
      ? "no other voter is reachable and up to date: start them, or wait until they have caught up"
      : `${target} cannot become the leader: it is not a voter, is unreachable, or is not up ` +
        "to date";
  throw new ServiceError("UNSAFE_CHANGE", text);
}
