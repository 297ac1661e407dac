/** Sends renewals to a leader on another node, in batches. */
import type { NodeId } from "../../core/raft/types.ts";
import type { Millis } from "../../lib/clock.ts";
import type { Timeouts } from "../../lib/timeouts.ts";
import { asCallError, PeerCallError } from "../../net/peer/sending/peer-link.ts";
import type { PeerCalls } from "../../net/peer/wire/peer-calls.ts";
import type { Renewal, RenewalReply } from "../../net/peer/wire/renewal-schemas.ts";
import { LeaderCalls, type LeaderCallsDeps } from "../leader/leader-calls.ts";
import { AGAIN } from "./local-renewals.ts";

export interface RemoteRenewalsDeps extends Omit<LeaderCallsDeps, "calls"> {
  readonly calls: Pick<PeerCalls, "renew">;
  readonly timeouts: Pick<Timeouts, "silenceMs">;
}

/** After a PeerCallError with `sent`, the leader may have applied the renewal. */
export type RemoteReply = RenewalReply | PeerCallError;

interface Pending {
  readonly renewal: Renewal;
  readonly deadline: Millis;
}

/** A call carries this many renewals at most, so that the longest names fit into its reply. */
const LOCKS_PER_CALL = 128;
const LEASES_PER_CALL = 1_024;
/** A call lasts until its renewals are committed, so many are open on a slow link. */
const CALLS_MAX = 256;

export class RemoteRenewals {
  readonly #deps: RemoteRenewalsDeps;
  readonly #calls: LeaderCalls<Pending, RemoteReply>;

  constructor(deps: RemoteRenewalsDeps) {
    this.#deps = deps;
    this.#calls = new LeaderCalls<Pending, RemoteReply>(deps, {
      callsMax: CALLS_MAX,
      immediateCalls: 1,
      sizeMax: LEASES_PER_CALL,
      sizeOf: ({ renewal }) =>
        renewal.target.type === "lock" ? LEASES_PER_CALL / LOCKS_PER_CALL : 1,
      notLeader: AGAIN,
      call: async (leader, batch) => {
        const reply = await this.#call(leader, batch).catch(asCallError);
        return reply instanceof PeerCallError ? batch.map(() => reply) : reply;
      },
    });
  }

  renew(renewal: Renewal, deadline: Millis): Promise<RemoteReply> {
    return new Promise((resolve) => this.#calls.submit({ renewal, deadline }, resolve));
  }

  #call(leader: NodeId, batch: readonly Pending[]): Promise<readonly RenewalReply[]> {
    const { calls, clock, timeouts } = this.#deps;
    const now = clock.now();
    const requests = batch.map(({ renewal, deadline }) => {
      return { ...renewal, timeoutMs: Math.max(0, Math.floor(deadline - now)) };
    });
    const longestMs = Math.max(...requests.map(({ timeoutMs }) => timeoutMs));
    return calls.renew(leader, requests, longestMs + timeouts.silenceMs);
  }
}
