/** Reports where the space of the store goes: the largest prefixes, and the use of their quotas. */
import type { ReadBarrier } from "./leader/read-barrier.ts";
import { FIRST_KEY, type Key } from "../core/kv/mvcc/key.ts";
import type { IncrementalRead } from "../core/kv/mvcc/range.ts";
import { type Child, type ChildUsage, endOf, totalOf } from "../core/kv/mvcc/usage.ts";
import type { QuotaUse } from "../core/kv/prefix-growth.ts";
import { quotasOn } from "../core/kv/prefix-quotas.ts";
import { mayGrow } from "../core/kv/quota.ts";
import { FIXED_RULES } from "../core/kv/rules.ts";
import type { KvStore } from "../core/kv/store.ts";
import type { Scheduler } from "../lib/scheduler.ts";
import type { Call } from "../net/request/call.ts";
import { inSlices, nextSlice, waitForFirstSlice } from "../net/request/slices.ts";
import type { Permissions } from "./auth/permissions.ts";

export interface SpaceDeps {
  readonly store: KvStore;
  readonly readBarrier: Pick<ReadBarrier, "waitLinearizable">;
  readonly permissions: Permissions;
  readonly scheduler: Scheduler;
}

/** What is left of the cluster's quota, and how it is counted. */
export interface Room {
  /** Null while all puts are refused, because of a full disk or an alarm. */
  readonly freeBytes: number | null;
  readonly countsHistory: boolean;
  readonly keyBytes: number;
  readonly leaseBytes: number;
}

const LARGEST_COUNT = 3;
/** The limits of the search for the largest prefixes: its depth, and the children at each level. */
const LEVELS_MAX = 4;
const CHILDREN_MAX = 100;

export class Space {
  /** The last refusal by a prefix quota, until the node has logged it. */
  lastRefusal: string | null = null;
  readonly #deps: SpaceDeps;
  #fullestShare: number | null = null;
  #isMeasuring = false;

  constructor(deps: SpaceDeps) {
    this.#deps = deps;
  }

  /**
   * Lists the prefix quotas and their usage: all for an operator, or those on keys that the caller
   * may read. The fullest child is named only if the caller may read it.
   */
  async quotas(call: Call, on: Child | null = null): Promise<readonly QuotaUse[]> {
    const { store, readBarrier, permissions, scheduler } = this.#deps;
    await readBarrier.waitLinearizable(call);
    await waitForFirstSlice(scheduler, call);
    permissions.authorize(call, on === null ? "operator" : readRequirement(on));
    const wanted = on === null ? store.prefixQuotas : quotasOn(store.prefixQuotas, on);
    const uses = await inSlices(scheduler, call, store.measureQuotas(wanted));
    return uses.map((use) => {
      if (use.fullest === null) return use;
      const need = readRequirement(use.fullest);
      return permissions.refusalOf(call, need) === null ? use : { ...use, fullest: null };
    });
  }

  room(): Room {
    const { quota, usedBytes, alarms } = this.#deps.store;
    const { countsLikeEtcd, keepsHistory = false } = quota;
    return {
      freeBytes: mayGrow({ quota, alarms }) ? quota.bytes - usedBytes : null,
      countsHistory: keepsHistory,
      keyBytes: countsLikeEtcd ? FIXED_RULES.etcdVersionBytes : FIXED_RULES.versionBytes,
      leaseBytes: countsLikeEtcd ? FIXED_RULES.etcdLeaseBytes : FIXED_RULES.leaseBytes,
    };
  }

  /**
   * The used share of the fullest quota, or null if there are none. If measuring takes more than
   * one slice, it continues in the background, and the previous result is returned.
   */
  fullestQuotaShare(): number | null {
    const { store } = this.#deps;
    if (store.prefixQuotas.length === 0) return null;
    if (!this.#isMeasuring) {
      this.#inBackground(this.#measure()).catch(store.guard.reporter("measuring quotas"));
    }
    return this.#fullestShare;
  }

  *#measure(): IncrementalRead<void> {
    this.#isMeasuring = true;
    try {
      const uses = yield* this.#deps.store.measureQuotas();
      this.#fullestShare = Math.max(0, ...uses.map(({ share }) => share));
    } finally {
      this.#isMeasuring = false;
    }
  }

  /**
   * The three largest prefixes or keys. While there are fewer prefixes, the largest is split, which
   * turns `/registry/` into the kinds of Kubernetes objects.
   */
  async largest(): Promise<readonly ChildUsage[]> {
    let found = await this.#childrenOf(FIRST_KEY);
    for (let level = 1; level < LEVELS_MAX; level++) {
      const [first, ...others] = found;
      if (first === undefined || first.isKey || prefixesIn(found).length >= LARGEST_COUNT) break;
      const children = await this.#childrenOf(first.prefix);
      const inPrefixes = prefixesIn(children).reduce((sum, each) => sum + totalOf(each), 0);
      if (inPrefixes < totalOf(first) / 2) break;
      found = [...children, ...others].sort(bySize);
    }
    return found.slice(0, LARGEST_COUNT);
  }

  /** Includes the history only if it counts against the cluster's quota. */
  async #childrenOf(prefix: Key): Promise<readonly ChildUsage[]> {
    const { store } = this.#deps;
    const query = { prefix, depth: 1, limit: CHILDREN_MAX };
    const read = store.readUsage(query, store.quota.keepsHistory === true);
    return (await this.#inBackground(read)).children.toSorted(bySize);
  }

  async #inBackground<Result>(slices: IncrementalRead<Result>): Promise<Result> {
    for (;;) {
      const next = slices.next();
      if (next.done === true) return next.value;
      await nextSlice(this.#deps.scheduler, "measuring space");
    }
  }
}

function readRequirement(child: Child) {
  return { key: child.prefix, end: endOf(child), right: "read" } as const;
}

function prefixesIn(children: readonly ChildUsage[]): readonly ChildUsage[] {
  return children.filter(({ isKey }) => !isKey);
}

function bySize(a: ChildUsage, b: ChildUsage): number {
  return totalOf(b) - totalOf(a);
}
