/** A TCP proxy in front of a node's peer port. It injects partitions, delays and resets. */
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";

/** The range of the random delay of each chunk, in both directions. Order is preserved. */
export interface Delay {
  readonly minMs: number;
  readonly maxMs: number;
}

/** Receives the request bytes of one connection. */
export type Tap = (chunk: Buffer) => void;

/** Changes a chunk on a connection that the node `from` has opened. */
export type Rewrite = (chunk: Buffer, from: string, side: "request" | "response") => Buffer;

interface Connection {
  from: string;
  readonly far: Socket;
}

/** The name in the `quorate-from` header of a request, or the peer URL that etcd sends. */
export function senderOf(chunk: Buffer): string | null {
  return /^(?:quorate-from|x-peerurls): (\S+)/im.exec(chunk.toString("latin1"))?.[1] ?? null;
}

/**
 * The traffic of a partitioned node is dropped while its connections stay open, as when a cable is
 * pulled. `heal` closes those connections.
 */
export class PeerProxy {
  readonly target: number;
  readonly #server: Server;
  readonly #connections = new Map<Socket, Connection>();
  /** The nodes whose requests are dropped, and the nodes whose responses are dropped. */
  readonly #droppingRequests = new Set<string>();
  readonly #droppingResponses = new Set<string>();
  #delay: Delay | null = null;
  #newTap: () => Tap = () => () => {};
  #rewrite: Rewrite = (chunk) => chunk;

  constructor(targetPort: number) {
    this.target = targetPort;
    this.#server = createServer((near) => this.#accept(near));
  }

  async listen(port = 0): Promise<number> {
    this.#server.listen(port, "127.0.0.1");
    await once(this.#server, "listening");
    return (this.#server.address() as AddressInfo).port;
  }

  /** Creates a tap for each new connection. Taps also see bytes that are dropped. */
  tapWith(newTap: () => Tap): void {
    this.#newTap = newTap;
  }

  rewriteWith(rewrite: Rewrite): void {
    this.#rewrite = rewrite;
  }

  /** Drops all requests from this node, and all responses to it. */
  cut(from: string): void {
    this.dropRequests(from);
    this.dropResponses(from);
  }

  dropRequests(from: string): void {
    this.#droppingRequests.add(from);
  }

  /** Delivers this node's requests, but drops the responses. */
  dropResponses(from: string): void {
    this.#droppingResponses.add(from);
  }

  /** Whether this node's requests get through. */
  deliversFrom(from: string): boolean {
    return !this.#droppingRequests.has(from);
  }

  /** Delays all further traffic. Null removes the delay. */
  slowDown(delay: Delay | null): void {
    this.#delay = delay;
  }

  /** Aborts all open connections with a TCP reset. */
  reset(): void {
    for (const [near, { far }] of this.#connections) {
      near.resetAndDestroy();
      far.resetAndDestroy();
    }
  }

  heal(): void {
    for (const [near, { from, far }] of this.#connections) {
      if (!this.#droppingRequests.has(from) && !this.#droppingResponses.has(from)) continue;
      near.destroy();
      far.destroy();
    }
    this.#droppingRequests.clear();
    this.#droppingResponses.clear();
    this.#delay = null;
  }

  close(): void {
    for (const [near, { far }] of this.#connections) {
      near.destroy();
      far.destroy();
    }
    this.#server.close();
  }

  #accept(near: Socket): void {
    const far = connect(this.target, "127.0.0.1");
    const connection: Connection = { from: "", far };
    this.#connections.set(near, connection);
    const tap = this.#newTap();
    const end = () => {
      near.destroy();
      far.destroy();
      this.#connections.delete(near);
    };
    for (const socket of [near, far]) socket.on("error", end).on("close", end);
    const toFar = this.#pipe(far, () => this.#droppingRequests.has(connection.from));
    const toNear = this.#pipe(near, () => this.#droppingResponses.has(connection.from));
    near.on("data", (chunk: Buffer) => {
      connection.from = senderOf(chunk) ?? connection.from;
      tap(chunk);
      toFar(this.#rewrite(chunk, connection.from, "request"));
    });
    far.on("data", (chunk: Buffer) => toNear(this.#rewrite(chunk, connection.from, "response")));
  }

  /** Returns a function that writes chunks to `to` in order, each after its delay. */
  #pipe(to: Socket, isCut: () => boolean): (chunk: Buffer) => void {
    const waiting: Buffer[] = [];
    let lastAt = 0;
    const writeNext = () => {
      const chunk = waiting.shift();
      if (chunk !== undefined && !isCut() && !to.destroyed) to.write(chunk);
    };
    return (chunk) => {
      const now = performance.now();
      const { minMs, maxMs } = this.#delay ?? { minMs: 0, maxMs: 0 };
      lastAt = Math.max(lastAt, now + minMs + Math.random() * (maxMs - minMs));
      waiting.push(chunk);
      // Timers of different lengths may fire in any order, so each one writes the oldest chunk.
      if (lastAt <= now) writeNext();
      else setTimeout(writeNext, lastAt - now);
    };
  }
}
