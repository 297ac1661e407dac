/**
 * Checks a renewal against the leader's state, and makes one attempt to write it to the log. A
 * renewal is confirmed when it is committed.
 */
import type { RaftNode } from "../../core/driver/node.ts";
import { leaseKeyRequirements } from "../../core/kv/auth/authorize.ts";
import { encodeCommand, LEASES_MAX } from "../../core/kv/commands/command.ts";
import type { LeaseId } from "../../core/kv/mvcc/version.ts";
import type { KvStore } from "../../core/kv/store.ts";
import type { Term } from "../../core/raft/types.ts";
import { must } from "../../lib/assert.ts";
import { uint64Of } from "../../lib/bytes.ts";
import type { Clock, Millis } from "../../lib/clock.ts";
import type { Timeouts } from "../../lib/timeouts.ts";
import { TransientMap } from "../../lib/transient-map.ts";
import type { Renewal, RenewalReply } from "../../net/peer/wire/renewal-schemas.ts";
import type { Call } from "../../net/request/call.ts";
import { asServiceError } from "../../net/request/errors.ts";
import type { Actor, Permissions } from "../auth/permissions.ts";
import type { LeaderWatch } from "../leader/leader-watch.ts";
import type { Traffic } from "../statistics/traffic.ts";
import type { TermLimit, Writer } from "../writes.ts";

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
  readonly writer: Pick<Writer, "write">;
  readonly isLockRenewable: (target: LockTarget, actor: Actor) => boolean;
  readonly renewLock: (renewal: LockRenewal, call: Call & TermLimit) => Promise<RenewalReply>;
}

interface LeaseRenewal {
  readonly id: LeaseId;
  readonly term: Term;
  readonly deadline: Millis;
  readonly reply: PromiseWithResolvers<RenewalReply>;
}

/** Renewals of leases that arrive within this window share one log entry. */
const BATCH_WINDOW_MS = 10;

export const AGAIN: RenewalReply = { type: "again" };
export const ENDED: RenewalReply = { type: "ended" };

export class LocalRenewals {
  readonly #deps: LocalRenewalsDeps;
  /** The last renewal of each lock that is being written. */
  readonly #writing = new TransientMap<string, Promise<RenewalReply>>();
  readonly #batch: LeaseRenewal[] = [];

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
      // An error would end the keep-alive streams of all clients in a batch.
      if (code === "OVERLOADED") return AGAIN;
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
    const { store, clock, timeouts, permissions, traffic, renewLock } = this.#deps;
    if (this.#isObsolete(term, deadline)) return AGAIN;
    const call: Call = { deadline, client, author, idempotencyKey: null, mayForward: true };
    // The put outlasts its request, because a retry would conflict with it while it is in the log.
    const outlasting = Math.max(deadline, clock.now() + timeouts.silenceMs) as Millis;
    if (target.type === "lock")
      return renewLock({ ...target, changesTtlAt }, { ...call, term, deadline: outlasting });
    const id = uint64Of(BigInt(target.id));
    // Renewals from many clients share one command, which is not authorized at apply time.
    permissions.authorize(call, "user", ...leaseKeyRequirements(store, id));
    traffic.onWrite(call, { type: "renew", ids: [id] });
    return this.#addToBatch({ id, term, deadline, reply: Promise.withResolvers() });
  }

  #isObsolete(term: Term, deadline: Millis): boolean {
    const { clock, leaders } = this.#deps;
    return clock.now() >= deadline || leaders.now.term !== term;
  }

  #addToBatch(renewal: LeaseRenewal): Promise<RenewalReply> {
    this.#batch.push(renewal);
    if (this.#batch.length === 1)
      this.#deps.clock.after(BATCH_WINDOW_MS, () => void this.#writeBatch());
    if (this.#batch.length === LEASES_MAX) void this.#writeBatch();
    return renewal.reply.promise;
  }

  async #writeBatch(): Promise<void> {
    const { leaders, writer } = this.#deps;
    const batch: LeaseRenewal[] = [];
    for (const renewal of this.#batch.splice(0)) {
      if (this.#isObsolete(renewal.term, renewal.deadline)) renewal.reply.resolve(AGAIN);
      else batch.push(renewal);
    }
    if (batch.length === 0) return;
    // The sender of a renewal with an earlier deadline stops waiting by itself.
    const deadline = Math.max(...batch.map((each) => each.deadline)) as Millis;
    const { term } = leaders.now;
    try {
      const command = encodeCommand({ type: "renew", ids: batch.map(({ id }) => id) });
      const result = await writer.write(command, deadline, { isUrgent: true, term });
      const leases = must(result.ok ? (result.leases ?? null) : null, "a renewal was refused");
      for (const [at, { reply }] of batch.entries()) {
        const lease = leases[at] ?? null;
        reply.resolve(lease === null ? ENDED : { type: "lease", ...lease });
      }
    } catch (error) {
      for (const { reply } of batch) reply.reject(error);
    }
  }
}
