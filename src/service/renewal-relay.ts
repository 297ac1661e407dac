/**
 * Lets the leader renew a lease or a lock while this node is behind. A majority commits without a
 * follower whose link the writes have filled, and that follower's clients must keep their leases.
 *
 * The leader reports only success. Every other result comes from this node once it has caught up.
 * A renewal may thus happen twice, and either copy may be late. So the leader only restarts a TTL,
 * and never changes it.
 */
import type { AuthInfo } from "../core/kv/auth/users.ts";
import type { Lease } from "../core/kv/leases.ts";
import type { LeaseId } from "../core/kv/mvcc/version.ts";
import { uint64Of } from "../lib/bytes.ts";
import type { Timeouts } from "../lib/timeouts.ts";
import { asCallError, PeerCallError } from "../net/peer/sending/peer-link.ts";
import type { PeerCalls } from "../net/peer/wire/peer-calls.ts";
import type { RelayedRenewal, RenewalTarget, Renewed } from "../net/peer/wire/renewal-schemas.ts";
import { type Call, callWithTimeout } from "../net/request/call.ts";
import { asServiceError, ServiceError } from "../net/request/errors.ts";
import type { Permissions } from "./auth/permissions.ts";
import { LeaderCalls, type LeaderCallsDeps } from "./cluster/leader-calls.ts";

export interface RenewalRelayDeps extends Omit<LeaderCallsDeps, "calls"> {
  readonly calls: Pick<PeerCalls, "renew">;
  readonly permissions: Pick<Permissions, "currentUserOf">;
  readonly timeouts: Pick<Timeouts, "peerMs" | "requestMs">;
  readonly service: LocalRenewals;
}

/** The renewals of this node, which serve the calls of other members. */
interface LocalRenewals {
  renew(id: LeaseId, call: Call): Promise<Lease | null>;
  readonly locks: {
    findRenewable(
      target: Extract<RenewalTarget, { readonly type: "lock" }>,
      call: Call,
    ): Promise<{ readonly key: string; readonly owner: string; readonly lease: LeaseId } | null>;
  };
}

type RenewedOf<Target extends RenewalTarget> = Extract<Renewed, Pick<Target, "type">>;

export interface Renewal<Target extends RenewalTarget> {
  readonly target: Target;
  readonly call: Call;
  /** Resolves when this node has applied all writes that were acknowledged before the call. */
  readonly caughtUp: Promise<unknown>;
  /**
   * After a call of `stopRelaying`, only the result of `renewHere` counts. That function returns
   * false if the leader's result has already been used.
   */
  readonly renewHere: (stopRelaying: () => boolean) => Promise<RenewedOf<Target> | null>;
}

/** A renewal in the queue of calls to the leader. */
interface Attempt {
  readonly renewal: RelayedRenewal;
  mayHaveArrived: boolean;
}

/** A call carries this many renewals at most, so that the longest names fit into its reply. */
const LOCKS_PER_CALL = 128;
const LEASES_PER_CALL = 1_024;
const LOCK_ATTEMPTS = 2;

export class RenewalRelay {
  readonly #deps: RenewalRelayDeps;
  readonly #calls: LeaderCalls<Attempt, Renewed | null>;

  constructor(deps: RenewalRelayDeps) {
    this.#deps = deps;
    this.#calls = new LeaderCalls<Attempt, Renewed | null>(deps, {
      callsMax: 8,
      immediateCalls: 1,
      sizeMax: LEASES_PER_CALL,
      sizeOf: ({ renewal }) =>
        renewal.target.type === "lock" ? LEASES_PER_CALL / LOCKS_PER_CALL : 1,
      notLeader: null,
      async call(leader, attempts) {
        for (const attempt of attempts) attempt.mayHaveArrived = true;
        const renewals = attempts.map(({ renewal }) => renewal);
        const call = deps.calls.renew(leader, renewals, deps.timeouts.requestMs);
        const reply = await call.catch(asCallError);
        if (!(reply instanceof PeerCallError)) return reply;
        for (const attempt of attempts) attempt.mayHaveArrived = reply.sent;
        return attempts.map(() => null);
      },
    });
  }

  /**
   * Calls `renewHere` when this node has caught up. If the result takes long, also asks the leader,
   * repeatedly. Resolves to the first result.
   */
  renew<Target extends RenewalTarget>({
    target,
    call,
    caughtUp,
    renewHere,
  }: Renewal<Target>): Promise<RenewedOf<Target> | null> {
    const { clock, timeouts } = this.#deps;
    return new Promise((resolve, reject) => {
      const attempts: Attempt[] = [];
      let isRelaying = true;
      let cancel: () => unknown = () => {};
      const stopRelaying = (): boolean => {
        const wasRelaying = isRelaying;
        isRelaying = false;
        cancel();
        return wasRelaying;
      };
      const ask = (): void => {
        const attempt = { renewal: this.#requestOf(target, call), mayHaveArrived: false };
        attempts.push(attempt);
        cancel = this.#calls.submit(attempt, (renewed) => {
          if (renewed === null) askLater();
          else if (stopRelaying()) resolve(renewed as RenewedOf<Target>);
        });
      };
      const askLater = (): void => {
        if (isRelaying) cancel = clock.after(timeouts.peerMs / 2, ask);
      };
      if (call.mayForward) askLater();
      // A second renewal long after the first would keep the lease of a dead client for too long.
      const renewed = caughtUp.then(() => (isRelaying ? renewHere(stopRelaying) : null));
      renewed.finally(stopRelaying).then(resolve, (error: unknown) => {
        reject(attempts.some(({ mayHaveArrived }) => mayHaveArrived) ? unconfirmed(error) : error);
      });
    });
  }

  /** Serves the call of another member. It is not relayed again if this node does not lead. */
  accept(renewals: readonly RelayedRenewal[]): Promise<readonly (Renewed | null)[]> {
    return Promise.all(renewals.map((renewal) => this.#renewHere(renewal).catch(ignore)));
  }

  async #renewHere({ author, client, target }: RelayedRenewal): Promise<Renewed | null> {
    const { clock, timeouts, service } = this.#deps;
    const call: Call = {
      ...callWithTimeout(timeouts.requestMs, clock),
      author: author && authInfoOf(author),
      client,
      mayForward: false,
    };
    if (target.type === "lock") return this.#renewLock(target, call);
    const lease = await service.renew(uint64Of(BigInt(target.id)), call);
    return lease && { type: "lease", ...lease };
  }

  /**
   * The member's own copy of the renewal gives the lock a new lease. If that copy is applied
   * between the lookup and the renewal, a second attempt finds the new lease.
   */
  async #renewLock(
    target: Extract<RenewalTarget, { readonly type: "lock" }>,
    call: Call,
  ): Promise<Renewed | null> {
    const { service } = this.#deps;
    for (let attempt = 0; attempt < LOCK_ATTEMPTS; attempt++) {
      const held = await service.locks.findRenewable(target, call);
      if (held === null) return null;
      const lease = await service.renew(held.lease, call);
      if (lease?.ttlMs === target.ttlMs) return { type: "lock", ...held };
    }
    return null;
  }

  #requestOf(target: RenewalTarget, call: Call): RelayedRenewal {
    const user = this.#deps.permissions.currentUserOf(call);
    const author = user && {
      user: user.user,
      authRevision: user.authRevision,
      token: user.token ?? null,
    };
    return { author, client: call.client, target };
  }
}

function authInfoOf({ token, ...user }: NonNullable<RelayedRenewal["author"]>): AuthInfo {
  return token === null ? user : { ...user, token };
}

/** This node has failed to renew, but the leader may have succeeded. */
function unconfirmed(error: unknown): unknown {
  if (!(error instanceof ServiceError) || !error.retryable) return error;
  const text = `the leader may have applied the renewal, but did not confirm it: ${error.message}`;
  return new ServiceError("COMMIT_TIMEOUT", text, { cause: error, retryable: true });
}

/** Any other error than a ServiceError is a bug, and is thrown again. */
function ignore(error: unknown): null {
  asServiceError(error);
  return null;
}
