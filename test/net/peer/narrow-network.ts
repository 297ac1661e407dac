/**
 * Connections on loopback that pass links of limited bandwidth, on a simulated clock. A link
 * accepts all bytes at once, as large kernel buffers do, so a sender's socket shows no progress.
 */
import { connect, type Socket } from "node:net";
import { setImmediate as nextTurn } from "node:timers/promises";
import { vi } from "vitest";
import type { Lab } from "./peers.ts";

const STEP_MS = 20;
/** Enough turns of the event loop for bytes to reach a handler, and for its response to return. */
const TURNS_PER_STEP = 4;
const PACKET_BYTES = 1_500;

export interface LinkShape {
  readonly mbits: number;
  readonly latencyMs?: number;
  /** The size of the queue that all connections share, in order of arrival. */
  readonly queueBytes?: number;
}

/** One direction of one connection. A null chunk closes it. */
interface Flow {
  readonly to: Socket;
  readonly unsent: (Buffer | null)[];
  isHung: boolean;
}

interface Packet {
  readonly flow: Flow;
  readonly bytes: Buffer | null;
}

/** A bottleneck. Its connections take turns to fill its queue. */
export class Link {
  /** The bytes that have crossed the link. */
  carried = 0;
  /** A dead link delivers nothing, and closes no connection. */
  isDead = false;
  /** A connection hangs at its first full packet, as on a path whose MTU is too small. */
  losesFullPackets = false;
  shape: LinkShape;
  readonly #flows = new Set<Flow>();
  readonly #queue: Packet[] = [];
  readonly #travelling: (Packet & { readonly arrivesAt: number })[] = [];
  #queuedBytes = 0;

  constructor(shape: LinkShape) {
    this.shape = shape;
  }

  carry(from: Socket, to: Socket): void {
    const flow: Flow = { to, unsent: [], isHung: false };
    const push = (chunk: Buffer | null): void => {
      flow.unsent.push(chunk);
      this.#flows.add(flow);
    };
    from.on("data", push).on("close", () => push(null));
  }

  step(): void {
    if (this.isDead) return;
    const { mbits, latencyMs = 0 } = this.shape;
    const now = performance.now();
    let budget = mbits * 125 * STEP_MS;
    while (budget > 0) {
      this.#fillQueue();
      const packet = this.#queue.shift();
      if (packet === undefined) break;
      const size = packet.bytes?.length ?? 0;
      this.#queuedBytes -= size;
      this.carried += size;
      budget -= size;
      this.#travelling.push({ ...packet, arrivesAt: now + latencyMs });
    }
    this.#deliver(now);
  }

  #fillQueue(): void {
    const { queueBytes = PACKET_BYTES } = this.shape;
    // A flow that is added again is visited again, after all others.
    for (const flow of this.#flows) {
      if (this.#queuedBytes >= queueBytes) return;
      this.#flows.delete(flow);
      const chunk = flow.unsent.shift();
      flow.isHung ||= this.losesFullPackets && (chunk?.length ?? 0) >= PACKET_BYTES;
      if (chunk === undefined || flow.to.destroyed || flow.isHung) continue;
      const bytes = chunk?.subarray(0, PACKET_BYTES) ?? null;
      if (chunk !== null && chunk.length > PACKET_BYTES)
        flow.unsent.unshift(chunk.subarray(PACKET_BYTES));
      this.#queue.push({ flow, bytes });
      this.#queuedBytes += bytes?.length ?? 0;
      if (flow.unsent.length > 0) this.#flows.add(flow);
    }
  }

  #deliver(now: number): void {
    const later = this.#travelling.findIndex(({ arrivesAt }) => arrivesAt > now);
    const arrived = this.#travelling.splice(0, later < 0 ? this.#travelling.length : later);
    for (const [{ to }, packets] of Map.groupBy(arrived, ({ flow }) => flow)) {
      if (to.writable) to.write(Buffer.concat(packets.flatMap(({ bytes }) => bytes ?? [])));
      if (packets.at(-1)?.bytes === null) to.end();
    }
  }
}

/** Replaces the timers and `performance.now` until it is disposed. */
export class NarrowNetwork implements Disposable {
  /** The server's end of each connection that was opened. */
  readonly connections: Socket[] = [];
  readonly #lab: Lab;
  readonly #links = new Set<Link>();

  constructor(lab: Lab) {
    this.#lab = lab;
    vi.useFakeTimers({
      toFake: ["setTimeout", "clearTimeout", "setInterval", "clearInterval", "performance"],
    });
  }

  /** Returns a URL that leads to the port. Requests cross `there`, and responses cross `back`. */
  async route(port: number, there: Link, back: Link): Promise<string> {
    this.#links.add(there).add(back);
    const { url } = await this.#lab.raw((near) => {
      const far = connect({ port, host: "127.0.0.1", noDelay: true });
      far.on("error", () => far.destroy());
      this.connections.push(far);
      near.setNoDelay(true);
      there.carry(near, far);
      back.carry(far, near);
    });
    return url;
  }

  /** Closes all connections, and discards what they have not sent. */
  reset(): void {
    for (const socket of this.connections) socket.destroy();
  }

  /** Lets time pass until `isDone` or for `limitMs`. Returns the time that has passed. */
  async run(limitMs: number, isDone: () => boolean = () => false): Promise<number> {
    let passedMs = 0;
    for (; passedMs < limitMs && !isDone(); passedMs += STEP_MS) {
      for (const link of this.#links) link.step();
      for (let turn = 0; turn < TURNS_PER_STEP; turn++) await nextTurn();
      vi.advanceTimersByTime(STEP_MS);
    }
    return passedMs;
  }

  [Symbol.dispose](): void {
    vi.useRealTimers();
    this.reset();
  }
}
