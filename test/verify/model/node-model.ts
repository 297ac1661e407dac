/**
 * One node of the model: the production Raft core and its disk, frozen between two steps.
 *
 * Equal node states are interned, and each transition is memoized, so the core runs only for new
 * pairs of a state and an event.
 *
 * Time is abstracted: any amount may pass between steps, and all deadlines are reset to a fixed
 * instant after each one. No leader lease ever holds, an election may start whenever the bounds
 * allow, and a response is overdue whenever a heartbeat event occurs. Pre-votes are always granted:
 * they promise nothing, and granting them only adds behaviors.
 */
import { assert } from "../../../src/lib/assert.ts";
import { CommitTimer } from "../../../src/core/raft/commit-timer.ts";
import type { Core } from "../../../src/core/raft/core.ts";
import type { Entry } from "../../../src/core/raft/entry.ts";
import { captureState, checkBasic, checkDelta } from "../../core/raft/invariants.ts";
import { configurationOf } from "../../../src/core/raft/membership.ts";
import type { Message, Ready, Write } from "../../../src/core/raft/message.ts";
import { Raft } from "../../../src/core/raft/raft.ts";
import type { Millis } from "../../../src/lib/clock.ts";
import { asIndex, type HardState, type NodeId } from "../../../src/core/raft/types.ts";
import { copyOf, describe, describeEntry, renamed } from "./values.ts";
import { emptySavedState } from "../../core/raft/defaults.ts";

export const NODES = ["n1", "n2", "n3"] as NodeId[];
const NOW = 1_000 as Millis;
const NEVER = (NOW + 1) as Millis;
const ELECTION_MS = 10;
const HEARTBEAT_MS = 2;
const LARGE = 1_000_000;

/** An event at one node. */
export type Event =
  | { readonly type: "deliver"; readonly message: number }
  /** The oldest pending write becomes durable. */
  | { readonly type: "persist" }
  /** The node starts an election. */
  | { readonly type: "timeout" }
  /** The node's connection to its leader ends, whether or not that leader has crashed. */
  | { readonly type: "disconnect" }
  /** The leader has lost contact with a quorum. */
  | { readonly type: "silence" }
  /** The leader's heartbeat and retransmissions are due. */
  | { readonly type: "beat" }
  | { readonly type: "propose"; readonly commands: readonly number[] }
  /** The node crashes, and the first `kept` pending writes survive. */
  | { readonly type: "crash"; readonly kept: number };

/** The part of a node's state that the invariants inspect. */
export interface View {
  readonly term: number;
  readonly role: Core["role"]["kind"];
  readonly log: readonly string[];
  readonly committed: number;
  readonly diskTerm: number;
  readonly diskVote: string | null;
  readonly diskLog: readonly string[];
  readonly pending: number;
}

/** A node between two steps. */
export interface NodeState extends View {
  /** Equal for equal nodes. */
  readonly id: number;
  readonly raft: Raft;
  readonly disk: Disk;
  readonly writes: readonly PendingWrite[];
  readonly outcomes: Map<number, Outcome>;
}

/** The node's state after an event, and the ids of the messages that it sent. */
export interface Outcome {
  readonly state: NodeState;
  readonly sent: readonly number[];
  /** The violated invariant, or null. */
  readonly failure: string | null;
}

export interface Disk {
  readonly hardState: HardState;
  readonly entries: readonly Entry[];
}

interface PendingWrite extends Omit<Write, "reset"> {
  readonly after: readonly Message[];
}

/** A bug planted in the driver, to test that the checker finds it. */
export type PlantedBug = "votes at once" | "acknowledges at once" | null;

export interface NodeModelOptions {
  readonly appendEntriesMax: number;
  /** The maximum number of append messages in flight to one follower. */
  readonly windowMessages: number;
  /** Whether heartbeats occur. Without them, followers learn of commits only from appends. */
  readonly heartbeats: boolean;
  /**
   * Whether to check that no message promises state that is not yet durable. Otherwise only the
   * consequences are found, such as two leaders or lost entries.
   */
  readonly promises: boolean;
  readonly plant: PlantedBug;
}

/** Interns all node states and messages. */
export class NodeModel {
  readonly messages: Message[] = [];
  readonly states: NodeState[] = [];
  private readonly options: NodeModelOptions;
  private readonly messageIds = new Map<string, number>();
  private readonly stateIds = new Map<string, NodeState>();

  constructor(options: NodeModelOptions) {
    this.options = options;
  }

  /** Returns the state of a node that starts from this disk. */
  start(id: NodeId, disk: Disk): NodeState {
    return this.intern(this.boot(id, disk), disk, []);
  }

  /** Returns the memoized result of applying `event` to the node. */
  outcome(state: NodeState, event: Event): Outcome {
    const key = keyOf(event);
    let outcome = state.outcomes.get(key);
    if (outcome === undefined) {
      outcome = this.compute(state, event);
      state.outcomes.set(key, outcome);
    }
    return outcome;
  }

  /** Returns the same state with the node names permuted. */
  renamed(state: NodeState, names: ReadonlyMap<NodeId, NodeId>): NodeState {
    const { core } = renamed(state.raft, names);
    const options = { ...core.options, id: core.id };
    const raft = Object.assign(copyOf(state.raft), { core: Object.assign(core, { options }) });
    return this.intern(raft, renamed(state.disk, names), renamed(state.writes, names));
  }

  renamedMessage(message: number, names: ReadonlyMap<NodeId, NodeId>): number {
    return this.internAll([renamed(this.messages[message] as Message, names)])[0] as number;
  }

  private compute(before: NodeState, event: Event): Outcome {
    const running = new RunningNode(this.options, before);
    try {
      if (event.type === "crash") {
        const disk = before.writes.slice(0, event.kept).reduce(afterWrite, before.disk);
        const raft = this.boot(before.raft.core.id, disk);
        return { state: this.intern(raft, disk, []), sent: [], failure: null };
      }
      const known = captureState(running.raft);
      running.take(event, this.messages);
      checkBasic(running.raft);
      checkDelta(known, running.raft);
      const state = this.intern(running.raft, running.disk, running.writes);
      return { state, sent: this.internAll(running.sent), failure: null };
    } catch (error) {
      if (!(error instanceof Error)) throw error;
      return { state: before, sent: [], failure: error.message };
    }
  }

  private boot(id: NodeId, { hardState, entries }: Disk): Raft {
    const options = {
      id,
      bootstrap: configurationOf({ voters: NODES }),
      heartbeatMs: HEARTBEAT_MS,
      electionMs: ELECTION_MS,
      leaseMs: 0,
      tickMs: LARGE,
      appendEntriesMax: this.options.appendEntriesMax,
      appendBytesMax: LARGE,
      window: { bytes: LARGE, messages: this.options.windowMessages },
      applyEntriesMax: LARGE,
      logBytesMax: LARGE,
      unappliedEntriesMax: LARGE,
      unappliedBytesMax: LARGE,
      random: { below: () => 0 },
    };
    return new Raft(options, { ...emptySavedState, hardState, entries }, NOW);
  }

  private intern(raft: Raft, disk: Disk, writes: readonly PendingWrite[]): NodeState {
    const renumbered = normalizeTime(raft.core, writes);
    if (!this.options.heartbeats) clearCommitTracking(raft.core);
    const key = describe([raft.core, disk, renumbered]);
    const known = this.stateIds.get(key);
    if (known !== undefined) return known;
    const { core } = raft;
    const entries = Array.from({ length: core.log.lastIndex }, (_, i) =>
      core.log.entryAt((i + 1) as Entry["index"]),
    );
    const state: NodeState = {
      id: this.states.length,
      raft,
      disk,
      writes: renumbered,
      outcomes: new Map(),
      term: core.term,
      role: core.role.kind,
      log: entries.map(describeEntry),
      committed: core.log.committed,
      diskTerm: disk.hardState.term,
      diskVote: disk.hardState.vote,
      diskLog: disk.entries.map(describeEntry),
      pending: writes.length,
    };
    this.states.push(state);
    this.stateIds.set(key, state);
    return state;
  }

  private internAll(messages: readonly Message[]): readonly number[] {
    return messages.map((message) => {
      const key = describe(message);
      const known = this.messageIds.get(key);
      if (known !== undefined) return known;
      this.messageIds.set(key, this.messages.length);
      this.messages.push(message);
      return this.messages.length - 1;
    });
  }
}

/** A mutable copy of a node, on which one event runs. */
class RunningNode {
  readonly raft: Raft;
  readonly sent: Message[] = [];
  disk: Disk;
  writes: PendingWrite[];
  private readonly options: NodeModelOptions;

  constructor(options: NodeModelOptions, before: NodeState) {
    this.options = options;
    this.raft = copyOf(before.raft);
    this.disk = before.disk;
    this.writes = [...before.writes];
  }

  take(event: Exclude<Event, { type: "crash" }>, messages: readonly Message[]): void {
    const { raft } = this;
    switch (event.type) {
      case "deliver":
        raft.step({ type: "message", message: messages[event.message] as Message }, NOW);
        break;
      case "persist":
        this.persist();
        break;
      case "propose":
        raft.propose(
          event.commands.map((command) => Uint8Array.of(command)),
          NOW,
        );
        break;
      case "timeout":
        raft.step({ type: "tick" }, NOW);
        this.grantPrevotes();
        break;
      case "disconnect":
        raft.step({ type: "disconnected", peer: raft.core.leader as NodeId }, NOW);
        this.grantPrevotes();
        break;
      case "beat":
      case "silence":
        makeDue(raft.core, event.type);
        raft.step({ type: "tick" }, NOW);
    }
    this.processReady(raft.drain());
  }

  private persist(): void {
    const [write, ...rest] = this.writes;
    assert(write !== undefined, "no write is in flight");
    this.disk = afterWrite(this.disk, write);
    this.writes = rest;
    for (const message of write.after) this.send(message);
    this.raft.step({ type: "persisted", write: write.number }, NOW);
  }

  private grantPrevotes(): void {
    const { core } = this.raft;
    for (const from of NODES) {
      const isAsking = core.role.kind === "precandidate" || core.leaderLoss?.preVotes;
      if (from === core.id || !isAsking) continue;
      const about = { from, to: core.id, term: core.term, round: core.round };
      const message: Message = { ...about, type: "preVoteResponse", granted: true };
      this.raft.step({ type: "message", message }, NOW);
    }
  }

  private processReady({ messages, write, messagesAfterPersist }: Ready): void {
    for (const message of messages) this.send(message);
    const after = messagesAfterPersist.filter((message) => {
      if (!this.isSentEarly(message)) return true;
      this.send(message);
      return false;
    });
    const last = this.writes.at(-1);
    if (write !== null) {
      const { number, hardState, entries } = write;
      this.writes.push({ number, hardState, entries, after });
    } else if (last !== undefined) {
      this.writes[this.writes.length - 1] = { ...last, after: [...last.after, ...after] };
    } else {
      for (const message of after) this.send(message);
    }
  }

  /** Whether the planted bug sends this message before its write is durable. */
  private isSentEarly({ type }: Message): boolean {
    if (this.options.plant === "votes at once") return type === "voteResponse" || type === "vote";
    return this.options.plant === "acknowledges at once" && type === "appended";
  }

  private send(message: Message): void {
    if (message.type === "preVote" || message.type === "preVoteResponse") return;
    if (this.options.promises) checkPromise(message, this.disk);
    this.sent.push(message);
  }
}

/** Invariants I7, I8: whatever a message promises must be durable on its sender. */
function checkPromise(m: Message, { hardState, entries }: Disk): void {
  const { term, vote } = hardState;
  assert(term >= m.term, () => `may forget term ${m.term} after a crash`);
  const knows = (granted: NodeId) => term > m.term || vote === granted;
  if (m.type === "vote") assert(knows(m.from), "may vote for another node after a crash");
  if (m.type === "voteResponse" && m.granted) assert(knows(m.to), "may vote again after a crash");
  if (m.type === "appended")
    assert(entries.length >= m.matchIndex, "may forget acknowledged entries after a crash");
}

function afterWrite(
  disk: Disk,
  { hardState, entries }: Pick<Write, "hardState" | "entries">,
): Disk {
  const first = entries[0]?.index ?? disk.entries.length + 1;
  return {
    hardState: hardState ?? disk.hardState,
    entries: [...disk.entries.slice(0, first - 1), ...entries],
  };
}

/** The core's private timestamps and counters, which are normalized. */
interface Clock {
  writes: { number: number; at: Millis }[];
  writeNumber: number;
  commitTimer: CommitTimer;
  lastTickAt: Millis;
}

/** Resets all timestamps and write numbers, so that they do not distinguish states. */
function normalizeTime(core: Core, writes: readonly PendingWrite[]): readonly PendingWrite[] {
  const clock = core as unknown as Clock;
  core.now = NOW;
  core.electionTimer["at"] = NOW;
  core.lag["samples"].length = 0;
  core.mayVoteAt = NOW;
  core.heardLeaderAt = null;
  if (core.leaderLoss !== null) core.leaderLoss.askAt = NEVER;
  core.round = 0;
  clock.lastTickAt = NOW;
  clock.commitTimer = new CommitTimer(0);
  const before = clock.writeNumber - clock.writes.length;
  clock.writeNumber -= before;
  for (const write of clock.writes) {
    write.number -= before;
    write.at = NOW;
  }
  if (core.role.kind === "leader") {
    core.role = { ...core.role, startedAt: NOW, heartbeatAt: NEVER, proposedBytes: 0 };
    for (const progress of core.role.progress.values()) {
      progress.heardAt = NOW;
      progress.ackedAt = NOW;
      progress.retryAt = NEVER;
      progress.commitPacer.dueAt = NEVER;
      if (progress.commitDueAt !== null) progress.commitDueAt = NEVER;
      // Replication lag matters only for membership changes, which the model omits.
      progress.lag["samples"].length = 0;
    }
  }
  return writes.map((write) => {
    return { ...write, number: write.number - before, after: distinct(write.after) };
  });
}

/** Sorts and deduplicates a write's messages, as the network may repeat and reorder them anyway. */
function distinct(messages: readonly Message[]): readonly Message[] {
  const byText = new Map(messages.map((message) => [describe(message), message]));
  return [...byText.keys()].sort().map((text) => byText.get(text) as Message);
}

/** Clears the tracking of commit notifications, which matters only if there are heartbeats. */
function clearCommitTracking(core: Core): void {
  const { role } = core;
  core.verified = asIndex(0);
  if (role.kind !== "leader") return;
  for (const progress of role.progress.values()) {
    progress.commitSent = asIndex(0);
    progress.commitDueAt = null;
  }
}

function makeDue({ role }: Core, event: "beat" | "silence"): void {
  if (role.kind !== "leader") return;
  role.heartbeatAt = NOW;
  for (const progress of role.progress.values()) {
    progress.retryAt = NOW;
    if (progress.commitDueAt !== null) progress.commitDueAt = NOW;
    if (event === "silence") progress.heardAt = (NOW - ELECTION_MS) as Millis;
  }
}

const EVENTS = [
  "deliver",
  "persist",
  "timeout",
  "disconnect",
  "silence",
  "beat",
  "propose",
  "crash",
] as const;

/** Encodes an event as a number. */
export function keyOf(event: Event): number {
  return detailOf(event) * EVENTS.length + EVENTS.indexOf(event.type);
}

function detailOf(event: Event): number {
  switch (event.type) {
    case "deliver":
      return event.message;
    case "propose":
      return event.commands[0] ?? 0;
    case "crash":
      return event.kept;
    case "persist":
    case "timeout":
    case "disconnect":
    case "silence":
    case "beat":
      return 0;
  }
}

/** Decodes an event's number, in enough detail for a trace. */
export function eventOf(key: number): { readonly type: Event["type"]; readonly detail: number } {
  const type = EVENTS[key % EVENTS.length] as Event["type"];
  return { type, detail: Math.floor(key / EVENTS.length) };
}
