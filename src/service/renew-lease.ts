/** A client's renewal of a lease, from its permission check to its result. */
import { leaseKeyRequirements } from "../core/kv/auth/authorize.ts";
import type { Lease } from "../core/kv/leases.ts";
import type { LeaseId } from "../core/kv/mvcc/version.ts";
import type { KvStore } from "../core/kv/store.ts";
import type { Call } from "../net/request/call.ts";
import type { Permissions } from "./auth/permissions.ts";
import type { ReadBarrier } from "./cluster/read-barrier.ts";
import type { RenewalRelay } from "./renewal-relay.ts";
import type { Traffic } from "./cluster/traffic.ts";
import type { Renewals } from "./leases.ts";

export interface RenewLeaseDeps {
  readonly store: KvStore;
  readonly readBarrier: Pick<ReadBarrier, "waitLinearizable">;
  readonly permissions: Pick<Permissions, "authorize">;
  readonly traffic: Pick<Traffic, "onWrite">;
  readonly renewals: Pick<Renewals, "renew">;
  readonly relay: Pick<RenewalRelay, "renew">;
}

/** Resolves to null if the lease does not exist. */
export async function renewLease(
  { store, readBarrier, permissions, traffic, renewals, relay }: RenewLeaseDeps,
  id: LeaseId,
  call: Call,
): Promise<Lease | null> {
  const renewed = await relay.renew({
    target: { type: "lease", id: String(id) },
    call,
    // Renewals from many clients share one command, which is not authorized at apply time.
    caughtUp: readBarrier.waitLinearizable(call),
    async renewHere() {
      permissions.authorize(call, "user", ...leaseKeyRequirements(store, id));
      traffic.onWrite(call, { type: "renew", ids: [id] });
      const lease = await renewals.renew(id, call.deadline);
      return lease && { type: "lease", ...lease };
    },
  });
  if (renewed === null) return null;
  const { ttlMs, deadline, isTtlLease } = renewed;
  return { id, ttlMs, deadline, isTtlLease };
}
