/**
 * One node of a script: a real Raft core with its disk, clock and driver. The driver handles each
 * `Ready` in the prescribed order, and reports to `world`. Invariants are checked after every step.
 */
import type { Random } from "../../../src/lib/random.ts";
import type { RaftOptions } from "../../../src/core/raft/options.ts";
import { captureState, checkBasic, checkDelta } from "./invariants.ts";
import type { Input, Message, Ready, Write } from "../../../src/core/raft/message.ts";
import { Raft } from "../../../src/core/raft/raft.ts";
import type { Millis } from "../../../src/lib/clock.ts";
import {
  asIndex,
  type ClusterTime,
  type Configuration,
  type NodeId,
  type Position,
  type SnapshotMeta,
} from "../../../src/core/raft/types.ts";
import { showContent, showEntries, showMessage, showPosition } from "./notation.ts";
import type { Oracle } from "./oracle.ts";
import { ScriptDisk } from "./script-disk.ts";

/** The options that a script may set before its nodes start: all that the nodes share. */
export type SharedOptions = Omit<RaftOptions, "id" | "random" | "bootstrap">;

export interface ScriptContext {
  readonly options: SharedOptions;
  readonly bootstrap: Configuration;
  readonly oracle: Oracle;
  /**
   * Takes an outgoing message. Returns a suffix for its output line, which marks a lost message.
   */
  send(message: Message): string;
  print(line: string): void;
  readName(token: number): string;
}

interface QueuedWrite {
  readonly write: Write;
  readonly after: Message[];
}

/** Each restart starts its campaign rounds this much higher. */
const ROUNDS_PER_START = 100;

export class ScriptNode {
  readonly id: NodeId;
  readonly disk: ScriptDisk;
  /** Null while the node is down. */
  raft: Raft | null = null;
  now = 0 as Millis;
  /** Added to `electionMs` to give the election timeout. */
  jitterMs: number;
  /** If set, writes complete only on the `persist` command. */
  async = false;
  /** If set, the node gets neither messages nor ticks. */
  paused = false;
  /** The ids of all snapshot transfers to each peer. */
  readonly transfers = new Map<NodeId, number[]>();
  private starts = 0;
  private queue: QueuedWrite[] = [];
  private shown = "";
  private readonly world: ScriptContext;

  constructor(world: ScriptContext, place: { id: NodeId; disk: ScriptDisk; jitterMs: number }) {
    this.world = world;
    this.id = place.id;
    this.disk = place.disk;
    this.jitterMs = place.jitterMs;
  }

  get isUp(): boolean {
    return this.raft !== null;
  }

  get runs(): boolean {
    return this.raft !== null && !this.paused;
  }

  get isWriting(): boolean {
    return this.queue.length > 0;
  }

  start(): void {
    const random: Random = {
      below: (bound) => {
        const forElection = bound === this.world.options.electionMs;
        return forElection ? Math.min(this.jitterMs, bound - 1) : this.starts * ROUNDS_PER_START;
      },
    };
    const { options, bootstrap } = this.world;
    const saved = this.disk.recover();
    this.raft = new Raft({ ...options, id: this.id, bootstrap, random }, saved, this.now);
    this.starts += 1;
    checkBasic(this.raft);
    this.settle();
  }

  /** Loses everything that is not on the disk. */
  crash(): void {
    this.raft = null;
    this.queue = [];
    this.world.print(`${this.id} is down`);
    this.shown = "";
  }

  step(input: Input): void {
    this.act((raft) => raft.step(input, this.now));
  }

  /** Advances the clock without running the node, as in a SIGSTOP or a GC pause. */
  sleep(ms: number): void {
    this.now = (this.now + ms) as Millis;
  }

  tick(ms: number): void {
    this.sleep(ms);
    this.step({ type: "tick" });
  }

  /** Runs `action` on the core, then drains it. */
  act(action: (raft: Raft) => void): void {
    this.check(action);
    this.settle();
  }

  /** Completes the `count` oldest writes, in order. */
  persist(count: number): void {
    for (const { write } of this.queue.slice(0, count)) {
      this.world.print(`${this.id} has saved #${write.number}`);
      this.complete();
      this.settle();
    }
  }

  /**
   * Snapshots the applied state, and compacts the log to `compactTo` (null: the whole snapshot).
   */
  snapshot(compactTo: number | null): void {
    const meta = this.raft?.snapshotMeta() ?? null;
    if (meta === null) throw new Error(`${this.id} has nothing new to snapshot`);
    this.saveSnapshot(meta, compactTo ?? meta.index);
  }

  /** Completes a late snapshot that was started when `position` was applied. */
  finishSnapshot(position: Position): void {
    const { bootstrap } = this.world;
    this.saveSnapshot({ ...position, time: 0 as ClusterTime, configuration: bootstrap }, 0);
  }

  private saveSnapshot(meta: SnapshotMeta, compactTo: number): void {
    this.act((raft) => {
      const saved = { type: "snapshotSaved", meta, compactTo: asIndex(compactTo) } as const;
      raft.step({ ...saved, isUrgent: false }, this.now);
      const { snapshot, log } = raft.core;
      if (snapshot === meta) this.disk.saveSnapshot(meta, log.base);
      this.world.print(`${this.id} has a snapshot of ${showPosition(meta)}`);
    });
  }

  /** The state line, such as `n1@3 follower(n2) last=5@3 commit=5`, plus any unusual fields. */
  state(): string {
    if (this.raft === null) return `${this.id} is down`;
    const { log, role, term } = this.raft.core;
    const leader = role.kind === "follower" && role.leader !== null ? `(${role.leader})` : "";
    const first = log.base.index > 0 ? ` first=${log.base.index + 1}` : "";
    const durable = log.durable < log.lastIndex ? ` disk=${log.durable}` : "";
    const applied = log.applied < log.committed ? ` applied=${log.applied}` : "";
    const { isRolledBack } = this.raft.core;
    const flag = isRolledBack
      ? " rolled-back"
      : this.raft.core.recovering === null
        ? ""
        : " recovering";
    const last = `last=${log.lastIndex}@${log.lastTerm} commit=${log.committed}`;
    return `${this.id}@${term} ${role.kind}${leader}${flag}${first} ${last}${applied}${durable}`;
  }

  /** The leader's progress per follower, such as `n2 replicate 5→6` (match and next index). */
  progress(): readonly string[] {
    const role = this.raft?.core.role;
    if (role?.kind !== "leader") return [];
    return [...role.progress].map(
      ([id, { mode, matchIndex, nextIndex, hasUnacked, recoveringAs }]) => {
        const flag = recoveringAs === null ? "" : " recovering";
        return `  ${id} ${mode} ${matchIndex}→${nextIndex}${hasUnacked ? " waiting" : ""}${flag}`;
      },
    );
  }

  private check(action: (raft: Raft) => void): void {
    const { raft } = this;
    if (raft === null) throw new Error(`${this.id} is down`);
    const before = captureState(raft);
    action(raft);
    checkBasic(raft);
    checkDelta(before, raft);
    this.world.oracle.sawRole(raft);
  }

  /** Drains until there is nothing to do but wait. */
  private settle(): void {
    const effects: string[] = [];
    const report = (line: string) => effects.push(`  ${line}`);
    for (let more = true; more; ) {
      more = this.drain(report);
      if (!this.async && this.isWriting) {
        this.complete(report);
        more = true;
      }
    }
    if (this.raft?.core.recovering === null && !this.raft.core.isRolledBack && !this.isWriting)
      this.disk.endRecovery();
    const state = this.state();
    if (state !== this.shown || effects.length > 0) this.world.print(state);
    this.shown = state;
    for (const line of this.late.splice(0)) this.world.print(line);
    for (const line of effects) this.world.print(line);
  }

  /** Output of a completed write, printed with the next drain. */
  private readonly late: string[] = [];

  private complete(report: (line: string) => void = (line) => this.late.push(`  ${line}`)): void {
    const done = this.queue.shift();
    if (done === undefined) return;
    this.disk.write(done.write);
    for (const message of done.after) this.release(message, (line) => report(`then ${line}`));
    this.check((raft) => raft.step({ type: "persisted", write: done.write.number }, this.now));
  }

  /** Handles one `Ready`. Returns whether another drain is needed. */
  private drain(report: (line: string) => void): boolean {
    const readies: Ready[] = [];
    this.check((raft) => readies.push(raft.drain()));
    const [ready] = readies;
    if (ready === undefined || this.raft === null) return false;
    const { core } = this.raft;
    for (const message of ready.messages) this.release(message, report);
    if (ready.write !== null) {
      this.queue.push({ write: ready.write, after: [] });
      report(this.showWrite(ready.write));
    }
    const newest = this.queue.at(-1);
    for (const message of ready.messagesAfterPersist) {
      if (newest === undefined) this.release(message, (line) => report(`then ${line}`));
      else newest.after.push(message);
    }
    if (ready.restore !== null) report(`restore ${showPosition(ready.restore)}`);
    for (const entry of ready.committed) {
      this.world.oracle.sawApplied(entry, core.configurations.at(entry.index).configuration);
    }
    if (ready.committed.length > 0) {
      report(`apply ${ready.committed.map((entry) => entry.index + showContent(entry)).join()}`);
    }
    for (const { token, index } of ready.reads) {
      this.world.oracle.sawReadIndex(this.world.readName(token), index);
      report(`read ${this.world.readName(token)} at ${index}`);
    }
    for (const token of ready.readsLost) report(`lost ${this.world.readName(token)}`);
    for (const { peer: to, transfer } of ready.snapshotsTo) {
      this.transfers.set(to, [...(this.transfers.get(to) ?? []), transfer]);
      const meta = core.snapshot;
      if (meta === null) throw new Error("a snapshot was requested, but none exists");
      this.release({ from: this.id, to, term: core.term, type: "snapshot", meta }, report);
    }
    return ready.moreCommitted;
  }

  private release(message: Message, report: (line: string) => void): void {
    this.world.oracle.sawSent(message);
    report(showMessage(message) + this.world.send(message));
  }

  private showWrite({ number, hardState, reset, entries }: Write): string {
    const parts = ["save"];
    if (this.async) parts.push(`#${number}`);
    if (hardState !== null) parts.push(`term=${hardState.term} vote=${hardState.vote ?? "-"}`);
    if (reset !== null) parts.push(`snapshot=${showPosition(reset)}`);
    if (entries.length > 0) parts.push(showEntries(entries));
    return parts.join(" ");
  }
}
