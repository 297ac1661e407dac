/**
 * Renews leases and locks at the leader, which also checks the permissions. The result does not
 * depend on this node's state, so a follower that is behind keeps its clients' leases.
 *
 * Only the node that the client has called retries a renewal.
 *
 * Concurrent renewals of one lock can share a revision.
 */
import type { Lease } from "../../core/kv/leases.ts";
import type { LeaseId } from "../../core/kv/mvcc/version.ts";
import type { Term } from "../../core/raft/types.ts";
import type { Millis } from "../../lib/clock.ts";
import { PeerCallError } from "../../net/peer/sending/peer-link.ts";
import type {
  Renewal,
  RenewalReply,
  RenewalRequest,
  RenewalTarget,
  Renewed,
} from "../../net/peer/wire/renewal-schemas.ts";
import type { Call } from "../../net/request/call.ts";
import { ERROR_DEFINITIONS, ServiceError } from "../../net/request/errors.ts";
import type { Permissions } from "../auth/permissions.ts";
import { LeaderRequest, RETRY_MS } from "../leader/leader-request.ts";
import type { LeaderWatch } from "../leader/leader-watch.ts";
import type { ReadBarrier } from "../leader/read-barrier.ts";
import { AGAIN, LocalRenewals, type LocalRenewalsDeps } from "./local-renewals.ts";
import { type RemoteReply, RemoteRenewals, type RemoteRenewalsDeps } from "./remote-renewals.ts";
import { RenewalTurns } from "./renewal-turns.ts";

export interface RenewerDeps extends LocalRenewalsDeps, RemoteRenewalsDeps {
  readonly permissions: Pick<Permissions, "authorize" | "currentUserOf">;
  readonly readBarrier: Pick<ReadBarrier, "checkForwarding">;
}

type RenewedOf<Target extends RenewalTarget> = Extract<Renewed, Pick<Target, "type">>;

/** The longest delay between attempts at a leader that refuses them. */
const BACKOFF_MAX_MS = 800;

/** Promises reject with a ServiceError. */
export class Renewer {
  readonly #deps: RenewerDeps;
  readonly #local: LocalRenewals;
  readonly #remote: RemoteRenewals;
  readonly #turns = new RenewalTurns((renewal, deadline) => this.#send(renewal, deadline));

  constructor(deps: RenewerDeps) {
    this.#deps = deps;
    this.#local = new LocalRenewals(deps);
    this.#remote = new RemoteRenewals(deps);
  }

  /** Resolves to null if the lease does not exist. */
  async renewLease(id: LeaseId, call: Call): Promise<Lease | null> {
    const renewed = await this.renew({ type: "lease", id: String(id) }, call);
    if (renewed === null) return null;
    const { ttlMs, deadline, isTtlLease } = renewed;
    return { id, ttlMs, deadline, isTtlLease };
  }

  /** Resolves to null if the lease or the lock has ended. */
  async renew<Target extends RenewalTarget>(
    target: Target,
    call: Call,
  ): Promise<RenewedOf<Target> | null> {
    if (!call.mayForward) await this.#deps.readBarrier.checkForwarding(call);
    const reply = await this.#askLeader(target, call);
    if (reply.type === "failed")
      throw new ServiceError(reply.code, reply.message, { retryable: reply.retryable });
    return reply.type === "ended" ? null : (reply as RenewedOf<Target>);
  }

  /** Serves the call of another member. */
  accept(requests: readonly RenewalRequest[]): Promise<readonly RenewalReply[]> {
    const { clock, leaders } = this.#deps;
    const renew = async (request: RenewalRequest): Promise<RenewalReply> => {
      if (leaders.leader !== leaders.self) return AGAIN;
      const reply = await this.#turns.submit(request, (clock.now() + request.timeoutMs) as Millis);
      return reply instanceof PeerCallError ? AGAIN : reply;
    };
    return Promise.all(requests.map(renew));
  }

  /** Asks each new leader, until one has a result. */
  #askLeader(target: RenewalTarget, call: Call): Promise<RenewalReply> {
    const { leaders, permissions } = this.#deps;
    return new Promise((resolve, reject) => {
      let attempts = 0;
      /** The attempts that a leader may have applied, or may still apply. */
      let unconfirmed = 0;
      let changesTtlAt: Renewal["changesTtlAt"] = null;
      /** The terms of the attempts that were refused. */
      const refusals: Term[] = [];
      const onReply = (reply: RemoteReply, term: Term): void => {
        if (reply instanceof PeerCallError) return request.retry();
        if (reply.type === "again") {
          refusals.push(term);
          return request.retry(backoffMs(refusals, leaders.now.term));
        }
        if (reply.type === "otherTtl") {
          // A late copy must not replace the TTL of the client's next renewal, so a change names
          // the revision that it replaces. It insists only if another renewer keeps interfering.
          changesTtlAt = changesTtlAt === null ? reply.modRevision : "any";
          return request.attempt();
        }
        if (reply.type === "failed" && reply.retryable && unconfirmed > 0) return fail();
        request.end();
        resolve(reply);
      };
      const fail = (): void => {
        request.end();
        reject(unconfirmed > 0 ? notConfirmed() : notApplied(leaders, refusals));
      };
      const send = async (): Promise<void> => {
        const { term } = leaders.now;
        const attempt = ++attempts;
        const author = call.author === "node" ? "node" : permissions.currentUserOf(call);
        unconfirmed += 1;
        const { client, idempotencyKey } = call;
        const renewal: Renewal = { term, author, client, idempotencyKey, target, changesTtlAt };
        const reply = await this.#turns.submit(renewal, call.deadline);
        if (isNotApplied(reply)) unconfirmed -= 1;
        if (attempt === attempts && !request.isEnded) onReply(reply, term);
      };
      const request = new LeaderRequest(this.#deps, call.deadline, {
        send: () => void send().catch(reject),
        onNewLeader: () => request.attempt(),
        onDeadline: fail,
        onRemoved: fail,
        onError: reject,
      });
      request.attempt();
    });
  }

  #send(renewal: Renewal, deadline: Millis): Promise<RemoteReply> {
    const { clock, leaders } = this.#deps;
    // A renewal that is past its deadline must not extend the lease of a client that has left.
    if (clock.now() >= deadline || leaders.now.term !== renewal.term) return Promise.resolve(AGAIN);
    if (leaders.leader === leaders.self) return this.#local.renew(renewal, deadline);
    return this.#remote.renew(renewal, deadline);
  }
}

/** Each attempt adds load to a leader that is busy or hands over. A new leader ends the wait. */
function backoffMs(refusals: readonly Term[], term: Term): number {
  const repeats = refusals.filter((each) => each === term).length - 1;
  return Math.min(RETRY_MS * 2 ** Math.max(0, repeats), BACKOFF_MAX_MS);
}

function isNotApplied(reply: RemoteReply): boolean {
  if (reply instanceof PeerCallError) return !reply.sent;
  if (reply.type === "failed") return ERROR_DEFINITIONS[reply.code].outcome === "not_applied";
  return reply.type !== "lease" && reply.type !== "lock";
}

function notConfirmed(): ServiceError {
  const text = "the renewal was not confirmed in time: it may have been applied";
  return new ServiceError("COMMIT_TIMEOUT", text, { retryable: true });
}

function notApplied(leaders: LeaderWatch, refusals: readonly Term[]): ServiceError {
  const { leader, isRemoved } = leaders;
  if (isRemoved)
    return new ServiceError("MEMBER_REMOVED", "this node was removed from the cluster");
  if (leader !== null && refusals.includes(leaders.now.term)) {
    const text = `the leader ${leader} is busy, or is handing over: the renewal was not applied`;
    return new ServiceError("OVERLOADED", text);
  }
  const text = leader === null ? "no leader is known" : `the leader ${leader} cannot be reached`;
  return new ServiceError("NO_LEADER", `${text}: the renewal was not applied`);
}
