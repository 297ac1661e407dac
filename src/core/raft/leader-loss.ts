/**
 * The state of a follower whose connection to the leader has ended, and which could not open a new
 * one. The leader has probably crashed, so the follower does not wait for the election timeout.
 *
 * - The follower asks for pre-votes at once, and grants them to others. So an early election needs
 *   a majority that has lost the leader. The node stays a follower until it has that majority, so
 *   its clients see no change if the leader runs.
 * - It repeats its requests, because the other voters notice the loss at different times.
 * - The state ends with any message from that leader, with another node's election, and with the
 *   ordinary deadline, which the early requests do not move.
 * - It also ends if too many other voters are unreachable. The fault is then in the network, and an
 *   election would only race the leader's heartbeats when the network returns.
 *
 * The leader may still be running. That is safe, because only leases rely on a refused vote. A node
 * that promises a lease never has this state. A restarted node may have promised one, so it neither
 * asks nor votes before `mayVoteAt`.
 */
import type { Millis } from "../../lib/clock.ts";
import type { Random } from "../../lib/random.ts";
import type { NodeId } from "./types.ts";

const RETRY_MIN_MS = 5;
/**
 * A retry also waits for this share of the time since the loss. So the delay adapts to slow links
 * and disks, and a follower that has lost the leader alone sends few requests.
 */
const RETRY_SHARE = 1 / 8;

export class LeaderLoss {
  readonly leader: NodeId;
  /** The voters to which a connection has failed since the loss. */
  readonly unreachable = new Set<NodeId>();
  /** The latest responses to the pre-vote. Null if no pre-vote is in progress. */
  preVotes: Map<NodeId, boolean> | null = null;
  /** When the node next asks for pre-votes or votes. */
  askAt: number;
  private readonly since: Millis;

  constructor(leader: NodeId, now: Millis) {
    this.leader = leader;
    this.since = now;
    this.askAt = now;
  }

  mayRespond(id: NodeId): boolean {
    return id !== this.leader && !this.unreachable.has(id);
  }

  postpone(time: number): void {
    this.askAt = Math.max(this.askAt, time);
  }

  /** The delay is random, so that the candidates of a split vote seldom ask together again. */
  scheduleRetry(now: Millis, random: Random): void {
    const delayMs = RETRY_MIN_MS + Math.floor(RETRY_SHARE * (now - this.since));
    this.postpone(now + delayMs + random.below(delayMs));
  }
}
