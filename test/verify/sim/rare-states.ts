/** Detects the rare states that involve the logs and roles of several nodes. */
import type { Core } from "../../../src/core/raft/core.ts";
import type { NodeId } from "../../../src/core/raft/types.ts";
import { isQuorum, machineId } from "./configurations.ts";
import { coreOf, type SimNode } from "./sim-node.ts";
import type { RareStateCounter } from "./rare-state-counter.ts";

/** A node's state after its previous event. */
interface PreviousState {
  readonly generation: number;
  readonly role: string;
  readonly term: number;
  readonly lastIndex: number;
  readonly lastTerm: number;
  readonly committed: number;
  readonly hasLostLeader: boolean;
}

export class RareStates {
  private readonly nodes: readonly SimNode[];
  private readonly sometimes: RareStateCounter;
  private readonly before = new Map<NodeId, PreviousState>();
  private compactRevision = 0;
  private newestCommitted = 0;

  constructor(nodes: readonly SimNode[], sometimes: RareStateCounter) {
    this.nodes = nodes;
    this.sometimes = sometimes;
  }

  observe(node: SimNode): void {
    const core = coreOf(node);
    const before = this.before.get(node.id);
    if (before?.generation === node.generation) this.compare(core, before);
    const { role, term, log } = core;
    const { lastIndex, lastTerm, committed } = log;
    const { generation } = node;
    const hasLostLeader = core.leaderLoss !== null;
    const now = {
      generation,
      role: role.kind,
      term,
      lastIndex,
      lastTerm,
      committed,
      hasLostLeader,
    };
    this.before.set(node.id, now);
    this.observeStore(node);
  }

  private compare(core: Core, before: PreviousState): void {
    const { sometimes } = this;
    const { log, role } = core;
    const wasCandidate = before.role === "candidate";
    if (
      wasCandidate &&
      role.kind !== "leader" &&
      role.kind !== "candidate" &&
      core.leader === null
    ) {
      sometimes.saw("an election ended without a leader");
    }
    if (role.kind === "leader" && before.role !== "leader") this.elected(core);
    if (before.hasLostLeader) this.afterLoss(core, before);
    const isSame =
      log.base.index >= before.lastIndex || log.termAt(before.lastIndex) === before.lastTerm;
    if (!isSame) sometimes.saw("entries of a follower were replaced");
    if (log.committed > before.committed) this.committed(core, before.committed);
  }

  private afterLoss({ role, term, hasLiveLeader }: Core, before: PreviousState): void {
    const { sometimes } = this;
    if (role.kind === "leader")
      sometimes.saw("a node was elected early, because its connection to the leader had ended");
    if (hasLiveLeader && term === before.term)
      sometimes.saw("a leader outlasted the pre-vote of a follower whose connection had ended");
  }

  private elected(core: Core): void {
    const { sometimes } = this;
    const running = this.nodes.filter(({ isUp }) => isUp);
    const cores = running.map(coreOf);
    for (const other of cores) {
      if (other === core) continue;
      if (other.role.kind === "leader") sometimes.saw("two nodes led at once");
      if (other.log.lastIndex > core.log.lastIndex) {
        sometimes.saw("a leader was elected without having the longest log");
      }
    }
    const { log, term } = core;
    const known = Math.max(...cores.map((each) => each.log.committed));
    for (let index = known + 1; index <= log.lastIndex; index++) {
      const entryTerm = log.termAt(index);
      if (entryTerm === null || entryTerm === term) continue;
      const holding = running.filter((each) => coreOf(each).log.termAt(index) === entryTerm);
      const holders = new Set(holding.map(machineId));
      if (!isQuorum(core.configuration, (who) => holders.has(who))) return;
      sometimes.saw("an entry of an older term was on a majority, and not committed");
    }
  }

  private committed({ log, term }: Core, from: number): void {
    const first = Math.max(from, log.base.index, this.newestCommitted) + 1;
    this.newestCommitted = Math.max(this.newestCommitted, log.committed);
    for (let index = first; index <= log.committed; index++) {
      const entryTerm = log.termAt(index);
      if (entryTerm !== term) {
        this.sometimes.saw("an entry was committed by a leader of a later term");
      }
    }
  }

  private observeStore({ life }: SimNode): void {
    const compactRevision = life?.store.compactRevision ?? 0;
    if (compactRevision <= this.compactRevision) return;
    this.compactRevision = compactRevision;
    this.sometimes.saw("history was compacted");
  }
}
