/**
 * Simulates machines that join and leave. A new machine requests membership until a member confirms
 * it, and only then starts. A removed machine runs for a while before it is shut down, and then its
 * name can be reused.
 */
import type { Prng } from "../../support/prng.ts";
import type { MemberChange } from "../../../src/core/raft/change.ts";
import { memberOf } from "../../../src/core/raft/membership.ts";
import type { Configuration } from "../../../src/core/raft/types.ts";
import type { Configurations } from "./configurations.ts";
import type { EventQueue } from "./events.ts";
import { leaderOf, type SimNode } from "./sim-node.ts";
import type { RareStateCounter } from "./rare-state-counter.ts";

export type Addition = Extract<MemberChange, { type: "add" }>;

export interface JoiningDeps {
  readonly events: EventQueue;
  readonly random: Prng;
  /** One per node name. */
  readonly nodes: readonly SimNode[];
  readonly configurations: Configurations;
  readonly sometimes: RareStateCounter;
  /** Called when a machine joins or leaves. */
  readonly onPresent: () => void;
}

const POLL_INTERVAL_MS = 100;
/** The maximum number of join attempts per machine. */
const JOIN_ATTEMPTS_MAX = 20;
/** The maximum delay between a machine's removal and its shutdown. */
const SHUTDOWN_DELAY_MS_MAX = 4_000;

export class Joining {
  private readonly deps: JoiningDeps;
  private readonly coming = new Set<SimNode>();
  private readonly leaving = new Set<SimNode>();

  constructor(deps: JoiningDeps) {
    this.deps = deps;
    this.schedulePoll();
  }

  /** The change that adds the next machine of this name, sometimes without an incarnation. */
  additionOf(node: SimNode, { isJoining }: { readonly isJoining: boolean }): Addition {
    const { id } = node;
    const incarnation = this.deps.random.chance(20) ? "" : node.incarnation;
    return { type: "add", id, peerUrl: `${id}/${node.machine + 1}`, incarnation, isJoining };
  }

  /** Sets up a new machine, which starts requesting this addition. */
  begin(addition: Addition): void {
    const node = this.deps.nodes.find(({ id }) => id === addition.id);
    if (node === undefined || node.isPresent || this.coming.has(node)) return;
    this.coming.add(node);
    this.scheduleJoinAttempt(
      node,
      { ...addition, incarnation: node.incarnation },
      JOIN_ATTEMPTS_MAX,
    );
  }

  private scheduleJoinAttempt(node: SimNode, addition: Addition, attemptsLeft: number): void {
    this.deps.events.after(POLL_INTERVAL_MS, () => {
      const told = this.configurationFromAnyMember();
      const member = told === null ? undefined : memberOf(told, node.id);
      if (told !== null && member?.incarnation === addition.incarnation) {
        return this.startMachine(node, told);
      }
      if (attemptsLeft === 0) return void this.coming.delete(node);
      if (attemptsLeft < JOIN_ATTEMPTS_MAX) this.requestAddition(addition);
      this.scheduleJoinAttempt(node, addition, attemptsLeft - 1);
    });
  }

  private requestAddition(addition: Addition): void {
    const leader = leaderOf(this.deps.nodes);
    leader?.run(leader.generation, () => leader.life?.node.change([addition], () => {}));
  }

  private startMachine(node: SimNode, bootstrap: Configuration): void {
    const { sometimes, onPresent } = this.deps;
    this.coming.delete(node);
    if (node.machine > 0) sometimes.saw("a name was reused by another machine");
    node.join(bootstrap);
    onPresent();
  }

  /** The committed configuration of a random running member. It may be stale. */
  private configurationFromAnyMember(): Configuration | null {
    const { random, nodes, configurations } = this.deps;
    const members = nodes.filter((node) => node.isUp && !configurations.hasLeft(node));
    if (members.length === 0) return null;
    return random.pick(members).life?.node.committedMembers().configuration ?? null;
  }

  private schedulePoll(): void {
    this.deps.events.after(POLL_INTERVAL_MS, () => {
      this.shutDownRemoved();
      this.schedulePoll();
    });
  }

  private shutDownRemoved(): void {
    const { nodes, configurations, events, random, onPresent } = this.deps;
    for (const node of nodes) {
      if (!node.isPresent || this.leaving.has(node) || !configurations.hasLeft(node)) continue;
      this.leaving.add(node);
      events.after(random.between(0, SHUTDOWN_DELAY_MS_MAX), () => {
        this.leaving.delete(node);
        node.leave();
        onPresent();
      });
    }
  }
}
