/** The latest events of this node, as text for the overview of the cluster. */
import { isJoint } from "../../core/raft/membership.ts";
import type { CurrentConfiguration } from "../../core/driver/node-deps.ts";
import type { SnapshotEvent } from "../../core/driver/snapshots.ts";
import type { RaftStatus } from "../../core/raft/status.ts";
import type { Configuration, NodeId } from "../../core/raft/types.ts";
import type { NodeEvent } from "../../net/peer/wire/report-codec.ts";

const EVENTS_MAX = 50;

/** Cluster-wide events are recorded only by the leader, to avoid duplicates in the overview. */
export class EventLog {
  readonly #node: NodeId;
  /** The newest first. */
  readonly #events: NodeEvent[] = [];
  /** Starts at the current time, so that ids are not reused after a restart. */
  #lastId = Date.now();
  /** The `performance.now()` of the last contact with a leader, or null if there was none. */
  #leaderHeardAt: number | null = null;
  #members: Configuration | null = null;

  constructor(node: NodeId) {
    this.#node = node;
  }

  /** The newest first. */
  get events(): readonly NodeEvent[] {
    return this.#events;
  }

  add(text: string): void {
    this.#lastId += 1;
    const id = `${this.#node}-${this.#lastId.toString(36)}`;
    this.#events.unshift({ id, time: new Date().toISOString(), text });
    this.#events.splice(EVENTS_MAX);
  }

  onChange(now: RaftStatus, before: RaftStatus): void {
    const at = performance.now();
    const hasLost = now.leader === null && before.leader !== null;
    if (hasLost) this.#leaderHeardAt = at - (now.lastContactMs ?? 0);
    if (now.role !== "leader" || before.role === "leader") return;
    const seconds = this.#leaderHeardAt === null ? null : (at - this.#leaderHeardAt) / 1_000;
    const after = seconds === null ? "" : ` after ${seconds.toFixed(2)} s`;
    this.add(`${now.id} became the leader${after}`);
  }

  onConfiguration({ configuration, isCommitted }: CurrentConfiguration, leader: NodeId | null) {
    if (!isCommitted || isJoint(configuration)) return;
    const before = this.#members;
    this.#members = configuration;
    if (before === null || leader !== this.#node) return;
    for (const line of changesOf(before, configuration)) this.add(line);
  }

  onSnapshot(event: SnapshotEvent): void {
    if (event.type === "sent" && event.ok) this.add(`a snapshot was sent to ${event.to}`);
    if (event.type === "damaged") this.add(`${event.file} is damaged and is being rewritten`);
    if (event.type === "no space") this.add("the disk has no room for a snapshot");
  }
}

function changesOf(before: Configuration, now: Configuration): readonly string[] {
  const names = new Set([...before.members, ...now.members].map(({ id }) => id));
  return [...names].flatMap((name) => {
    const [was, is] = [before, now].map(({ voters, learners }) => {
      if (voters.includes(name)) return "became a voter";
      return learners.includes(name) ? "became a learner" : "was removed";
    });
    return was === is ? [] : `${name} ${is}`;
  });
}
