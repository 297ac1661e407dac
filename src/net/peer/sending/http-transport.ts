/**
 * Sends Raft messages, calls and snapshots to peers over HTTP.
 *
 * A node opens four kinds of connection to each peer:
 *
 * - The main stream carries all Raft messages in order (message-sender.ts). It also carries the
 *   small calls that have a frame kind, such as forwarded writes (`PeerLink.call`).
 * - The heartbeat stream carries copies of heartbeats and of election messages while the main
 *   stream has a backlog (heartbeat-stream.ts).
 * - The call pool carries every other call as a POST request.
 * - The snapshot connection carries the chunks of one snapshot (snapshot-stream.ts).
 *
 * `transportLimits` derives six timeouts from Raft's timing:
 *
 * - `connectTimeoutMs`: a connection must open within this time.
 * - `messageTimeoutMs`: the main stream fails after this time without progress.
 * - `overtaking.stallMs`: heartbeats stop overtaking a backlog that has not moved for this time.
 * - `callTimeoutMs`: a call fails after this time without a response or progress.
 * - `requestTimeoutMs`: a call that must not be late fails after this time, despite progress.
 * - `snapshotProgressTimeoutMs`: a snapshot fails after this time without progress.
 */
import type { buildConnector, Dispatcher } from "undici";
import { assert } from "../../../lib/assert.ts";
import type { Histogram } from "../../../lib/histogram.ts";
import { isPeerUrl } from "../../../lib/url.nodejs.ts";
import type { Random } from "../../../lib/random.ts";
import { isPlainName } from "../../../lib/text.ts";
import { timeoutsFor } from "../../../lib/timeouts.ts";
import type { Message } from "../../../core/raft/message.ts";
import type { RaftOptions } from "../../../core/raft/options.ts";
import type { NodeId } from "../../../core/raft/types.ts";
import type { OvertakingLimits } from "./heartbeat-stream.ts";
import type { Identity, KnownPeer, RefusalCode } from "../wire/identity.ts";
import { MessageSender, type MessageStats } from "./message-sender.ts";
import type { OutboxLimits } from "./outbox.ts";
import { ALL_CALLS, type PeerCall, type PeerCalls } from "../wire/peer-calls.ts";
import { PeerCallError, PeerLink } from "./peer-link.ts";
import {
  MESSAGES_BODY_BYTES_MAX,
  MESSAGES_COUNT_MAX,
  SNAPSHOT_CHUNK_BYTES_MAX,
} from "../wire/protocol.ts";
import { type OutgoingSnapshot, type ReadAt, SnapshotStream } from "./snapshot-stream.ts";

export interface TransportOptions {
  readonly self: Identity;
  readonly limits: TransportLimits;
  readonly random: Random;
  readonly readAt: ReadAt;
  /** Creates the connector for a peer. Defaults to undici's own. */
  readonly connectorTo?: (peer: NodeId, timeoutMs: number) => buildConnector.connector;
  /**
   * Returns the index of the entry that added the peer to the cluster, or null if it is unknown.
   */
  epochOf(peer: NodeId): number | null;
  /** The peer's saved incarnation and start count, if any. */
  knownOf?(peer: NodeId): KnownPeer | null;
  /** Called when messages to the peer may be lost. */
  onUnreachable(peer: NodeId): void;
  /** Called when the peer has closed all its streams, and no new one could be opened. */
  onDisconnected?(peer: NodeId): void;
  /** Called when the peer rejects this node for a new reason. `text` is a log message. */
  onRefused(peer: NodeId, code: RefusalCode, text: string): void;
  /** Called repeatedly while a snapshot keeps failing. The text begins with the peer's name. */
  onSnapshotProblem?(problem: string): void;
}

export interface TransportLimits {
  readonly connectTimeoutMs: number;
  /** How long a stream may make no progress. See `transferTimeoutMs`. */
  readonly messageTimeoutMs: number;
  readonly overtaking: OvertakingLimits;
  /** The timeout of a call that the peer can serve from its own state. */
  readonly callTimeoutMs: number;
  /** The time limit of a call that must not be late. */
  readonly requestTimeoutMs: number;
  readonly outbox: OutboxLimits;
  readonly batchBytesMax: number;
  /** The bounds of the backoff after failed requests. */
  readonly backoffMinMs: number;
  readonly backoffMaxMs: number;
  /** How many calls to one peer can run at once; others wait. */
  readonly callConnectionsMax: number;
  readonly snapshotChunkBytesMax: number;
  readonly snapshotProgressTimeoutMs: number;
}

/**
 * Derives the transport's limits from Raft's timing. They ensure that a recovered peer is noticed
 * within a few heartbeats.
 */
export function transportLimits({
  heartbeatMs,
  electionMs,
}: Pick<RaftOptions, "heartbeatMs" | "electionMs">): TransportLimits {
  // Long enough that the transport never times out on a link that is fast enough for Raft.
  const timeoutMs = Math.max(10 * heartbeatMs, electionMs);
  const { peerMs, requestMs, transferMs } = timeoutsFor(electionMs);
  return {
    connectTimeoutMs: timeoutMs,
    messageTimeoutMs: timeoutMs,
    overtaking: { intervalMs: heartbeatMs / 2, stallMs: electionMs, keepAliveMs: requestMs / 2 },
    callTimeoutMs: peerMs,
    requestTimeoutMs: requestMs,
    // More than Raft sends while a narrow link carries its window, so that no append is dropped.
    outbox: { messages: MESSAGES_COUNT_MAX, bytes: 2 * MESSAGES_BODY_BYTES_MAX },
    batchBytesMax: 1024 * 1024, // A peer decodes a batch in one turn.
    backoffMinMs: heartbeatMs / 2,
    backoffMaxMs: 2 * heartbeatMs,
    callConnectionsMax: 16,
    snapshotChunkBytesMax: SNAPSHOT_CHUNK_BYTES_MAX,
    snapshotProgressTimeoutMs: transferMs,
  };
}

export interface PeerStats extends MessageStats {
  readonly roundTrips: Histogram;
  readonly isConnected: boolean;
}

interface Peer {
  readonly link: PeerLink;
  readonly messages: MessageSender;
  readonly calls: Dispatcher;
  snapshot: SnapshotStream | null;
}

/** Each peer has its own connections, queue and backoff, so a hung peer delays no other. */
export class HttpTransport {
  readonly calls: PeerCalls;
  readonly #options: TransportOptions;
  readonly #peers = new Map<NodeId, Peer>();
  /** Links to peers that have left or moved. Each closes when its in-flight calls finish. */
  readonly #leaving = new Set<PeerLink>();
  readonly #incoming = new Set<{ readonly peer: NodeId }>();
  #closed = false;

  constructor(options: TransportOptions) {
    const { self, limits } = options;
    assert(isPlainName(self.cluster), "invalid cluster name");
    assert(isPlainName(self.incarnation), "invalid incarnation");
    assert(limits.outbox.bytes >= limits.batchBytesMax, "the outbox is smaller than one batch");
    this.#options = options;
    const callers = ALL_CALLS.map(([name, call]) => [name, this.#callerOf(call)]);
    this.calls = Object.fromEntries(callers) as PeerCalls;
  }

  /**
   * Sets the peer URLs of all peers. If a peer has left or moved, its messages and snapshots are
   * cancelled, and its calls may finish. The URLs come from the log, so an invalid one only makes
   * its peer unreachable.
   */
  setPeers(urls: ReadonlyMap<NodeId, string>): void {
    if (this.#closed) return;
    for (const [id, peer] of this.#peers) if (urls.get(id) !== peer.link.url) this.#drop(id, peer);
    for (const [id, url] of urls) {
      if (!this.#peers.has(id) && isPeerUrl(url)) this.#peers.set(id, this.#createPeer(id, url));
    }
  }

  get callTimeoutMs(): number {
    return this.#options.limits.callTimeoutMs;
  }

  /** Queues the messages. Drops them if the peer has no address. */
  send(to: NodeId, messages: readonly Message[]): void {
    this.#peers.get(to)?.messages.send(messages);
  }

  /**
   * Ends the backoff for a peer that is known to be running again. Returns false if the peer was
   * not in backoff.
   */
  retryNow(peer: NodeId): boolean {
    return this.#peers.get(peer)?.messages.retryNow() ?? false;
  }

  /** Records a stream that the peer has opened to this node. Returns the function for its end. */
  noteIncomingStream(peer: NodeId): () => void {
    const stream = { peer };
    this.#incoming.add(stream);
    return () => {
      this.#incoming.delete(stream);
      this.#reportIfDisconnected(peer);
    };
  }

  /** Sends a snapshot file, and cancels any other to this peer. Calls `done` once. */
  sendSnapshot(to: NodeId, snapshot: OutgoingSnapshot, done: (ok: boolean) => void): void {
    const peer = this.#peers.get(to);
    if (peer === undefined) {
      queueMicrotask(() => done(false));
      return;
    }
    peer.snapshot?.cancel();
    const { readAt, random, limits } = this.#options;
    const stream = new SnapshotStream({
      link: peer.link,
      snapshot,
      readAt,
      random,
      chunkBytesMax: limits.snapshotChunkBytesMax,
      progressTimeoutMs: limits.snapshotProgressTimeoutMs,
      onProblem: (problem) => this.#options.onSnapshotProblem?.(problem),
      done,
    });
    peer.snapshot = stream;
    stream.start();
  }

  /** The newest format that the peer can read, from its last response; null before any response. */
  formatOf(peer: NodeId): number | null {
    return this.#peers.get(peer)?.link.format ?? null;
  }

  /** A learner or a recovering node asks for no stream, so only this shows it an older peer. */
  onOlderRequest(peer: NodeId): void {
    this.#peers.get(peer)?.link.onOlderRequest();
  }

  /** Whether a peer was last seen with a release that cannot share the cluster. */
  get hasOlderPeer(): boolean {
    return [...this.#peers.values()].some(({ link }) => link.isOlderRelease);
  }

  stats(): ReadonlyMap<NodeId, PeerStats> {
    return new Map(
      [...this.#peers].map(([id, { messages, link }]) => {
        const isConnected = link.openStream !== null;
        return [id, { ...messages.stats(), roundTrips: link.roundTrips, isConnected }];
      }),
    );
  }

  /** Closes all connections, so that running calls fail. Later messages are dropped. */
  async close(): Promise<void> {
    this.#closed = true;
    for (const [id, peer] of this.#peers) this.#drop(id, peer);
    await Promise.all([...this.#leaving].map((link) => link.close()));
  }

  /**
   * While a stream from the peer is open, the peer may be running behind a failed proxy. If it has
   * crashed, its last messages are still arriving, and would end an early election.
   */
  #reportIfDisconnected(id: NodeId): void {
    if (this.#peers.get(id)?.link.isDisconnected !== true) return;
    if (![...this.#incoming].some(({ peer }) => peer === id)) this.#options.onDisconnected?.(id);
  }

  #callerOf(call: PeerCall) {
    return (id: NodeId, request: unknown, timeoutMs: number): Promise<unknown> => {
      const peer = this.#peers.get(id);
      if (peer !== undefined) return peer.link.call(peer.calls, { call, request, timeoutMs });
      return Promise.reject(new PeerCallError(id, "no address is known", { sent: false }));
    };
  }

  #createPeer(id: NodeId, url: string): Peer {
    const { self, limits, random } = this.#options;
    const { connectTimeoutMs, backoffMinMs, backoffMaxMs } = limits;
    const link = new PeerLink({
      self,
      peer: id,
      url,
      connectTimeoutMs,
      requestTimeoutMs: limits.requestTimeoutMs,
      connector: this.#options.connectorTo?.(id, connectTimeoutMs) ?? null,
      epoch: () => this.#options.epochOf(id),
      known: () => this.#options.knownOf?.(id) ?? null,
      onRefused: (peer, code, text) => this.#options.onRefused(peer, code, text),
      onDisconnected: () => this.#reportIfDisconnected(id),
    });
    const messages = new MessageSender({
      link,
      outbox: limits.outbox,
      backoff: { minMs: backoffMinMs, maxMs: backoffMaxMs, random },
      batchBytesMax: limits.batchBytesMax,
      timeoutMs: limits.messageTimeoutMs,
      overtaking: limits.overtaking,
      onUnreachable: () => this.#options.onUnreachable(id),
    });
    return { link, messages, calls: link.connect(limits.callConnectionsMax), snapshot: null };
  }

  #drop(id: NodeId, peer: Peer): void {
    this.#peers.delete(id);
    peer.snapshot?.cancel();
    // Rejects only on a bug, and the unhandled rejection then exits the process.
    void this.#drainAndClose(peer);
  }

  /** Waits for in-flight calls first, because an interrupted write has an unknown outcome. */
  async #drainAndClose({ link, messages, calls }: Peer): Promise<void> {
    this.#leaving.add(link);
    await Promise.all([messages.close(), calls.close(), link.settled()]);
    await link.close();
    this.#leaving.delete(link);
  }
}
