/** Records peer requests, and replays them up to minutes later. */
import { connect } from "node:net";
import type { Prng } from "../../support/prng.ts";
import { PEER_CALLS } from "../../../src/net/peer/wire/peer-calls.ts";
import type { PeerProxy } from "../../support/peer-proxy.ts";
import { type RawRequest, RequestSplitter } from "./request-splitter.ts";

/**
 * Raft's own requests must tolerate any duplication. Forwarded writes are excluded: nodes send them
 * at most once, TCP never duplicates a whole request, and a duplicate would be a second write.
 */
const REPEATABLE: readonly string[] = [
  PEER_CALLS.messages.path,
  PEER_CALLS.readIndex.path,
  PEER_CALLS.hello.path,
  PEER_CALLS.snapshot.path,
  PEER_CALLS.digest.path,
];
const KEPT_MAX = 4_000;
const REQUEST_BYTES_MAX = 64 * 1024;
/** The timeout for a replay, because a paused node never responds. */
const CLIENT_TIMEOUT_MS = 3_000;

interface Recorded extends RawRequest {
  readonly at: number;
}

/** Records and replays the requests to one node. */
export class Replayer {
  /** The path of each replayed request. */
  readonly replayed: string[] = [];
  /** The age of the oldest replayed request. */
  oldestMs = 0;
  readonly #proxy: PeerProxy;
  readonly #random: Prng;
  readonly #kept: Recorded[] = [];

  constructor(proxy: PeerProxy, random: Prng) {
    this.#proxy = proxy;
    this.#random = random;
    proxy.tapWith(() => {
      const splitter = new RequestSplitter((request) => this.#record(request));
      return (chunk) => splitter.push(chunk);
    });
  }

  /**
   * Replays up to `count` random requests on new connections, and resolves when those close.
   * Requests from nodes that are currently partitioned away are skipped.
   */
  async replay(count: number): Promise<void> {
    const chosen: Recorded[] = [];
    for (let i = 0; i < count && this.#kept.length > 0; i++) {
      const one = this.#random.pick(this.#kept);
      if (this.#proxy.deliversFrom(one.from)) chosen.push(one);
    }
    if (chosen.length === 0) return;
    for (const { path, at } of chosen) {
      this.replayed.push(path);
      this.oldestMs = Math.max(this.oldestMs, performance.now() - at);
    }
    // A stream takes over its connection, so no other request can follow it.
    const isStream = ({ path }: Recorded) => path === PEER_CALLS.messages.path;
    const posts = Buffer.concat(chosen.filter((one) => !isStream(one)).map(({ bytes }) => bytes));
    const connections = [posts, ...chosen.filter(isStream).map(({ bytes }) => bytes)];
    await Promise.all(connections.map((bytes) => sendAll(this.#proxy.target, bytes)));
  }

  /** Once the buffer is full, each new request replaces a random one, so a few get very old. */
  #record(request: RawRequest): void {
    if (!REPEATABLE.includes(request.path) || request.bytes.length > REQUEST_BYTES_MAX) return;
    const recorded = { ...request, at: performance.now() };
    if (this.#kept.length < KEPT_MAX) this.#kept.push(recorded);
    else this.#kept[this.#random.below(KEPT_MAX)] = recorded;
  }
}

function sendAll(port: number, bytes: Buffer): Promise<void> {
  return new Promise((resolve) => {
    const socket = connect(port, "127.0.0.1");
    const timer = setTimeout(() => socket.destroy(), CLIENT_TIMEOUT_MS);
    // A node that is down refuses the connection, and the requests are lost.
    socket.on("error", () => socket.destroy());
    socket.on("close", () => {
      clearTimeout(timer);
      resolve();
    });
    socket.resume();
    socket.end(bytes);
  });
}
