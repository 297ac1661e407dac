/**
 * Rare states that a simulation must reach. Each exercises a rule that ordinary runs leave
 * untested, so a long run that misses one fails.
 */
const LIVENESS = [
  "lasting faults began during a membership change",
  "lasting faults began beside a learner",
  "an election needed a recovered node",
] as const;

/** The rare states of the modes that have seeds of their own, by the prefix of those seeds. */
const RARE_IN_MODE = {
  "liveness-": LIVENESS,
  "links-": [
    "a slow member led again, and gave way again",
    "a leader handed over among equally slow links",
    "a handover was tried beside cut links",
    "a leader handed over while all links changed together",
    "small writes timed out behind a single write",
  ],
  "load-": [
    "a burst deposed the only leader with a fast link",
    "a burst caused a handover among equal links",
    "leases were kept while writes failed",
  ],
  "causes-": [
    "a slow leader was replaced beside a second cause",
    "locks were kept while a burst timed out on a slowed link",
  ],
} as const;

/** The rare states of a run that mixes all modes. */
const RARE = [
  "an election ended without a leader",
  "two nodes led at once",
  "a leader was elected without having the longest log",
  "entries of a follower were replaced",
  "an entry of an older term was on a majority, and not committed",
  "an entry that a majority had on disk was replaced",
  "an entry was committed by a leader of a later term",
  "a leader without a quorum stepped down",
  "a node was elected early, because its connection to the leader had ended",
  "a leader outlasted the pre-vote of a follower whose connection had ended",
  "a paused leader woke up deposed",
  "a snapshot was installed",
  "a node started from a snapshot",
  "a node served without a leader after a clean shutdown",
  "a torn append was truncated at startup",
  "a disk write failed on a leader with entries in flight",
  "a disk write completed after the leader had stepped down",
  "a hung disk deposed its leader",
  "a leader was replaced while all disks were slow",
  "a leader was replaced while some disks were slow",
  "a leader was replaced while all processes were slow",
  ...LIVENESS,
  "a write waited for disk space",
  "all nodes were without power at once",
  "a wiped node completed recovery",
  "a damaged node completed recovery",
  "a rolled-back node completed recovery",
  "a message arrived a minute late",
  "a link was full",
  "a read spanned a leader change",
  "a write spanned a leader change",
  "a write was reported as not applied",
  "a write had an unknown outcome",
  "a condition failed",
  "a write was refused for lack of space",
  "a write was refused as busy",
  "space became available again",
  "history was compacted",
  "a list was read at a past revision",
  "a list at a compacted revision was refused",
  "a retry got a cached response",
  "a lease ended",
  "a watch caught up from history",
  "a watch could not resume",
  "a leader died in a joint configuration, and another one left it",
  "a joint configuration was rolled back",
  "a snapshot carried a joint configuration",
  "a leader removed itself",
  "a joining node was promoted",
  "a joining node got a snapshot",
  "a removed node asked for votes",
  "a change was refused as unsafe",
  "a change was refused as behind",
  "a change was refused as in progress",
  "a change was refused as not ready",
  "a transfer succeeded",
  "a transfer was aborted",
  "a follower asked a deposed leader for a read index",
  "a read was served under the leader lease",
  "a transfer ended the leader lease",
  "a name was reused by another machine",
  "a change that began during a partition was committed during one",
  "a change that began during a partition was lost",
  "all voters were replaced",
] as const;

type Mode = keyof typeof RARE_IN_MODE;
export type RareState = (typeof RARE)[number] | (typeof RARE_IN_MODE)[Mode][number];

export function isMode(base: string): base is Mode {
  return base in RARE_IN_MODE;
}

/** The states that a campaign must reach, by the prefix of its seeds. */
export function rareStatesOf(base: string): readonly RareState[] {
  return isMode(base) ? RARE_IN_MODE[base] : RARE;
}

/** Counts how often each rare state was reached. */
export class RareStateCounter<State extends string = RareState> {
  readonly counts = new Map<State, number>();
  readonly #expected: readonly string[];

  /** By default, it expects the states of the cluster's simulation. */
  constructor(expected?: readonly State[]) {
    this.#expected = expected ?? RARE;
  }

  saw(what: State): void {
    this.counts.set(what, (this.counts.get(what) ?? 0) + 1);
  }

  /** Adds the counts of another run. */
  add(counts: Iterable<readonly [State, number]>): void {
    for (const [what, count] of counts) {
      this.counts.set(what, (this.counts.get(what) ?? 0) + count);
    }
  }

  get missing(): readonly string[] {
    return this.#expected.filter((what) => !this.counts.has(what as State));
  }
}
