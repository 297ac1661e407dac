/**
 * Explores every behavior of a three-node cluster, breadth first, within bounds.
 *
 * A sent message may be delivered at any time, any number of times, or never. The network is
 * therefore a growing set, and loss, duplication and reordering need no steps of their own. A
 * message is removed only once it can have no further effect.
 */
import { cpuTimeMs } from "../../../src/server/process/event-loop-monitor.ts";
import { assert } from "../../../src/lib/assert.ts";
import type { Entry } from "../../../src/core/raft/entry.ts";
import type { Message } from "../../../src/core/raft/message.ts";
import type { NodeId } from "../../../src/core/raft/types.ts";
import {
  type Disk,
  type Event,
  eventOf,
  keyOf,
  NodeModel,
  type NodeModelOptions,
  NODES,
  type NodeState,
} from "./node-model.ts";
import { Interner, StateTable } from "./state-table.ts";
import { type Permutation, PERMUTATIONS, Symmetry } from "./symmetry.ts";
import { describeEntry } from "./values.ts";
import { emptyWitness, observe, type Witness } from "./witness.ts";

export interface Bounds {
  /** No election starts beyond this term. */
  readonly terms: number;
  /** The total number of elections. */
  readonly elections: number;
  /** The total number of proposals. */
  readonly proposals: number;
  /** The number of commands in each proposal. */
  readonly commandsAtOnce: number;
  readonly crashes: number;
  /** The total number of heartbeat rounds, including their retransmissions. */
  readonly heartbeats: number;
  /** How often a leader may step down because it has lost contact with a quorum. */
  readonly stepDowns: number;
}

export interface ExplorerOptions extends Omit<NodeModelOptions, "heartbeats"> {
  readonly bounds: Bounds;
  /** The initial contents of the disks. */
  readonly disks: readonly Disk[];
  /** Whether an election may also start because the connection to a leader has ended. */
  readonly endsConnections: boolean;
}

/** The result and statistics of an exploration. */
export interface Exploration {
  readonly states: number;
  readonly steps: number;
  /** The greatest distance from the initial state, in steps. */
  readonly depth: number;
  readonly nodeStates: number;
  readonly messages: number;
  /** The maximum number of committed entries, and of terms with a leader, in any state. */
  readonly committed: number;
  readonly leaders: number;
  /** Whether every state within the bounds was visited. */
  readonly complete: boolean;
  /** The shortest trace to a violation, which the last line describes; null if there is none. */
  readonly violation: readonly string[] | null;
}

const BUDGET = ["elections", "proposals", "crashes", "heartbeats", "stepDowns"] as const;
type Budget = Record<(typeof BUDGET)[number], number>;
const COUNT_MAX = 16;
const [NET, WITNESS, LEFT] = [3, 4, 5];
/** The number of states between checks of the time limit. */
const TIME_CHECK_STATES = 1_024;

export class Explorer {
  private readonly bounds: Bounds;
  private readonly endsConnections: boolean;
  private readonly model: NodeModel;
  private readonly table = new StateTable(6);
  /** How each state was reached: its parent, the transition, and the permutation of node names. */
  private readonly parents: number[] = [];
  private readonly transitions: number[] = [];
  private readonly permutations: number[] = [];
  private readonly nets = new Interner<readonly number[]>();
  private readonly witnesses = new Interner<Witness>();
  private readonly symmetry: Symmetry;
  private steps = 0;
  private violation: readonly string[] | null = null;

  constructor(options: ExplorerOptions) {
    this.bounds = options.bounds;
    this.endsConnections = options.endsConnections;
    this.model = new NodeModel({ ...options, heartbeats: options.bounds.heartbeats > 0 });
    const nodes = NODES.map((id, i) => this.model.start(id, options.disks[i] as Disk));
    const left = BUDGET.reduce((sum, name) => sum * COUNT_MAX + options.bounds[name], 0);
    const net = this.nets.intern("", []);
    const witness = this.witnesses.intern(JSON.stringify(emptyWitness), emptyWitness);
    this.symmetry = new Symmetry(this.model, this.nets, this.witnesses);
    this.table.add([...nodes.map(({ id }) => id), net, witness, left]);
    this.parents.push(-1);
    this.transitions.push(-1);
    this.permutations.push(0);
  }

  /** Explores until done, or until the limit on CPU seconds or on states is reached. */
  run({ seconds = Infinity, states = Infinity }: Limits): Exploration {
    const endsAt = cpuTimeMs() + seconds * 1_000;
    let at = 0;
    let depth = 0;
    let levelEnd = 1;
    for (; at < this.table.size && this.violation === null; at++) {
      if (at === levelEnd) {
        depth += 1;
        levelEnd = this.table.size;
      }
      if (at % TIME_CHECK_STATES === 0 && cpuTimeMs() > endsAt) break;
      if (this.table.size > states) break;
      this.expand(at);
    }
    return {
      states: this.table.size,
      steps: this.steps,
      depth,
      nodeStates: this.model.states.length,
      messages: this.model.messages.length,
      committed: Math.max(...this.witnesses.values.map(({ committed }) => committed.length)),
      leaders: Math.max(...this.witnesses.values.map(({ leaders }) => countLeaders(leaders))),
      complete: at === this.table.size && this.violation === null,
      violation: this.violation,
    };
  }

  /** Takes every step that is possible in a state. */
  private expand(at: number): void {
    const nodes = [0, 1, 2].map((i) => this.nodeAt(at, i));
    const net = this.nets.values[this.table.at(at, NET)] as readonly number[];
    const left = budgetOf(this.table.at(at, LEFT));
    for (const message of net) {
      const to = NODES.indexOf((this.model.messages[message] as Message).to);
      this.step({ at, nodes, net }, to, { type: "deliver", message });
    }
    for (let i = 0; i < NODES.length; i++) {
      for (const event of this.eventsOf(nodes[i] as NodeState, left)) {
        this.step({ at, nodes, net }, i, event);
      }
    }
  }

  /** The events other than message deliveries that can happen to a node. */
  private eventsOf(node: NodeState, left: Budget): Event[] {
    const events: Event[] = [];
    const leads = node.role === "leader";
    if (node.pending > 0) events.push({ type: "persist" });
    const mayCampaign = left.elections > 0 && node.term < this.bounds.terms;
    if (!leads && mayCampaign) events.push({ type: "timeout" });
    const follows = !leads && node.raft.core.leader !== null;
    if (follows && mayCampaign && this.endsConnections) events.push({ type: "disconnect" });
    if (leads && left.proposals > 0)
      events.push({ type: "propose", commands: this.commands(left) });
    if (leads && left.heartbeats > 0) events.push({ type: "beat" });
    if (leads && left.stepDowns > 0) events.push({ type: "silence" });
    if (left.crashes > 0) {
      for (let kept = 0; kept <= node.pending; kept++) events.push({ type: "crash", kept });
    }
    return events;
  }

  private commands({ proposals }: Budget): readonly number[] {
    const { commandsAtOnce: count } = this.bounds;
    return Array.from({ length: count }, (_, i) => proposals * count + i);
  }

  private step(from: Place, at: number, event: Event): void {
    this.steps += 1;
    const before = from.nodes[at] as NodeState;
    const { state, sent, failure } = this.model.outcome(before, event);
    if (failure !== null) return this.report(from.at, transitionOf(at, event), failure);
    if (event.type === "deliver" && state === before && sent.every((m) => from.net.includes(m))) {
      return;
    }
    const nodes = [...from.nodes];
    nodes[at] = state;
    const isNew = !sent.every((m) => from.net.includes(m));
    const net =
      isNew || affectsObsolescence(before, state)
        ? this.netAfter(from.net, sent, nodes)
        : this.table.at(from.at, NET);
    const witnessId = this.table.at(from.at, WITNESS);
    const known = this.witnesses.values[witnessId] as Witness;
    const seen = observe(known, nodes, at);
    if (typeof seen === "string") return this.report(from.at, transitionOf(at, event), seen);
    const witness = seen === known ? witnessId : this.witnesses.intern(JSON.stringify(seen), seen);
    const left = spendBudget(this.table.at(from.at, LEFT), event);
    const [a, b, c] = nodes as [NodeState, NodeState, NodeState];
    const { row, permutation } = this.symmetry.canonical([a.id, b.id, c.id, net, witness]);
    if (this.table.add([...row, left]) === -1) return;
    this.parents.push(from.at);
    this.transitions.push(transitionOf(at, event));
    this.permutations.push(permutation);
  }

  private netAfter(
    net: readonly number[],
    sent: readonly number[],
    nodes: readonly NodeState[],
  ): number {
    const all = net.filter((m) => !this.isObsoleteIn(m, nodes));
    for (const m of sent) if (!all.includes(m) && !this.isObsoleteIn(m, nodes)) all.push(m);
    all.sort((a, b) => a - b);
    return this.nets.intern(all.join(), all);
  }

  private isObsoleteIn(message: number, nodes: readonly NodeState[]): boolean {
    return isObsolete(this.model.messages[message] as Message, nodes, this.bounds.terms);
  }

  private nodeAt(at: number, node: number): NodeState {
    return this.model.states[this.table.at(at, node)] as NodeState;
  }

  /** Records the trace to a violation, using the nodes' original names. */
  private report(from: number, last: number, what: string): void {
    if (this.violation !== null) return;
    const transition: number[] = [];
    for (let at = from; at > 0; at = this.parents[at] as number) transition.push(at);
    let names: readonly NodeId[] = NODES;
    const lines: string[] = [];
    for (const at of transition.reverse()) {
      lines.push(this.describeStep(this.transitions[at] as number, names));
      const permutation = PERMUTATIONS[this.permutations[at] as number] as Permutation;
      const before = names;
      names = NODES.map((_, i) => before[permutation.indexOf(i)] as NodeId);
    }
    this.violation = [...lines, this.describeStep(last, names), what];
  }

  private describeStep(transition: number, names: readonly NodeId[]): string {
    const name = names[transition % NODES.length] as string;
    const { type, detail } = eventOf(Math.floor(transition / NODES.length));
    if (type === "crash") return `${name} crashes, ${detail} of its writes on disk`;
    if (type !== "deliver") return `${name}: ${type}`;
    const { from, to: _, term, ...body } = this.model.messages[detail] as Message;
    const shown = JSON.stringify(body, (key, value: unknown) => {
      return key === "entries" ? (value as readonly Entry[]).map(describeEntry) : value;
    });
    return `${name} receives from ${names[NODES.indexOf(from)]} in term ${term}: ${shown}`;
  }
}

function countLeaders(leaders: readonly number[]): number {
  return leaders.filter((at) => at >= 0).length;
}

function transitionOf(node: number, event: Event): number {
  return keyOf(event) * NODES.length + node;
}

interface Limits {
  readonly seconds?: number;
  readonly states?: number;
}

interface Place {
  readonly at: number;
  readonly nodes: readonly NodeState[];
  readonly net: readonly number[];
}

/**
 * Whether a message can have no further effect. That is the case if its receiver has durably moved
 * past its term, and would either not respond or send a response without effect.
 */
function isObsolete(m: Message, nodes: readonly NodeState[], terms: number): boolean {
  const to = nodes[NODES.indexOf(m.to)] as NodeState;
  const from = nodes[NODES.indexOf(m.from)] as NodeState;
  if (to.diskTerm < m.term) return false;
  const isPast = to.diskTerm > m.term;
  switch (m.type) {
    case "voteResponse":
      return isPast || to.role !== "candidate" || to.term > m.term;
    case "appended":
    case "appendedNonVoting":
    case "recoveryRequest":
    case "appendRejected":
    case "heartbeatResponse":
      return isPast || to.role !== "leader" || to.term > m.term;
    case "higherTerm":
      return true;
    case "commit":
    case "timeoutNow":
      return isPast;
    case "vote":
      if (isPast) return from.diskTerm === terms;
      // The receiver's vote is durable, and the sender is no longer counting votes.
      return to.diskVote !== null && from.diskTerm >= m.term && !isCandidate(from, m.term);
    case "append":
    case "heartbeat":
      return isPast && from.diskTerm === terms;
    case "preVote":
    case "preVoteResponse":
    case "snapshot":
      return false;
  }
}

/** Whether the change can affect the result of `isObsolete`. */
function affectsObsolescence(before: NodeState, after: NodeState): boolean {
  return (
    before.term !== after.term ||
    before.role !== after.role ||
    before.diskTerm !== after.diskTerm ||
    before.diskVote !== after.diskVote
  );
}

function isCandidate({ role, term }: NodeState, inTerm: number): boolean {
  return role === "candidate" && term === inTerm;
}

function budgetOf(left: number): Budget {
  const budget: Budget = { elections: 0, proposals: 0, crashes: 0, heartbeats: 0, stepDowns: 0 };
  let rest = left;
  for (const name of [...BUDGET].reverse()) {
    budget[name] = rest % COUNT_MAX;
    rest = Math.floor(rest / COUNT_MAX);
  }
  return budget;
}

const COSTS: Partial<Record<Event["type"], (typeof BUDGET)[number]>> = {
  timeout: "elections",
  disconnect: "elections",
  propose: "proposals",
  crash: "crashes",
  beat: "heartbeats",
  silence: "stepDowns",
};

function spendBudget(left: number, { type }: Event): number {
  const name = COSTS[type];
  if (name === undefined) return left;
  const budget = budgetOf(left);
  assert(budget[name] > 0, "a bound of the scenario was exceeded");
  return left - COUNT_MAX ** (BUDGET.length - 1 - BUDGET.indexOf(name));
}
