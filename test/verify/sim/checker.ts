/**
 * Checks the cluster-wide invariants of docs/TESTING.md after every event. Each check covers only
 * what has changed since the node's previous check.
 */
import { assert } from "../../../src/lib/assert.ts";
import { salvage } from "../../../src/core/storage/salvage.ts";
import { crc32c } from "../../../src/lib/crc32c.ts";
import type { Core } from "../../../src/core/raft/core.ts";
import type { Entry } from "../../../src/core/raft/entry.ts";
import { configurationOf, decodeConfiguration } from "../../../src/core/raft/membership.ts";
import type {
  Configuration,
  Index,
  NodeId,
  SnapshotMeta,
  Term,
} from "../../../src/core/raft/types.ts";
import { Configurations, isQuorum, machineId } from "./configurations.ts";
import { NodeInvariants } from "./node-invariants.ts";
import { coreOf, type SimNode } from "./sim-node.ts";

/** The last observed state of one machine, kept across restarts. */
interface ObservedState {
  generation: number;
  committed: number;
  lastIndex: number;
  lastTerm: number;
  durableIndex: number;
  wasLeader: boolean;
  snapshot: SnapshotMeta | null;
  /** The term of the entry that was durable at each index. */
  readonly durable: Map<number, Term>;
}

/** A committed entry, and the term in which its commit was first observed. */
interface Committed {
  readonly term: Term;
  readonly crc: number;
  readonly seenIn: Term;
}

export class Checker {
  /** The highest index that any node knows to be committed. */
  committed = 0;
  leaders = 0;
  /** The index of the snapshot that the founders start with. No node ever has its entries. */
  initialIndex = 0;
  readonly configurations: Configurations;
  private readonly watch = new NodeInvariants();
  /** The latest process of each node that has started. */
  private readonly processes = new Map<NodeId, SimNode>();
  private readonly leaderOf = new Map<number, string>();
  private readonly committedEntries = new Map<number, Committed>();
  private readonly entries = new Map<string, { prevTerm: number | null; crc: number }>();
  private readonly digests = new Map<number, string>();
  /** Keyed by machine id. */
  private readonly seen = new Map<string, ObservedState>();

  /** Uncommitted entries that were durable on a quorum until one of its nodes truncated them. */
  private readonly undecided = new Map<number, Term>();
  private readonly onFigure8: () => void;

  /**
   * `founders` is the number of initial voters, named `n1`, `n2` and so on. `onFigure8` is called
   * when an entry that was durable on a quorum is replaced, as in figure 8 of the Raft paper.
   */
  constructor(founders: number, onFigure8: () => void = () => {}) {
    const voters = Array.from({ length: founders }, (_, i) => `n${i + 1}` as NodeId);
    this.configurations = new Configurations(configurationOf({ voters }));
    this.onFigure8 = onFigure8;
  }

  check(node: SimNode): void {
    this.watch.check(node);
    this.processes.set(node.id, node);
    const core = coreOf(node);
    const seen = this.observedStateOf(node);
    const counted = commitConfiguration(core, seen);
    this.checkCommitMonotonic(node, core, seen);
    this.checkElection(node, core, seen);
    this.checkLog(node, core, seen);
    // After data loss, keep counting the entries that the node acknowledged until it has recovered.
    const isCertain = core.recovering === null && (!node.hasLost || core.recoveredIndex !== null);
    if (isCertain) this.checkDurable(core, seen);
    this.checkCommitted(node, seen, counted);
    this.checkSnapshot(core, seen);
    this.checkState(node);
    checkMemory(core);
  }

  /**
   * Invariant I2: the commit index never decreases within one process. Term and vote are checked
   * separately.
   */
  private checkCommitMonotonic(node: SimNode, core: Core, seen: ObservedState): void {
    assert(core.log.committed >= seen.committed, () => `${node.id}: the commit index decreased`);
  }

  /**
   * Invariants I1, I4: each term has at most one leader, which has all entries committed in earlier
   * terms.
   */
  private checkElection(node: SimNode, core: Core, seen: ObservedState): void {
    const leads = core.role.kind === "leader";
    if (leads && !seen.wasLeader) {
      this.leaders += 1;
      const name = `${node.id}/${node.generation}`;
      const known = this.leaderOf.get(core.term) ?? name;
      assert(known === name, () => `term ${core.term} is led by ${known} and ${name}`);
      this.leaderOf.set(core.term, name);
      this.checkVoters(node, core);
      for (let index = core.log.base.index; index <= this.committed; index++) {
        const entry = this.committedEntries.get(index);
        if (entry === undefined || entry.seenIn >= core.term) continue;
        const has = core.log.termAt(index) === entry.term;
        assert(has, () => `${name} leads term ${core.term} without committed entry ${index}`);
      }
    }
    seen.wasLeader = leads;
  }

  /** §5.4.1: no node votes for a candidate whose log is less up to date than its own. */
  private checkVoters(node: SimNode, { log, term }: Core): void {
    // Skip the entries that the leader has appended since its election.
    let last = log.lastIndex as number;
    while (last > log.base.index && log.termAt(last) === term) last -= 1;
    const lastTerm = log.termAt(last) ?? 0;
    for (const { id, life } of this.processes.values()) {
      const voter = life?.raft.core;
      if (voter === undefined || id === node.id) continue;
      if (voter.recovering !== null || voter.term !== term || voter.vote !== node.id) continue;
      const { lastTerm: theirs, lastIndex } = voter.log;
      const isUpToDate = lastTerm > theirs || (lastTerm === theirs && last >= lastIndex);
      assert(isUpToDate, () => `${id} voted for ${node.id}, whose log is less up to date`);
    }
  }

  /**
   * Invariant I3: entries with the same index and term are identical, and so are all earlier
   * entries.
   */
  private checkLog(node: SimNode, core: Core, seen: ObservedState): void {
    const { log } = core;
    if (log.lastIndex === seen.lastIndex && log.lastTerm === seen.lastTerm) return;
    const intact = log.termAt(seen.lastIndex) === seen.lastTerm;
    const from = Math.max(intact ? seen.lastIndex : log.committed, log.base.index) + 1;
    for (let index = from; index <= log.lastIndex; index++) {
      const entry = log.entryAt(index as Index);
      const name = `${index}@${entry.term}`;
      const mine = { prevTerm: log.termAt(index - 1), crc: crc32c(entry.bytes) };
      const known = this.entries.get(name);
      if (known === undefined && entry.kind === "config") this.checkChange(core, entry);
      const same = (known ?? mine).crc === mine.crc && (known ?? mine).prevTerm === mine.prevTerm;
      assert(same, () => `${node.id}: entry ${name} differs between nodes`);
      this.entries.set(name, mine);
    }
    seen.lastIndex = log.lastIndex;
    seen.lastTerm = log.lastTerm;
  }

  /** Invariant I10: a configuration is appended only after the previous one is committed. */
  private checkChange({ log }: Core, { index, data }: Entry): void {
    for (let at = Math.max(this.committed, log.committed) + 1; at < index; at++) {
      const isOpen = log.entryAt(at as Index).kind === "config";
      assert(!isOpen, () => `configurations ${at} and ${index} are both uncommitted`);
    }
    this.configurations.appended({ index, configuration: decodeConfiguration(data) });
  }

  private checkDurable({ log, configuration }: Core, seen: ObservedState): void {
    // Truncated entries no longer count as durable, even if no entry has replaced them.
    while (seen.durableIndex > log.durable) {
      this.replaced(seen, seen.durableIndex--, configuration);
      if (seen.durableIndex < this.initialIndex) seen.durableIndex = log.durable;
    }
    while (seen.durableIndex < log.durable) {
      seen.durableIndex = Math.max(seen.durableIndex + 1, this.initialIndex);
      const term = log.termAt(seen.durableIndex);
      // The entry was compacted before this check, so any term recorded earlier is outdated.
      if (term === null) seen.durable.delete(seen.durableIndex);
      else seen.durable.set(seen.durableIndex, term);
    }
  }

  private replaced({ durable }: ObservedState, index: number, config: Configuration): void {
    const term = durable.get(index);
    if (
      term !== undefined &&
      index > this.committed &&
      this.isDurableOnQuorum(index, term, config)
    ) {
      this.undecided.set(index, term);
    }
    durable.delete(index);
  }

  /**
   * Invariants I5, I6: a committed entry never changes, and is durable on a quorum when it commits.
   */
  private checkCommitted(node: SimNode, seen: ObservedState, counted: Configuration): void {
    const core = coreOf(node);
    const { log } = core;
    if (core.role.kind === "leader" && log.committed > seen.committed) {
      // §5.4.2, figure 8: a leader must not commit an entry of an older term by counting replicas.
      const isOwn = log.termAt(log.committed) === core.term;
      assert(isOwn, () => `${node.id} commits older-term entry ${log.committed} by counting`);
    }
    for (
      let index = Math.max(seen.committed, log.base.index) + 1;
      index <= log.committed;
      index++
    ) {
      const entry = log.entryAt(index as Index);
      const mine = { term: entry.term, crc: crc32c(entry.bytes), seenIn: core.term };
      const known = this.committedEntries.get(index);
      if (known === undefined) this.firstCommit(entry, counted);
      assert(
        (known ?? mine).crc === mine.crc,
        () => `${node.id}: a different entry was committed at ${index}`,
      );
      if (known === undefined) this.committedEntries.set(index, mine);
    }
    this.committed = Math.max(this.committed, log.committed);
    seen.committed = log.committed;
  }

  private firstCommit({ index, term, kind, data }: Entry, counted: Configuration): void {
    const isDurableOnQuorum =
      this.isDurableOnQuorum(index, term, counted) ||
      isQuorum(counted, (who) => this.survivesPowerCut(who, index, term));
    assert(isDurableOnQuorum, () => `${index}@${term} is committed, but not durable on a quorum`);
    if (kind === "config") {
      this.configurations.committed({ index, configuration: decodeConfiguration(data) });
    }
    const other = this.undecided.get(index);
    if (other !== undefined && other !== term) this.onFigure8();
  }

  /** The term of the entry committed at `index`, or null if no commit has been observed. */
  committedTermAt(index: Index): Term | null {
    return this.committedEntries.get(index)?.term ?? null;
  }

  /** Whether the entry is durable on a quorum. */
  private isDurableOnQuorum(index: number, term: Term, config: Configuration): boolean {
    return isQuorum(config, (who) => this.seen.get(who)?.durable.get(index) === term);
  }

  /** A node records a completed write only in its next turn, which a pause or crash can prevent. */
  private survivesPowerCut(who: string, index: number, term: Term): boolean {
    if (this.seen.get(who)?.durable.get(index) === term) return true;
    const node = [...this.processes.values()].find((each) => machineId(each) === who);
    const written = node?.hasLost ? node.lostDisk : node?.disk;
    if (!written) return false;
    return [() => 0, (bound: number) => bound - 1].every((below) => {
      const disk = written.fork(() => {});
      disk.powerCut({ below });
      const { saved } = salvage(disk, { suffix: "", isFinal: () => false });
      return [...saved.entries].some((entry) => entry.index === index && entry.term === term);
    });
  }

  private checkSnapshot({ snapshot }: Core, seen: ObservedState): void {
    if (snapshot === null || snapshot === seen.snapshot) return;
    seen.snapshot = snapshot;
    this.configurations.checkSnapshot(snapshot);
  }

  /** Invariant I9: all nodes have the same state at the same applied index. */
  private checkState(node: SimNode): void {
    const { applied } = coreOf(node).log;
    const digest = String(node.life?.store.digest);
    const known = this.digests.get(applied) ?? digest;
    assert(known === digest, () => `${node.id}: the state differs at index ${applied}`);
    this.digests.set(applied, digest);
  }

  private observedStateOf(node: SimNode): ObservedState {
    const who = machineId(node);
    let seen = this.seen.get(who);
    if (seen === undefined) {
      seen = {
        generation: node.generation,
        committed: 0,
        lastIndex: 0,
        lastTerm: 0,
        durableIndex: 0,
        wasLeader: false,
        snapshot: null,
        durable: new Map(),
      };
      this.seen.set(who, seen);
    }
    if (seen.generation !== node.generation) {
      // Only durable state survives a restart. The commit index restarts from the snapshot.
      if (!node.hasLost) checkRecovered(node, seen);
      const { log } = coreOf(node);
      const { committed, lastIndex, lastTerm } = log;
      const generation = node.generation;
      Object.assign(seen, { generation, committed, lastIndex, lastTerm, wasLeader: false });
      seen.durableIndex = log.base.index;
    }
    return seen;
  }
}

/**
 * The configuration that the leader used to advance the commit index in its last turn. That commit
 * may have let the leader append a newer configuration in the same turn.
 */
function commitConfiguration(
  { configurations, log }: Core,
  { lastIndex }: ObservedState,
): Configuration {
  return configurations.index > lastIndex
    ? configurations.at(log.committed).configuration
    : configurations.current;
}

/** Invariant I12: the in-memory log is bounded. */
function checkMemory({ log, options }: Core): void {
  const slack = 1_000_000;
  assert(log.bytes <= options.logBytesMax + slack, "the log in memory is too large");
}

/** Invariant I11: durable entries survive a restart, unless the disk was lost. */
function checkRecovered(node: SimNode, { durable, durableIndex }: ObservedState): void {
  const { log } = coreOf(node);
  assert(log.lastIndex >= durableIndex, () => `${node.id}: durable entries were lost`);
  for (let index = log.base.index + 1; index <= durableIndex; index++) {
    const term = durable.get(index) ?? log.termAt(index);
    assert(log.termAt(index) === term, () => `${node.id}: durable entry ${index} has changed`);
  }
}
