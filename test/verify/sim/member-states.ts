/** Detects the rare states of membership changes and leadership transfers. */
import type { Core } from "../../../src/core/raft/core.ts";
import { isJoint, isVoter, memberOf } from "../../../src/core/raft/membership.ts";
import type { Configuration, Index, NodeId, Term } from "../../../src/core/raft/types.ts";
import { type Configurations, machineId } from "./configurations.ts";
import { coreOf, type SimNode } from "./sim-node.ts";
import type { RareStateCounter } from "./rare-state-counter.ts";

/** A node's state after its previous event. */
interface PreviousState {
  readonly generation: number;
  readonly role: string;
  readonly term: Term;
  readonly configuration: Configuration;
  readonly index: Index;
  readonly transferTo: NodeId | null;
}

/** The last observed state of the latest leader. */
interface LeaderSnapshot {
  readonly node: SimNode;
  readonly generation: number;
  readonly term: Term;
  /** The index of the leader's joint configuration, or null if it was not joint. */
  readonly joint: Index | null;
}

export class MemberStates {
  private readonly configurations: Configurations;
  private readonly sometimes: RareStateCounter;
  private readonly before = new Map<NodeId, PreviousState>();
  private leading: LeaderSnapshot | null = null;
  /** Set when a new leader inherits a joint configuration from a crashed leader. */
  private inherited: { readonly term: Term; readonly joint: Index } | null = null;
  /** The target and term of the latest leadership transfer. */
  private handedOver: { readonly to: NodeId; readonly term: Term } | null = null;

  constructor(configurations: Configurations, sometimes: RareStateCounter) {
    this.configurations = configurations;
    this.sometimes = sometimes;
  }

  observe(node: SimNode): void {
    const core = coreOf(node);
    const { configurations, role, term } = core;
    const { generation } = node;
    const before = this.before.get(node.id);
    const transferTo = role.kind === "leader" ? (role.transfer?.target ?? null) : null;
    const { current: configuration, index } = configurations;
    const now = { generation, role: role.kind, term, configuration, index, transferTo };
    if (before?.generation === generation) this.compare(core, before, now);
    if (role.kind === "leader") this.observeLeader(node, core);
    this.before.set(node.id, now);
  }

  private compare(core: Core, before: PreviousState, now: PreviousState): void {
    const { sometimes } = this;
    if (now.index < before.index && isJoint(before.configuration)) {
      sometimes.saw("a joint configuration was rolled back");
    }
    if (before.role === "leader") this.compareLeader(core, before, now);
    if (now.index > before.index && now.role === "leader") {
      const joined = before.configuration.members.filter(({ isJoining }) => isJoining);
      if (joined.some(({ id }) => now.configuration.voters.includes(id))) {
        sometimes.saw("a joining node was promoted");
      }
      this.checkAllVotersReplaced(now.configuration);
    }
  }

  private compareLeader(core: Core, before: PreviousState, now: PreviousState): void {
    const { sometimes } = this;
    if (now.role === "leader") {
      if (before.transferTo !== null && now.transferTo === null) {
        sometimes.saw("a transfer was aborted");
      }
      return;
    }
    if (before.transferTo !== null) this.handedOver = { to: before.transferTo, term: before.term };
    const isDone = core.log.committed >= now.index && now.term === before.term;
    if (isDone && !isVoter(now.configuration, core.id)) sometimes.saw("a leader removed itself");
  }

  private observeLeader(node: SimNode, core: Core): void {
    const { term, configuration, configurations, log } = core;
    const { sometimes, leading } = this;
    if (leading !== null && term < leading.term) return;
    const joint = isJoint(configuration) ? configurations.index : null;
    if (leading === null || term > leading.term) {
      const { handedOver } = this;
      if (handedOver?.to === core.id && term === handedOver.term + 1) {
        sometimes.saw("a transfer succeeded");
      }
      const hasDied = leading !== null && leading.generation !== leading.node.generation;
      const isInherited = hasDied && joint !== null && leading.joint === joint;
      this.inherited = isInherited ? { term, joint } : null;
    }
    this.leading = { node, generation: node.generation, term, joint };
    const { inherited } = this;
    if (inherited?.term !== term || joint !== null || log.committed < configurations.index) return;
    this.inherited = null;
    sometimes.saw("a leader died in a joint configuration, and another one left it");
  }

  private checkAllVotersReplaced(configuration: Configuration): void {
    const { founding } = this.configurations;
    const isFounder = (id: NodeId) => {
      const member = memberOf(configuration, id);
      return member !== undefined && founding.voters.includes(id) && machineId(member) === id;
    };
    if (isJoint(configuration) || configuration.voters.some(isFounder)) return;
    this.sometimes.saw("all voters were replaced");
  }
}
