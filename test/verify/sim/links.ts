/**
 * Gives each member an uplink, a downlink and a delay. Connections deliver in order, and take turns
 * on the links that they share.
 */
import type { NodeId } from "../../../src/core/raft/types.ts";
import type { EventQueue } from "./events.ts";

export interface LinkShape {
  readonly upMbits: number;
  readonly downMbits: number;
  /** The delay of the member's packets, in each direction. */
  readonly delayMs: number;
}

export const FAST: LinkShape = { upMbits: 1_000, downMbits: 1_000, delayMs: 0 };
export const BYTES_PER_MS_AND_MBIT = 125;

/** A message or a call, as its link sees it. */
export interface Payload {
  readonly bytes: number;
  /** Its connection between the two members. A `request` has one of its own. */
  readonly lane: "main" | "heartbeats" | "responses" | "request";
  /** The sender abandons it after this time. */
  readonly limit?: { readonly ms: number; readonly onExpired: () => void };
}

export interface PayloadEvents {
  readonly onArrived: () => void;
  /** Called repeatedly while its bytes arrive. */
  readonly onArriving: () => void;
}

interface Queued extends Payload, PayloadEvents {
  leftBytes: number;
  steps: number;
}

interface Connection {
  readonly from: NodeId;
  readonly to: NodeId;
  readonly queue: Queued[];
}

const STEP_MS = 10;
const PROGRESS_STEPS = 12;
const PACKET_BYTES = 1_460;

export class SimLinks {
  /** Members that are not listed have a fast link. */
  readonly shapes = new Map<NodeId, LinkShape>();
  readonly #events: EventQueue;
  /** The connections with bytes to send. The one that has waited longest comes first. */
  readonly #busy = new Map<string, Connection>();
  #requests = 0;

  constructor(events: EventQueue) {
    this.#events = events;
  }

  send(from: NodeId, to: NodeId, payload: Payload & PayloadEvents): void {
    const name = `${from}>${to} ${payload.lane === "request" ? this.#requests++ : payload.lane}`;
    if (this.#busy.size === 0) this.#events.after(STEP_MS, () => this.#step());
    const connection = this.#busy.get(name) ?? { from, to, queue: [] };
    connection.queue.push({ ...payload, leftBytes: payload.bytes, steps: 0 });
    this.#busy.set(name, connection);
  }

  /** What has not yet arrived on the main stream. */
  backlogBytes(from: NodeId, to: NodeId): number {
    const queue = this.#busy.get(`${from}>${to} main`)?.queue ?? [];
    return queue.reduce((sum, { leftBytes }) => sum + leftBytes, 0);
  }

  #shapeOf(id: NodeId): LinkShape {
    return this.shapes.get(id) ?? FAST;
  }

  #step(): void {
    const up = new Map<NodeId, number>();
    const down = new Map<NodeId, number>();
    const bytesPerMbit = STEP_MS * BYTES_PER_MS_AND_MBIT;
    for (const { from, to } of this.#busy.values()) {
      up.set(from, this.#shapeOf(from).upMbits * bytesPerMbit);
      down.set(to, this.#shapeOf(to).downMbits * bytesPerMbit);
    }
    // A connection that has sent a packet moves to the end, where the loop visits it again.
    for (const [name, connection] of this.#busy) {
      const { from, to, queue } = connection;
      const roomBytes = Math.min(PACKET_BYTES, up.get(from), down.get(to));
      if (roomBytes === 0) continue;
      const bytes = this.#sendPacket(connection, roomBytes);
      up.set(from, up.get(from) - bytes);
      down.set(to, down.get(to) - bytes);
      this.#busy.delete(name);
      if (queue.length > 0) this.#busy.set(name, connection);
    }
    for (const [name, { queue }] of this.#busy) this.#notePending(name, queue[0]);
    if (this.#busy.size > 0) this.#events.after(STEP_MS, () => this.#step());
  }

  /** Returns the size of the packet. */
  #sendPacket({ from, to, queue }: Connection, roomBytes: number): number {
    const delayMs = this.#shapeOf(from).delayMs + this.#shapeOf(to).delayMs;
    let sentBytes = 0;
    while (queue.length > 0 && sentBytes < roomBytes) {
      const bytes = Math.min(queue[0].leftBytes, roomBytes - sentBytes);
      sentBytes += bytes;
      queue[0].leftBytes -= bytes;
      if (queue[0].leftBytes === 0) this.#events.after(delayMs, queue.shift().onArrived);
    }
    return sentBytes;
  }

  #notePending(name: string, pending: Queued): void {
    pending.steps += 1;
    const elapsedMs = pending.steps * STEP_MS;
    if (pending.limit !== undefined && elapsedMs >= pending.limit.ms) {
      this.#busy.delete(name);
      this.#events.after(0, pending.limit.onExpired);
    } else if (pending.steps % PROGRESS_STEPS === 0) {
      this.#events.after(0, () => pending.onArriving());
    }
  }
}
