/**
 * A simulated cluster with the API of the MIT 6.5840 labs: connect, crash, `one`, `nCommitted`. It
 * runs the real nodes, log, recovery and store on simulated time. The simulator's checker runs
 * after every event, so a scenario fails at once on two leaders in a term, two entries committed at
 * one index, or diverging state.
 *
 * In the labs, the log holds only commands. Here each term starts with an extra entry, so commands
 * are identified by their ordinal number instead of their log index.
 */
import { assert, must } from "../../../src/lib/assert.ts";
import { byteStringToBytes, byteString } from "../../../src/lib/bytes.ts";
import { Prng } from "../../support/prng.ts";
import { decodeCommand, encodeCommand } from "../../../src/core/kv/commands/command.ts";
import { keyFromBytes } from "../../../src/core/kv/mvcc/key.ts";
import type { KvResult } from "../../../src/core/kv/store.ts";
import type { Outcome } from "../../../src/core/driver/waiters.ts";
import type { Entry } from "../../../src/core/raft/entry.ts";
import type { ProposalRefusal } from "../../../src/core/raft/message.ts";
import type { Index, NodeId, Position } from "../../../src/core/raft/types.ts";
import { Checker } from "../sim/checker.ts";
import { EventQueue } from "../sim/events.ts";
import { coreOf, SimNode } from "../sim/sim-node.ts";
import { ScenarioNetwork } from "./network.ts";

/** The labs' election timeout: how long their tests wait for an election to finish. */
export const ELECTION_TIMEOUT_MS = 1_000;
const AGREEMENT_MS = 10_000;
const ATTEMPT_MS = 2_000;
const LEADER_POLLS = 10;
/** Longer than a node's delay for batching writes. */
const SUBMIT_MS = 10;
const SMALL_SEGMENT_BYTES = 500;
const TRACE_LINES = 60;
const TEST_MS = 120_000;

const OPTIONS = {
  nodes: 0,
  lossPercent: 0,
  repeatPercent: 0,
  delayMaxMs: 1,
  repeatDelayMaxMs: 1,
  linkMessagesMax: 1_000_000,
  diskMaxMs: 1,
  slowDiskPercent: 0,
  appendEntriesMax: 100,
  appendBytesMax: 1_000_000,
  windowMessages: 100,
  snapshotEntries: 1_000_000,
  trailingEntries: 0,
  segmentBytesMax: 100_000,
  snapshotChunkBytes: 10_000,
};

export interface ClusterOptions {
  readonly seed: string;
  readonly nodes: number;
  readonly unreliable?: boolean;
  /** The number of entries between snapshots. Default: no snapshots. */
  readonly snapshotEntries?: number;
  /** The maximum number of entries in one append message. Default: 100. */
  readonly appendEntriesMax?: number;
}

export class Cluster {
  readonly events = new EventQueue();
  readonly random: Prng;
  readonly network: ScenarioNetwork;
  readonly nodes: readonly SimNode[];
  private readonly checker: Checker;
  private readonly connected = new Set<SimNode>();
  private readonly running = new Set<SimNode>();
  /** The text of each applied entry, by index; null if the entry is not a put. */
  private readonly ledger: (string | null)[] = [];
  /** The indexes of the commands, in order. */
  private readonly commands: number[] = [];
  private readonly seen = new Map<NodeId, { generation: number; applied: number }>();
  private readonly lines: string[] = [];
  private nextText = 0;

  constructor({ seed, nodes, unreliable = false, ...limits }: ClusterOptions) {
    const { snapshotEntries, appendEntriesMax = OPTIONS.appendEntriesMax } = limits;
    const options = {
      ...OPTIONS,
      nodes,
      appendEntriesMax,
      snapshotEntries: snapshotEntries ?? OPTIONS.snapshotEntries,
      // The log is truncated by whole segments, so a short log needs small segments.
      segmentBytesMax:
        snapshotEntries === undefined ? OPTIONS.segmentBytesMax : SMALL_SEGMENT_BYTES,
    };
    this.random = new Prng(`${seed}/scenario`);
    this.checker = new Checker(nodes);
    this.network = new ScenarioNetwork(this.events, new Prng(`${seed}/network`), options);
    this.network.setReliable(!unreliable);
    const ids = Array.from({ length: nodes }, (_, i) => `n${i + 1}` as NodeId);
    const { events, network } = this;
    const onEvent = (node: SimNode) => this.observe(node);
    const trace = (line: string) => {
      this.lines.push(`${events.now} ${line}`);
      if (this.lines.length > TRACE_LINES) this.lines.shift();
    };
    const shared = { ids, seed, options, events, network, onEvent, trace };
    this.nodes = ids.map((id) => new SimNode({ ...shared, id }));
    for (const node of this.nodes) this.start(node);
  }

  /** The last lines of the event trace. */
  get trace(): string {
    return this.lines.join("\n");
  }

  node(i: number): SimNode {
    return must(this.nodes[i % this.nodes.length], "there is no such node");
  }

  /** Advances simulated time by `ms`. */
  run(ms: number): void {
    this.until(() => false, ms);
  }

  /** Runs until the condition holds, for at most `ms`. Returns whether it holds. */
  until(holds: () => boolean, ms: number): boolean {
    let over = false;
    this.events.after(ms, () => {
      over = true;
    });
    while (!over && !holds()) assert(this.events.step(), "the event queue is empty");
    assert(this.events.now <= TEST_MS, "the scenario took more than 120 s");
    return holds();
  }

  isConnected(node: SimNode): boolean {
    return this.connected.has(node);
  }

  /** Drops all messages to and from these nodes. */
  disconnect(...nodes: readonly SimNode[]): void {
    for (const node of nodes) this.connected.delete(node);
    this.cut();
  }

  connect(...nodes: readonly SimNode[]): void {
    for (const node of nodes) this.connected.add(node);
    this.cut();
  }

  /** Only nodes in the same group can communicate. Nodes in no group are isolated. */
  partition(...groups: readonly (readonly SimNode[])[]): void {
    const groupOf = (node: SimNode) => groups.findIndex((group) => group.includes(node));
    this.cut((a, b) => groupOf(a) === -1 || groupOf(a) !== groupOf(b));
  }

  /** Simulates a power cut, which loses unsynced data. */
  crash(node: SimNode): void {
    if (this.running.delete(node)) node.stop("power");
    this.disconnect(node);
  }

  /** Crashes the node if it is running, starts it, and waits until it has read its disk. */
  restart(node: SimNode): void {
    this.crash(node);
    this.start(node);
    assert(
      this.until(() => node.isUp, 1_000),
      "a node starts",
    );
  }

  isRunning(node: SimNode): boolean {
    return this.running.has(node);
  }

  /** Returns a unique command text, padded to `bytes`. */
  text(bytes = 0): string {
    return `${this.nextText++}`.padEnd(bytes, ".");
  }

  /** Submits the command to this node. Returns null if the node does not respond. */
  submit(node: SimNode, text: string): Position | ProposalRefusal | null {
    let result: Position | ProposalRefusal | null = null;
    node.run(node.generation, () =>
      node.life?.node.submit([put(text)], (taken) => {
        result = taken;
      }),
    );
    if (node.isUp) this.until(() => result !== null, SUBMIT_MS);
    return result;
  }

  /** Submits the command to this node, and calls `done` if its outcome becomes known. */
  submitAndWait(node: SimNode, text: string, done: (outcome: SubmitOutcome) => void): void {
    this.propose(node, put(text), done);
  }

  /** Like `submitAndWait`, but for any encoded command. */
  propose(node: SimNode, data: Uint8Array, done: (outcome: SubmitOutcome) => void): void {
    node.run(node.generation, () => {
      const { life } = node;
      if (life === null) return done({ kind: "refused" });
      life.node.submit([data], (taken) => {
        if (typeof taken === "string") done({ kind: "refused" });
        else life.node.whenApplied(taken, done);
      });
    });
  }

  /** The number of running nodes that have applied the command with this number. */
  nCommitted(number: number): number {
    const index = this.commands[number - 1];
    return index === undefined ? 0 : this.appliers(index);
  }

  /** The number of commands that at least one node has applied. */
  get commandCount(): number {
    return this.commands.length;
  }

  /** The texts of the applied commands. */
  get applied(): readonly string[] {
    return this.ledger.filter((text) => text !== null);
  }

  /**
   * Submits a command, waits until `expected` nodes have applied it, and returns its number. Allows
   * ten seconds in total and two per attempt. Without `retry`, the first accepted attempt must
   * succeed.
   */
  one(expected: number, { retry = true, text = this.text() } = {}): number {
    const deadline = this.events.now + AGREEMENT_MS;
    while (this.events.now < deadline) {
      const position = this.submitToLeader(text);
      if (position === null) {
        this.run(50);
        continue;
      }
      const agreed = () =>
        this.ledger[position.index - 1] === text && this.appliers(position.index) >= expected;
      if (this.until(agreed, ATTEMPT_MS)) return this.commands.indexOf(position.index) + 1;
      assert(retry, () => `no agreement on ${text}\n${this.trace}`);
    }
    throw new Error(`no agreement on ${text} within 10 s\n${this.trace}`);
  }

  /** Polls up to ten times for a connected leader, and returns the one with the highest term. */
  checkOneLeader(): SimNode {
    for (let poll = 0; poll < LEADER_POLLS; poll++) {
      this.run(this.random.between(450, 550));
      const leaders = this.leaders().filter((node) => this.isConnected(node));
      const newest = Math.max(...leaders.map((node) => coreOf(node).term));
      const found = leaders.filter((node) => coreOf(node).term === newest);
      assert(found.length <= 1, "two leaders in one term");
      const [leader] = found;
      if (leader !== undefined) return leader;
    }
    throw new Error(`no leader\n${this.trace}`);
  }

  /** All running nodes in the leader role, including disconnected ones. */
  leaders(): readonly SimNode[] {
    return this.nodes.filter((node) => node.isUp && coreOf(node).role.kind === "leader");
  }

  /** Asserts that all connected nodes are in the same term, and returns it. */
  checkTerms(): number {
    const up = this.nodes.filter((node) => node.isUp && this.isConnected(node));
    const terms = new Set(up.map((node) => coreOf(node).term));
    assert(terms.size === 1, () => `the nodes are in different terms: ${[...terms].join(", ")}`);
    return must([...terms][0], "no node has a term");
  }

  others(...nodes: readonly SimNode[]): readonly SimNode[] {
    return this.nodes.filter((node) => !nodes.includes(node));
  }

  /** The largest log that a node keeps, in bytes. */
  logBytes(): number {
    const up = this.nodes.filter((node) => node.isUp);
    return Math.max(...up.map((node) => coreOf(node).log.bytes));
  }

  /** Compacts the store's history, as a server does periodically. */
  compact(): void {
    this.compactLater();
    this.run(SUBMIT_MS);
  }

  /** Like `compact`, but does not wait. */
  compactLater(): void {
    for (const leader of this.leaders()) {
      const { revision } = must(leader.life, "the leader is not running").store;
      this.propose(leader, encodeCommand({ type: "compact", revision }), () => {});
    }
  }

  private start(node: SimNode): void {
    this.running.add(node);
    node.start();
    this.connect(node);
  }

  private submitToLeader(text: string): Position | null {
    for (const node of this.nodes) {
      if (!this.isConnected(node) || !node.isUp) continue;
      const taken = this.submit(node, text);
      if (taken !== null && typeof taken !== "string") return taken;
    }
    return null;
  }

  private appliers(index: number): number {
    return this.nodes.filter((node) => node.isUp && coreOf(node).log.applied >= index).length;
  }

  private cut(extra: (a: SimNode, b: SimNode) => boolean = () => false): void {
    const links: string[] = [];
    for (const a of this.nodes) {
      for (const b of this.nodes) {
        const isOff = !this.isConnected(a) || !this.isConnected(b);
        if (a !== b && (isOff || extra(a, b))) links.push(`${a.id}>${b.id}`);
      }
    }
    this.network.partition(links);
  }

  /** Asserts that every node applies the same entry at each index. */
  private observe(node: SimNode): void {
    this.checker.check(node);
    const { log } = coreOf(node);
    const { generation } = node;
    const known = this.seen.get(node.id);
    // After a restart, the node's applied index comes from its snapshot.
    const before = known?.generation === generation ? known.applied : log.applied;
    assert(
      before <= this.ledger.length,
      () => `${node.id} starts from a state that no node has applied`,
    );
    for (let index = Math.max(before, log.base.index) + 1; index <= log.applied; index++) {
      const text = textOf(log.entryAt(index as Index));
      if (index === this.ledger.length + 1) {
        this.ledger.push(text);
        if (text !== null) this.commands.push(index);
      }
      assert(
        this.ledger[index - 1] === text,
        () => `${node.id} applied a different command: ${text}`,
      );
    }
    this.seen.set(node.id, { generation, applied: log.applied });
  }
}

/** The outcome of a submitted command. */
export type SubmitOutcome = Outcome<KvResult> | { readonly kind: "refused" };

const KEY = keyFromBytes(byteStringToBytes("k"));

function put(text: string): Uint8Array {
  const command = { type: "put", key: KEY, value: byteStringToBytes(text) } as const;
  return encodeCommand({ ...command, conditions: [], returnPrevious: false });
}

function textOf(entry: Entry): string | null {
  if (entry.kind !== "command") return null;
  const command = decodeCommand(entry.data);
  const isWhole = command.type === "put" && command.value !== "keep";
  return isWhole ? byteString(command.value) : null;
}
