/**
 * Renewals between this release and 0.12.0, during a rolling upgrade. If either node runs 0.12.0,
 * the follower renews by itself, and also asks the leader if that takes long. Either copy may be
 * late, so the leader's copy must not change a lock's TTL.
 */
import type { NodeId, Term } from "../../core/raft/types.ts";
import type { Clock, Millis } from "../../lib/clock.ts";
import type { Timeouts } from "../../lib/timeouts.ts";
import { PeerCallError } from "../../net/peer/sending/peer-link.ts";
import type {
  RelayedRenewal,
  Renewal,
  RenewalReply,
  Renewed,
} from "../../net/peer/wire/renewal-schemas.ts";
import type { LocalRenewals } from "./local-renewals.ts";

interface Attempt {
  readonly leader: NodeId;
  /** The result of this node's own copy. */
  readonly written: Promise<RenewalReply>;
  /** Sends a copy to the leader. Returns a function that withdraws it. */
  readonly relay: (done: (reply: RenewalReply | PeerCallError) => void) => () => unknown;
}

/** Resolves to this node's own result, unless the leader reports success first. */
export async function relayIfSlow(
  { clock, timeouts }: { readonly clock: Clock; readonly timeouts: Pick<Timeouts, "peerMs"> },
  { leader, written, relay }: Attempt,
): Promise<RenewalReply | PeerCallError> {
  const relayed = Promise.withResolvers<RenewalReply>();
  let isRelayed = false;
  let cancel: () => unknown = clock.after(timeouts.peerMs / 2, () => {
    isRelayed = true;
    cancel = relay((reply) => {
      if (!(reply instanceof PeerCallError) && isRenewed(reply)) relayed.resolve(reply);
    });
  });
  const reply = await Promise.race([written, relayed.promise]).finally(() => cancel());
  if (!isRelayed) return reply;
  if (reply.type === "again") return withoutResult(leader);
  if (reply.type !== "failed" || !reply.retryable) return reply;
  const message = `the leader may have applied the renewal: ${reply.message}`;
  return { ...reply, code: "COMMIT_TIMEOUT", message };
}

/** A leader of 0.12.0 reports only success, so it may have applied any other renewal too. */
export function withoutResult(leader: NodeId): PeerCallError {
  return new PeerCallError(leader, "the renewal has no result", { sent: true });
}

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
  return isRenewed(reply) ? reply : null;
}

function isRenewed(reply: RenewalReply): reply is Renewed {
  return reply.type === "lease" || reply.type === "lock";
}
