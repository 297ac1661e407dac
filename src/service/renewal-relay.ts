/**
 * Lets the leader renew a lease or a lock while this node is behind. A majority commits without a
 * follower whose link the writes have filled, and that follower's clients must keep their leases.
 *
 * The leader reports only success. Every other result comes from this node once it has caught up.
 * A renewal may thus happen twice, which is harmless.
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
import { asServiceError } from "../net/request/errors.ts";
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
    renew(
      holding: { readonly name: string; readonly token: number },
      ttlMs: number,
      call: Call,
    ): Promise<{ readonly key: string; readonly owner: string }>;
  };
}

type RenewedOf<Target extends RenewalTarget> = Extract<Renewed, Pick<Target, "type">>;

export interface Renewal<Target extends RenewalTarget> {
  readonly target: Target;
  readonly call: Call;
  /** Resolves when this node has applied all writes that were acknowledged before the call. */
  readonly caughtUp: Promise<unknown>;
  readonly renewHere: () => Promise<RenewedOf<Target> | null>;
}

/** A call carries this many renewals at most, so that the longest names fit into its reply. */
const LOCKS_PER_CALL = 128;
const LEASES_PER_CALL = 1_024;

export class RenewalRelay {
  readonly #deps: RenewalRelayDeps;
  readonly #calls: LeaderCalls<RelayedRenewal, Renewed | null>;

  constructor(deps: RenewalRelayDeps) {
    this.#deps = deps;
    this.#calls = new LeaderCalls<RelayedRenewal, Renewed | null>(deps, {
      callsMax: 8,
      immediateCalls: 1,
      sizeMax: LEASES_PER_CALL,
      sizeOf: ({ target }) => (target.type === "lock" ? LEASES_PER_CALL / LOCKS_PER_CALL : 1),
      notLeader: null,
      async call(leader, renewals) {
        const call = deps.calls.renew(leader, renewals, deps.timeouts.requestMs);
        const reply = await call.catch(asCallError);
        return reply instanceof PeerCallError ? renewals.map(() => null) : reply;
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
      let isEnded = false;
      let cancel: () => unknown = () => {};
      const askLater = (): void => {
        cancel = clock.after(timeouts.peerMs / 2, () => {
          cancel = this.#calls.submit(this.#requestOf(target, call), (renewed) => {
            if (isEnded) return;
            if (renewed === null) return askLater();
            isEnded = true;
            resolve(renewed as RenewedOf<Target>);
          });
        });
      };
      if (call.mayForward) askLater();
      const end = (): void => {
        isEnded = true;
        cancel();
      };
      // A second renewal long after the first would keep the lease of a dead client for too long.
      const renewed = caughtUp.then(() => (isEnded ? null : renewHere()));
      renewed.finally(end).then(resolve, reject);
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
    if (target.type === "lock")
      return { type: "lock", ...(await service.locks.renew(target, target.ttlMs, call)) };
    const lease = await service.renew(uint64Of(BigInt(target.id)), call);
    return lease && { type: "lease", ...lease };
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

/** Any other error than a ServiceError is a bug, and is thrown again. */
function ignore(error: unknown): null {
  asServiceError(error);
  return null;
}
