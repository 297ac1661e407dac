/**
 * The cluster times that leaders have announced in heartbeats, which no disk records
 * (docs/DESIGN-NOTES.md#cluster-time-and-leases).
 *
 * A time continues only the log of its own term. Another leader's clock may be ahead of the one
 * that stamped those entries, and their leases would then end early.
 *
 * Heartbeats and votes carry these times, so that a new leader does not lose the time since its
 * last entry. While leases or tokens exist, the leader also logs the time once a minute.
 */
import type { RaftLog } from "./log.ts";
import type { ClusterTime, Term } from "./types.ts";

export class AnnouncedTimes {
  private readonly byTerm = new Map<Term, ClusterTime>();

  of(term: Term): ClusterTime | undefined {
    return this.byTerm.get(term);
  }

  /** The time from which a leader with this log continues. */
  after({ lastTerm, lastTime }: RaftLog): ClusterTime {
    return Math.max(lastTime, this.of(lastTerm) ?? 0) as ClusterTime;
  }

  /** Keeps only the times of `term` and of the log's last term. */
  note(term: Term, time: ClusterTime | undefined, { lastTerm }: RaftLog): void {
    if (time === undefined || time <= (this.of(term) ?? 0)) return;
    this.byTerm.set(term, time);
    for (const known of this.byTerm.keys()) {
      if (known !== term && known !== lastTerm) this.byTerm.delete(known);
    }
  }
}
