/**
 * Simulated operators, who request membership changes and leadership transfers concurrently and at
 * bad moments. Other modules check the results.
 */
import { configurationAfter, type MemberChange } from "../../../src/core/raft/change.ts";
import type { ChangeRefusal, ChangeAccepted } from "../../../src/core/raft/reconfigure.ts";
import type { Configuration, Index, NodeId, Term } from "../../../src/core/raft/types.ts";
import type { Checker } from "./checker.ts";
import { hasIntactQuorum } from "./configurations.ts";
import type { Joining } from "./joining.ts";
import type { SimNetwork } from "./network.ts";
import type { ChangeRequest, TransferRequest, MemberAction } from "./schedule.ts";
import { leaderOf, type SimNode } from "./sim-node.ts";
import type { RareStateCounter } from "./rare-state-counter.ts";

export interface OperatorsDeps {
  /** One per node name. */
  readonly nodes: readonly SimNode[];
  readonly checker: Checker;
  readonly network: SimNetwork;
  readonly joining: Joining;
  readonly sometimes: RareStateCounter;
  readonly trace: (line: string) => void;
}

/** A membership change that a leader has accepted. */
interface AcceptedChange {
  readonly index: Index;
  readonly term: Term;
  /** The change started during a partition. */
  readonly isCut: boolean;
}

export class Operators {
  private readonly deps: OperatorsDeps;
  /** The nodes with a pending change request, and their generations. */
  private readonly pendingChanges = new Map<SimNode, number>();
  private begun: AcceptedChange[] = [];

  constructor(deps: OperatorsDeps) {
    this.deps = deps;
  }

  /** Whether a change request is pending, so that a change may start at any moment. */
  get hasPendingChange(): boolean {
    return [...this.pendingChanges].some(([node, generation]) => node.generation === generation);
  }

  /** Calls `then` with the node that accepted the change. */
  change({ asked, wishes }: ChangeRequest, then: (node: SimNode) => void): void {
    const node = this.targetNode(asked);
    if (node !== null) this.changeAt(node, wishes, then);
  }

  /** Requests the change from this node only. */
  changeAt(node: SimNode, wishes: readonly MemberAction[], then: (node: SimNode) => void): void {
    const { generation } = node;
    node.run(generation, () => {
      const { life } = node;
      if (life === null) return;
      const config = life.raft.core.configuration;
      const changes = wishes.flatMap((wish) => this.changesFor(wish, config));
      if (changes.length === 0 || !this.keepsIntactQuorum(config, changes)) return;
      this.pendingChanges.set(node, generation);
      const { term } = life.raft.core;
      life.node.change(changes, (result) => {
        this.pendingChanges.delete(node);
        this.deps.trace(`${node.id} ${JSON.stringify(changes)}: ${JSON.stringify(result)}`);
        this.note(result, term);
        if ("index" in result) then(node);
      });
      for (const change of changes) if (change.type === "add") this.deps.joining.begin(change);
    });
  }

  /** Calls `then` with the leader that started the transfer. */
  transfer({ asked, to }: TransferRequest, then: (node: SimNode) => void): void {
    const node = this.targetNode(asked);
    if (node === null) return;
    const target = to === null ? null : (this.deps.nodes[to]?.id ?? null);
    node.run(node.generation, () => {
      node.life?.node.transfer(target, (result) => {
        this.deps.trace(`${node.id} transfer to ${target}: ${JSON.stringify(result)}`);
        if (typeof result === "object" && result.target !== node.id) then(node);
      });
    });
  }

  /** Records whether accepted changes were committed or lost. */
  afterEvent(): void {
    const { checker, network, sometimes } = this.deps;
    const [oldest] = this.begun;
    if (oldest === undefined) return;
    this.begun = this.begun.filter(({ index, term, isCut }) => {
      const committed = checker.committedTermAt(index);
      if (committed === null) return true;
      if (committed !== term && isCut) {
        sometimes.saw("a change that began during a partition was lost");
      } else if (committed === term && isCut && network.isCut) {
        sometimes.saw("a change that began during a partition was committed during one");
      }
      return false;
    });
  }

  private targetNode(asked: number | null): SimNode | null {
    const { nodes } = this.deps;
    const node = asked === null ? leaderOf(nodes) : (nodes[asked] ?? null);
    return node?.isUp === true ? node : null;
  }

  /**
   * Excludes changes that leave no quorum of nodes without data loss. The cluster could never
   * recover from them, which is a known limit.
   */
  private keepsIntactQuorum(config: Configuration, changes: readonly MemberChange[]): boolean {
    const target = configurationAfter(config, changes, 1 as Index);
    if ("problem" in target) return true;
    const { nodes } = this.deps;
    return hasIntactQuorum(target, (id) => nodes.some((node) => node.id === id && node.hasLost));
  }

  /** Targets a node that suits the type of change, or any node if none does. */
  private changesFor({ type, pick }: MemberAction, config: Configuration): MemberChange[] {
    const names = this.deps.nodes.map(({ id }) => id);
    const chosen = (suitable: readonly NodeId[]) => {
      const among = suitable.length > 0 ? suitable : names;
      return among[pick % among.length] as NodeId;
    };
    const members = config.members.map(({ id }) => id);
    switch (type) {
      case "join":
      case "add": {
        const isFree = (node: SimNode) => !node.isPresent && !members.includes(node.id);
        const free = this.deps.nodes.filter(isFree);
        const node = free[pick % free.length];
        if (node === undefined) return [];
        return [this.deps.joining.additionOf(node, { isJoining: type === "join" })];
      }
      case "promote":
        return [{ type, id: chosen(config.learners) }];
      case "demote":
        return [{ type, id: chosen(config.voters) }];
      case "remove":
        return [{ type, id: chosen(members) }];
      case "move": {
        const id = chosen(members);
        return [{ type, id, peerUrl: `${id}/moved/${pick}` }];
      }
      case "replace all":
        return [
          ...config.voters.map((id) => ({ type: "remove", id }) as const),
          ...config.learners.map((id) => ({ type: "promote", id }) as const),
        ];
    }
  }

  private note(result: ChangeAccepted | ChangeRefusal, term: Term): void {
    const { network, sometimes } = this.deps;
    if ("index" in result) {
      this.begun.push({ index: result.index, term, isCut: network.isCut });
      return;
    }
    if (result.refused === "unsafe") sometimes.saw("a change was refused as unsafe");
    if (result.refused === "behind") sometimes.saw("a change was refused as behind");
    if (result.refused === "in_progress") sometimes.saw("a change was refused as in progress");
    if (result.refused === "not_ready") sometimes.saw("a change was refused as not ready");
  }
}
