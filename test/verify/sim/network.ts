/**
 * A simulated network that drops, duplicates, delays and reorders messages. Each direction of a
 * link can be cut, stalled or saturated.
 */
import type { Transport } from "../../../src/core/driver/interfaces.ts";
import type { ChunkResponse, SnapshotChunk } from "../../../src/core/driver/incoming-snapshot.ts";
import type { Message } from "../../../src/core/raft/message.ts";
import type { NodeId, Term } from "../../../src/core/raft/types.ts";
import { messageBytes } from "../../../src/net/peer/wire/codec.ts";
import {
  BACKLOG_BYTES,
  isHeartbeat,
  isUrgent,
} from "../../../src/net/peer/sending/heartbeat-stream.ts";
import type { Sender } from "../../../src/net/peer/wire/identity.ts";
import type { Prng } from "../../support/prng.ts";
import type { EventQueue } from "./events.ts";
import type { Payload, SimLinks } from "./links.ts";
import type { SimOptions } from "./options.ts";
import type { RareStateCounter } from "./rare-state-counter.ts";

/** A node's handlers for incoming messages. */
export interface Receiver {
  /** `sender` is the identity that the sender claims. */
  receive(message: Message, sender: Sender): void;
  /** A large message or request from the peer is still arriving. */
  arriving(peer: NodeId): void;
  /** The peer's connection has ended, and no new one could be opened. */
  disconnected(peer: NodeId): void;
  /** Calls `handle` once the sender of a peer call is admitted. */
  admit(sender: Sender, handle: () => void): void;
  /** Handles the hello that peers send every second. */
  hello(sender: Sender): void;
  /** A peer rejected `asSender` because it has seen a later start of this node. */
  refused(asSender: Sender): void;
  receiveSnapshot(
    chunk: SnapshotChunk,
    sender: Sender,
    answer: (answer: ChunkResponse) => void,
  ): void;
}

/** The sending node, which also provides the snapshot files to transfer. */
export interface Source {
  readonly id: NodeId;
  /** The identity that the node currently sends. */
  presents(): Sender;
  readAt(name: string, at: { offset: number; length: number }, done: ReadDone): void;
  /** Called when the peer is unreachable. */
  unreachable(peer: NodeId): void;
}

type ReadDone = (bytes: Uint8Array) => void;

const SNAPSHOT_TIMEOUT_MS = 500;
const SNAPSHOT_TRIES = 3;
const SNAPSHOT_REPEATS_MAX = 8;
const MINUTE_MS = 60_000;
const SMALL_CALL: Payload = { bytes: 100, lane: "responses" };

export class SimNetwork {
  private readonly events: EventQueue;
  private readonly random: Prng;
  private readonly options: SimOptions;
  private readonly sometimes: RareStateCounter | null;
  private readonly receivers = new Map<NodeId, Receiver>();
  /** The number of machines that have used each name. */
  private readonly machines = new Map<NodeId, number>();
  /** If set, bandwidth and fixed delays replace the random delays, losses and duplicates. */
  links: SimLinks | null = null;
  private cut = new Set<string>();
  /** The time until which each stalled link delays its messages. */
  private clogs = new Map<string, number>();
  /** The number of in-flight messages on each link. */
  private readonly inFlight = new Map<string, number>();
  private isHealed = false;
  /** The names and incarnations that real nodes have used, as opposed to forged ones. */
  private readonly presented = new Set<string>();

  constructor(
    events: EventQueue,
    random: Prng,
    { options, sometimes = null }: { options: SimOptions; sometimes?: RareStateCounter | null },
  ) {
    this.events = events;
    this.random = random;
    this.options = options;
    this.sometimes = sometimes;
  }

  get healed(): boolean {
    return this.isHealed;
  }

  /** Ends all network faults. Duplicates that are already in flight still arrive. */
  heal(): void {
    this.isHealed = true;
    this.cut = new Set();
    this.clogs = new Map();
  }

  present(id: NodeId, incarnation: string): void {
    this.presented.add(`${id} ${incarnation}`);
  }

  /** Whether a real node has used this identity. Production nodes verify this with their peers. */
  isGenuine({ from, incarnation }: Pick<Sender, "from" | "incarnation">): boolean {
    return this.presented.has(`${from} ${incarnation}`);
  }

  /** Whether any link is cut. */
  get isCut(): boolean {
    return this.cut.size > 0;
  }

  isConnected(id: NodeId): boolean {
    return this.receivers.has(id);
  }

  connect(id: NodeId, receiver: Receiver | null): void {
    if (receiver === null) this.receivers.delete(id);
    else this.receivers.set(id, receiver);
  }

  /** Ends the connections of a killed process. Its peers notice that after its last message. */
  endConnections(peer: NodeId): void {
    if (!this.options.endsConnections) return;
    const options = { once: true, payload: { ...SMALL_CALL, lane: "main" } } as const;
    const afterMs = this.links === null ? this.options.delayMaxMs + 1 : 0;
    for (const id of this.receivers.keys()) {
      const notify = () => this.deliver(peer, id, (each) => each.disconnected(peer), options);
      this.events.after(afterMs, notify);
    }
  }

  /** Gives the name to a new machine, and drops messages in flight to the old one. */
  replace(id: NodeId): void {
    this.machines.set(id, this.machineOf(id) + 1);
  }

  private machineOf(id: NodeId): number {
    return this.machines.get(id) ?? 0;
  }

  /** Cuts these links, given as `from>to`, and restores all others. */
  partition(links: Iterable<string>): void {
    this.cut = new Set(links);
  }

  /** Delays the link's messages until the given time. */
  clog(link: string, until: number): void {
    this.clogs.set(link, until);
  }

  transportOf(source: Source): Transport {
    const transfers = new Map<NodeId, Transfer>();
    return {
      send: (to, messages) => this.send(source, to, messages),
      sendSnapshot: (to, { name, bytes, term }, done) => {
        // As in production, a new transfer cancels the previous one to the same peer.
        transfers.get(to)?.end(false);
        const transfer = new Transfer({ source, to, name, bytes, term: term as Term }, done);
        transfers.set(to, transfer);
        this.sendChunk(transfer, { offset: 0, triesLeft: SNAPSHOT_TRIES });
      },
    };
  }

  private send(source: Source, to: NodeId, messages: readonly Message[]): void {
    if (!this.receivers.has(to)) this.events.after(1, () => source.unreachable(to));
    const presented = source.presents();
    for (const message of messages) {
      const arrive = (receiver: Receiver) => receiver.receive(message, presented);
      const bytes = messageBytes(message);
      this.deliver(source.id, to, arrive, { payload: { bytes, lane: "main" } });
      if (this.overtakes(message))
        this.deliver(source.id, to, arrive, { payload: { bytes, lane: "heartbeats" } });
    }
  }

  private overtakes(message: Message): boolean {
    if (this.links === null || !(isHeartbeat(message) || isUrgent(message))) return false;
    return this.links.backlogBytes(message.from, message.to) >= BACKLOG_BYTES;
  }

  /** Delivers a message zero, one or two times. `once` disables duplicates. */
  deliver(
    from: NodeId,
    to: NodeId,
    arrive: (receiver: Receiver) => void,
    { once = false, payload = SMALL_CALL }: { once?: boolean; payload?: Payload } = {},
  ): void {
    const { random, options } = this;
    const way = { from, to, arrive };
    if (this.links !== null) {
      const onArriving = () => this.receivers.get(to)?.arriving(from);
      const onArrived = () => this.carry(way, 0);
      return this.links.send(from, to, { ...payload, onArriving, onArrived });
    }
    if (this.isHealed || !random.chance(options.lossPercent)) this.carry(way, this.delay());
    if (this.isHealed || once || !random.chance(options.repeatPercent)) return;
    this.carry(way, random.between(1, options.repeatDelayMaxMs));
  }

  private carry({ from, to, arrive }: Delivery, delayMs: number): void {
    const link = `${from}>${to}`;
    const load = this.inFlight.get(link) ?? 0;
    if (!this.isHealed && load >= this.options.linkMessagesMax) {
      this.sometimes?.saw("a link was full");
      return;
    }
    // A long-delayed duplicate sits in a buffer, so it does not use link capacity.
    const takesRoom = delayMs <= this.options.delayMaxMs;
    if (takesRoom) this.inFlight.set(link, load + 1);
    const machine = this.machineOf(to);
    const clogged = Math.max(0, (this.clogs.get(link) ?? 0) - this.events.now);
    this.events.after(delayMs + clogged, () => {
      if (takesRoom) this.inFlight.set(link, (this.inFlight.get(link) ?? 1) - 1);
      const receiver = this.receivers.get(to);
      if (receiver === undefined || this.cut.has(link)) return;
      if (this.machineOf(to) !== machine) return;
      if (delayMs > MINUTE_MS) this.sometimes?.saw("a message arrived a minute late");
      arrive(receiver);
    });
  }

  private sendChunk(transfer: Transfer, at: ChunkAttempt): void {
    const { source, to, name, bytes, term } = transfer;
    if (at.triesLeft === 0 || transfer.repeats > SNAPSHOT_REPEATS_MAX) transfer.end(false);
    if (transfer.isOver) return;
    const length = Math.min(this.options.snapshotChunkBytes, bytes - at.offset);
    source.readAt(name, { offset: at.offset, length }, (data) => {
      let answered = false;
      const onResponse = (answer: ChunkResponse) => {
        if (answered) return;
        answered = true;
        if (answer.type === "refused") return transfer.end(false);
        if (answer.offset >= bytes) return transfer.end(true);
        if (answer.offset <= at.offset) transfer.repeats += 1;
        this.sendChunk(transfer, { offset: answer.offset, triesLeft: SNAPSHOT_TRIES });
      };
      this.events.after(SNAPSHOT_TIMEOUT_MS, () => {
        if (answered) return;
        answered = true;
        this.sendChunk(transfer, { offset: at.offset, triesLeft: at.triesLeft - 1 });
      });
      const chunk = { from: source.id, term, name, bytes, offset: at.offset, data };
      const presented = source.presents();
      const arrive = (receiver: Receiver) =>
        receiver.receiveSnapshot(chunk, presented, (answer) =>
          this.deliver(to, source.id, () => onResponse(answer)),
        );
      this.deliver(source.id, to, arrive, { payload: { bytes: length, lane: "request" } });
    });
  }

  private delay(): number {
    return this.random.between(0, this.options.delayMaxMs);
  }
}

/** A message in flight. */
interface Delivery {
  readonly from: NodeId;
  readonly to: NodeId;
  readonly arrive: (receiver: Receiver) => void;
}

/** The offset of the next chunk, and its remaining attempts. */
interface ChunkAttempt {
  readonly offset: number;
  readonly triesLeft: number;
}

interface TransferOptions {
  readonly source: Source;
  readonly to: NodeId;
  readonly name: string;
  readonly bytes: number;
  readonly term: Term;
}

/** A snapshot transfer in progress. */
class Transfer implements TransferOptions {
  readonly source: Source;
  readonly to: NodeId;
  readonly name: string;
  readonly bytes: number;
  readonly term: Term;
  /** The number of times that the receiver has requested data again. */
  repeats = 0;
  isOver = false;
  private readonly done: (ok: boolean) => void;

  constructor(options: TransferOptions, done: (ok: boolean) => void) {
    this.source = options.source;
    this.to = options.to;
    this.name = options.name;
    this.bytes = options.bytes;
    this.term = options.term;
    this.done = done;
  }

  end(ok: boolean): void {
    if (this.isOver) return;
    this.isOver = true;
    this.done(ok);
  }
}
