/**
 * Renewals between this release and 0.12.0, during a rolling upgrade. A follower of 0.12.0 renews
 * by itself, and also asks the leader if that takes long. Either copy may be late, so the leader's
 * copy must not change a lock's TTL.
 */
import type { Term } from "../../core/raft/types.ts";
import type { Millis } from "../../lib/clock.ts";
import type { RelayedRenewal, Renewal, Renewed } from "../../net/peer/wire/renewal-schemas.ts";
import type { LocalRenewals } from "./local-renewals.ts";

export function toRelayedRenewal({ author, client, target }: Renewal): RelayedRenewal {
  return { author: author === "node" ? null : author, client, target };
}

/** Resolves to null for any result but success. */
export async function acceptRelayedRenewal(
  local: LocalRenewals,
  { author, client, target }: RelayedRenewal,
  { term, deadline }: { readonly term: Term; readonly deadline: Millis },
): Promise<Renewed | null> {
  const renewal = { term, author, client, idempotencyKey: null, target, changesTtlAt: null };
  const reply = await local.renew(renewal, deadline);
  return reply.type === "lease" || reply.type === "lock" ? reply : null;
}
