/**
 * Sends a snapshot file to a peer, in chunks, over its own connection.
 *
 * The receiver says which offset it needs next, so a lost response, a repeated chunk or a restart
 * of either node costs only the missing part. The transfer fails if it makes no progress for a
 * while, or if the receiver asks for the same data too often. Its total time has no limit.
 */
import type { Dispatcher } from "undici";
import { assert } from "../../../lib/assert.ts";
import type { Random } from "../../../lib/random.ts";
import { asTerm } from "../../../core/raft/types.ts";
import { Backoff } from "./backoff.ts";
import type { ChunkReply } from "../wire/call-schemas.ts";
import { PEER_CALLS } from "../wire/peer-calls.ts";
import { PeerCallError, type PeerLink } from "./peer-link.ts";
import { SNAPSHOT_CHUNK_BYTES_MAX } from "../wire/protocol.ts";

/** A snapshot file, and the term in which the sender leads. */
export interface OutgoingSnapshot {
  readonly name: string;
  readonly bytes: number;
  readonly term: number;
}

/** Reads up to `length` bytes of a file; fewer at its end. `done` is not called after a failure. */
export type ReadAt = (
  name: string,
  at: { offset: number; length: number },
  done: (bytes: Uint8Array) => void,
) => void;

export interface SnapshotStreamOptions {
  readonly link: PeerLink;
  readonly snapshot: OutgoingSnapshot;
  readonly readAt: ReadAt;
  readonly random: Random;
  readonly chunkBytesMax: number;
  /**
   * A chunk is not sent again after this long. One attempt fails after a third of it in which no
   * bytes arrive.
   */
  readonly progressTimeoutMs: number;
  /** Called with the cause whenever the transfer fails in a way that is likely to recur. */
  onProblem(problem: string): void;
  /** Called once, with whether the peer has the whole file. */
  done(ok: boolean): void;
}

/** How often the receiver may ask for data that it was sent before. */
const REPEATS_MAX = 8;
const ATTEMPTS = 3;
const BACKOFF_MIN_MS = 50;

export class SnapshotStream {
  readonly #options: SnapshotStreamOptions;
  readonly #connection: Dispatcher;
  readonly #closing = new AbortController();
  #finished = false;

  constructor(options: SnapshotStreamOptions) {
    assert(options.snapshot.bytes > 0, "the snapshot is empty");
    this.#options = options;
    this.#connection = options.link.connect(1);
  }

  start(): void {
    // Rejects only on a bug, and the unhandled rejection then exits the process.
    void this.#run().then((ok) => this.#finish(ok));
  }

  /** Calls `done(false)`, unless `done` was called. */
  cancel(): void {
    this.#finish(false);
  }

  #finish(ok: boolean): void {
    if (this.#finished) return;
    this.#finished = true;
    this.#closing.abort();
    void this.#options.link.disconnect(this.#connection);
    this.#options.done(ok);
  }

  async #run(): Promise<boolean> {
    const { link, snapshot, progressTimeoutMs } = this.#options;
    let offset = 0;
    let repeats = 0;
    let next = this.#read(offset);
    while (offset < snapshot.bytes) {
      const data = await next;
      if (data.length === 0) return false; // The file is shorter than expected.
      // The disk reads the next chunk while this one is sent.
      const end = offset + data.length;
      if (end < snapshot.bytes && !this.#finished) next = this.#read(end);
      const giveUpAt = performance.now() + progressTimeoutMs;
      const reply = await this.#sendUntil(giveUpAt, { offset, data });
      if (reply?.type === "refused" && reply.reason === "no_space") await this.#waitForSpace();
      if (reply?.type !== "want") return false;
      if (reply.offset <= offset) repeats += 1;
      if (repeats > REPEATS_MAX) {
        this.#options.onProblem(`${link.peer}: it keeps asking for the same data`);
        return false;
      }
      offset = reply.offset;
      if (offset !== end && offset < snapshot.bytes) next = this.#read(offset);
    }
    return true;
  }

  /** Delays the failure, because Raft starts the next transfer at once. */
  #waitForSpace(): Promise<void> {
    const { link, random, progressTimeoutMs } = this.#options;
    this.#options.onProblem(`${link.peer}: its disk has no space for the snapshot`);
    const ms = progressTimeoutMs / ATTEMPTS;
    return new Backoff({ minMs: ms, maxMs: ms, random }).wait(this.#closing.signal);
  }

  /** Resends the chunk until the peer responds. Resolves to null on timeout. */
  async #sendUntil(giveUpAt: number, part: Part): Promise<ChunkReply | null> {
    const { random, progressTimeoutMs } = this.#options;
    const attemptMs = Math.ceil(progressTimeoutMs / ATTEMPTS);
    const backoff = new Backoff({ minMs: BACKOFF_MIN_MS, maxMs: attemptMs, random });
    for (let attempt = 1; ; attempt++) {
      const leftMs = Math.ceil(giveUpAt - performance.now());
      if (leftMs <= 0 || this.#finished) return null;
      const reply = await this.#send(part, Math.min(attemptMs, leftMs));
      if (!(reply instanceof PeerCallError)) return reply;
      if (attempt > 1 && !this.#finished) this.#options.onProblem(reply.message);
      await backoff.wait(this.#closing.signal);
    }
  }

  async #send({ offset, data }: Part, timeoutMs: number): Promise<ChunkReply | PeerCallError> {
    const { link, snapshot } = this.#options;
    const { name, bytes } = snapshot;
    const request = { term: asTerm(snapshot.term), name, bytes, offset, data };
    try {
      return await link.call(this.#connection, { call: PEER_CALLS.snapshot, request, timeoutMs });
    } catch (error) {
      if (error instanceof PeerCallError) return error;
      throw error;
    }
  }

  #read(offset: number): Promise<Uint8Array> {
    const { snapshot, readAt, chunkBytesMax } = this.#options;
    const chunk = Math.min(chunkBytesMax, SNAPSHOT_CHUNK_BYTES_MAX);
    const length = Math.min(chunk, snapshot.bytes - offset);
    return new Promise((resolve) => readAt(snapshot.name, { offset, length }, resolve));
  }
}

interface Part {
  readonly offset: number;
  readonly data: Uint8Array;
}
