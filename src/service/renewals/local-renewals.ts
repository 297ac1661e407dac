/** Checks a renewal against the leader's state, and writes it to the log. */
import type { RaftNode } from "../../core/driver/node.ts";
import { leaseKeyRequirements } from "../../core/kv/auth/authorize.ts";
import type { KvStore } from "../../core/kv/store.ts";
import { uint64Of } from "../../lib/bytes.ts";
import type { Clock, Millis } from "../../lib/clock.ts";
import type { Timeouts } from "../../lib/timeouts.ts";
import { TransientMap } from "../../lib/transient-map.ts";
import type { Renewal, RenewalReply } from "../../net/peer/wire/renewal-schemas.ts";
import type { Call } from "../../net/request/call.ts";
import { asServiceError } from "../../net/request/errors.ts";
import type { Actor, Permissions } from "../auth/permissions.ts";
import type { LeaderWatch } from "../cluster/leader-watch.ts";
import type { Traffic } from "../cluster/traffic.ts";
import type { Renewals } from "../leases.ts";
import type { TermLimit } from "../writes.ts";

type LockTarget = Extract<Renewal["target"], { readonly type: "lock" }>;
export type LockRenewal = LockTarget & Pick<Renewal, "changesTtlAt">;

export interface LocalRenewalsDeps {
  readonly node: Pick<RaftNode<unknown>, "readIndex" | "whenReached">;
  readonly store: KvStore;
  readonly clock: Clock;
  readonly timeouts: Pick<Timeouts, "silenceMs">;
  readonly leaders: LeaderWatch;
  readonly permissions: Pick<Permissions, "authorize">;
  readonly traffic: Pick<Traffic, "onWrite">;
  readonly renewals: Pick<Renewals, "renew">;
  readonly isLockRenewable: (target: LockTarget, actor: Actor) => boolean;
  readonly renewLock: (renewal: LockRenewal, call: Call & TermLimit) => Promise<RenewalReply>;
}

export const AGAIN: RenewalReply = { type: "again" };
export const ENDED: RenewalReply = { type: "ended" };

export class LocalRenewals {
  readonly #deps: LocalRenewalsDeps;
  /** The last renewal of each lock that is being written. */
  readonly #writing = new TransientMap<string, Promise<RenewalReply>>();

  constructor(deps: LocalRenewalsDeps) {
    this.#deps = deps;
  }

  /** Renews only in the term of the request, because its sender repeats it in the next term. */
  async renew(renewal: Renewal, deadline: Millis): Promise<RenewalReply> {
    try {
      const isReady = this.#isCheckedAtApply(renewal) || (await this.#catchUp());
      return isReady ? await this.#writeInOrder(renewal, deadline) : AGAIN;
    } catch (error) {
      const { code, message, retryable, outcome } = asServiceError(error);
      // These errors would describe this node, and not the one that the client has called.
      if (code === "MEMBER_REMOVED" || code === "NO_LEADER") return AGAIN;
      // A renewal is safe to repeat.
      return { type: "failed", code, message, retryable: retryable || outcome === "unknown" };
    }
  }

  /**
   * The put of a lock checks its key, and the permission for that key, when it is applied. So it
   * needs no read index, which would wait behind a large write on a full link.
   */
  #isCheckedAtApply({ target, author, client }: Renewal): boolean {
    return target.type === "lock" && this.#deps.isLockRenewable(target, { author, client });
  }

  /** Resolves to false if this node loses its leadership first. */
  #catchUp(): Promise<boolean> {
    const { node } = this.#deps;
    return new Promise((resolve) => {
      node.readIndex((index) => {
        if (index === null) resolve(false);
        else node.whenReached(index, () => resolve(true));
      });
    });
  }

  /** A put needs an unchanged key, so concurrent puts of one lock would fail. */
  #writeInOrder(renewal: Renewal, deadline: Millis): Promise<RenewalReply> {
    const { term, target } = renewal;
    const write = (): Promise<RenewalReply> => this.#write(renewal, deadline);
    if (target.type === "lease") return write();
    const lock = `${term} ${target.name}`;
    const written = this.#writing.get(lock)?.then(write, write) ?? write();
    this.#writing.set(lock, written);
    return written.finally(() => {
      if (this.#writing.get(lock) === written) this.#writing.delete(lock);
    });
  }

  async #write(renewal: Renewal, deadline: Millis): Promise<RenewalReply> {
    const { term, author, client, target, changesTtlAt } = renewal;
    const { store, clock, timeouts, permissions, traffic, renewals, renewLock } = this.#deps;
    if (clock.now() >= deadline || this.#deps.leaders.now.term !== term) return AGAIN;
    const call: Call = { deadline, client, author, idempotencyKey: null, mayForward: true };
    // The put outlasts its request, because a retry would conflict with it while it is in the log.
    const outlasting = Math.max(deadline, clock.now() + timeouts.silenceMs) as Millis;
    if (target.type === "lock")
      return renewLock({ ...target, changesTtlAt }, { ...call, term, deadline: outlasting });
    const id = uint64Of(BigInt(target.id));
    // Renewals from many clients share one command, which is not authorized at apply time.
    permissions.authorize(call, "user", ...leaseKeyRequirements(store, id));
    traffic.onWrite(call, { type: "renew", ids: [id] });
    const lease = await renewals.renew(id, deadline);
    return lease === null ? ENDED : { type: "lease", ...lease };
  }
}
