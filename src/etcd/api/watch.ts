/**
 * etcd's Watch service, which multiplexes watches on one stream.
 *
 * If a watch is catching up, or starts at a future revision, a progress request gets its response
 * once that watch is current. etcd ignores such a request. A watch whose client must sign in again
 * can get a progress notification before its stream ends, even without `progress_notify`.
 */
import type { MessageInitShape } from "@bufbuild/protobuf";
import { BinaryReader } from "@bufbuild/protobuf/wire";
import { BOUND_BYTES_MAX } from "../../core/kv/mvcc/key.ts";
import { isLive } from "../../core/kv/mvcc/version.ts";
import { UNRESERVED_BYTES_MAX } from "../../net/request/limits.ts";
import { bytesOfEvent, type Fragment } from "../../core/watch/batch.ts";
import type { Watch as OpenWatch, WatchOptions, WatchRefusal } from "../../core/watch/hub.ts";
import { EVENT_KINDS, type EventKind, type WatchEvent } from "../../core/watch/selection.ts";
import type { WatchSink, WatchFailure } from "../../core/watch/watcher.ts";
import { accessRefused, needsSignIn } from "../../service/refusals.ts";
import type { Backend } from "./backend.ts";
import type { Exchange, Handlers } from "./exchange.ts";
import { encodeMessage, keyRangeOf } from "./messages.ts";
import {
  Event_EventType as EventType,
  type Watch,
  type WatchCreateRequest,
  WatchCreateRequest_FilterType as Filter,
  type WatchRequest,
  type WatchRequestSchema,
  WatchResponseSchema,
} from "../proto/etcd_pb.ts";
import { asRpcError, etcdError, formatRpcError } from "./errors.ts";
import { Code, RpcError } from "../../net/grpc/status.ts";
import { MessageWriter, withHeader } from "./encoding.ts";
import { WatchStart } from "./watch-start.ts";
import { entryFields, type FieldWriter } from "../files/protobuf.ts";

type Response = MessageInitShape<typeof WatchResponseSchema>;

/** The watch id of stream-level responses: rejections and progress notifications. */
const NO_WATCH = -1n;
const FIRST_KEY = Uint8Array.of(0);
const FRAGMENT_FLAG = encodeMessage(WatchResponseSchema, { fragment: true });
const NO_BYTES = new Uint8Array(0);
const EVENTS_FIELD = 11;
const MIB = 1024 * 1024;
/**
 * Many clients refuse messages above 4 MiB. A message holds whole revisions, so a larger revision
 * is split only for clients that ask for fragments.
 */
const MESSAGE_BYTES = 3 * MIB;
/** As in etcd, for clients that ask for fragments. */
const FRAGMENT_BYTES = 2 * MIB;

export function watchHandlers(backend: Backend, progressMs: number): Handlers<typeof Watch> {
  const shared = { backend, progressMs, assembling: new Set<StreamWatch>() };
  return { watch: (exchange) => new WatchStream(shared, exchange).begin() };
}

interface WatchDeps {
  readonly backend: Backend;
  readonly progressMs: number;
  /**
   * The watches that are buffering a revision larger than one message, until their clients read it.
   * The oldest may exceed the memory budget, so that they cannot deadlock each other.
   */
  readonly assembling: Set<StreamWatch>;
}

interface Progress {
  /** The watches that have not reported their progress yet. */
  readonly unconfirmed: Set<StreamWatch>;
  /** The lowest reported revision. Every confirmed watch has sent all its events up to it. */
  revision: number;
}

class WatchStream {
  readonly backend: Backend;
  readonly #exchange: Exchange<typeof WatchRequestSchema>;
  readonly #progressMs: number;
  readonly #assembling: Set<StreamWatch>;
  readonly #watches = new Map<bigint, StreamWatch>();
  /** The pending progress request, if any. */
  #progress: Progress | null = null;
  #nextId = 0n;
  #header: { readonly revision: number; readonly bytes: Uint8Array } | null = null;
  #isFull = false;

  constructor(
    { backend, progressMs, assembling }: WatchDeps,
    exchange: Exchange<typeof WatchRequestSchema>,
  ) {
    this.#assembling = assembling;
    this.backend = backend;
    this.#exchange = exchange;
    this.#progressMs = progressMs;
  }

  begin(): void {
    this.#exchange.onClose(() => {
      for (const watch of this.#watches.values()) watch.close();
    });
    const start = new WatchStart(
      this.backend.service,
      (request, revision) => this.#onRequest(request, revision),
      () => this.#watches.size > 0,
    );
    // A client that half-closes the stream still receives its events.
    this.#exchange.receive((request) => start.onRequest(request));
  }

  /** Returns false if the sender must wait for the client to read. */
  send(response: Response): boolean {
    return this.sendEncoded(encodeMessage(WatchResponseSchema, response));
  }

  sendEncoded(...parts: readonly Uint8Array[]): boolean {
    const canSendMore = this.#exchange.send(...parts);
    if (!canSendMore) this.#pause();
    return canSendMore;
  }

  /** Encodes a header-only response. It is cached, because most watches send the same revision. */
  headerOf(revision: number): Uint8Array {
    if (this.#header?.revision !== revision) {
      const bytes = withHeader(this.backend.header(revision)).whole();
      this.#header = { revision, bytes };
    }
    return this.#header.bytes;
  }

  /** Whether there is memory for more events and the client keeps up. */
  hasRoom(watch: StreamWatch): boolean {
    if (watch.isAssembling && this.#assembling.values().next().value === watch) return true;
    if (!this.#isFull && !this.#exchange.scope.response.hasRoom()) this.#pause();
    return !this.#isFull;
  }

  /** Counts part of a revision against the budget until the returned function is called. */
  hold(watch: StreamWatch, part: Uint8Array): () => void {
    this.#assembling.add(watch);
    return this.#exchange.scope.response.hold(part);
  }

  /** Lets the next watch buffer its large revision, once this stream has drained. */
  endAssembly(watch: StreamWatch, { isSent }: { readonly isSent: boolean }): void {
    if ((isSent && this.#isFull) || !this.#assembling.delete(watch)) return;
    this.#assembling.values().next().value?.drained();
  }

  /** Records that the watch has sent all its events up to `revision`. */
  confirm(watch: StreamWatch, revision: number): boolean {
    if (this.#progress?.unconfirmed.delete(watch) !== true) return false;
    this.#progress.revision = Math.min(this.#progress.revision, revision);
    this.#sendProgressIfComplete();
    return true;
  }

  onFailure(watch: StreamWatch, { code, oldest }: WatchFailure): void {
    if (code === "SHUTTING_DOWN") return this.#exchange.end(etcdError("stopped"));
    if (needsSignIn(code)) {
      // etcd's clients sign in and resume after this status, but never after a canceled watch.
      return this.#exchange.end(new RpcError(Code.unavailable, accessRefused(code).message));
    }
    this.#remove(watch);
    if (code === "PERMISSION_DENIED") return this.#cancel(watch.id, etcdError("permissionDenied"));
    this.#sendCompacted(watch.id, oldest);
  }

  /** The client has read nothing for too long. */
  abort(): void {
    this.#exchange.abort();
  }

  #pause(): void {
    if (this.#isFull) return;
    this.#isFull = true;
    const { scope } = this.#exchange;
    scope.run(async () => {
      await scope.response.drained();
      this.#isFull = false;
      for (const watch of this.#watches.values()) {
        if (!watch.isAssembling) this.endAssembly(watch, { isSent: true });
        watch.drained();
      }
    });
  }

  #onRequest({ requestUnion }: WatchRequest, revision: number): void {
    if (this.#exchange.isOver) return;
    switch (requestUnion.case) {
      case "createRequest":
        // A compaction may have passed the revision while the request waited.
        return this.#create(requestUnion.value, Math.max(revision, this.backend.compactRevision));
      case "cancelRequest": {
        const watch = this.#watches.get(requestUnion.value.watchId);
        if (watch === undefined) return;
        this.#remove(watch);
        this.send({ header: this.backend.header(), watchId: watch.id, canceled: true });
        return;
      }
      case "progressRequest":
        if (this.#watches.size === 0) return;
        this.#progress = {
          unconfirmed: new Set(this.#watches.values()),
          revision: Number.POSITIVE_INFINITY,
        };
        for (const watch of this.#watches.values()) watch.requestProgress();
        return;
      case undefined:
        return;
    }
  }

  #create(request: WatchCreateRequest, revision: number): void {
    const { rangeEnd, startRevision, watchId } = request;
    const key = request.key.length === 0 ? FIRST_KEY : request.key;
    const range = keyRangeOf(truncateBound(key), truncateBound(rangeEnd));
    if (typeof range.end === "string" && Buffer.compare(key, rangeEnd) >= 0) {
      return this.#refuse("mvcc: watcher range is empty");
    }
    if (this.#watches.has(watchId) && watchId !== 0n) {
      return this.#refuse("mvcc: duplicate watch ID provided on the WatchStream");
    }
    if (startRevision < 0n) return this.#refuse(etcdError("compacted").message);
    const { service } = this.backend;
    const watch = new StreamWatch(this, watchId === 0n ? this.#freeId() : watchId, request);
    watch.resumeRevision = Number(startRevision) || revision;
    const selection = { ...range, kinds: kindsOf(request.filters), withPrevious: request.prevKv };
    const opened = this.#open({
      selection,
      since: startRevision === 0n ? revision : Number(startRevision) - 1,
      sink: watch,
      messageBytes: MESSAGE_BYTES,
      progressMs: request.progressNotify ? this.#progressMs : Number.POSITIVE_INFINITY,
      // Leader loss is handled by the call, which ends the whole stream.
      needsLeader: false,
    });
    if (opened instanceof RpcError) return this.#refuse(formatRpcError(opened));
    if (opened === "TOO_MANY") return this.#refuse(etcdError("tooManyRequests").message);
    if (opened === "CLOSED") return this.#exchange.end(etcdError("stopped"));
    this.send({ header: this.backend.header(revision), watchId: watch.id, created: true });
    if (opened === "COMPACTED") {
      return this.#sendCompacted(watch.id, this.backend.compactRevision);
    }
    watch.opened = opened;
    const mayHaveEvent = () =>
      revision < service.revision || service.watches.hasEventNow(selection);
    if (startRevision === 0n && mayHaveEvent()) watch.earlierEventRevision = revision;
    this.#watches.set(watch.id, watch);
    if (this.#progress === null) return;
    // The client will apply the pending progress notification to this watch too, so it must confirm
    // it.
    this.#progress.unconfirmed.add(watch);
    watch.requestProgress();
  }

  /** Returns errors instead of throwing, so that other watches on the stream continue. */
  #open(options: WatchOptions): OpenWatch | WatchRefusal | RpcError {
    try {
      return this.backend.service.openWatch(options, this.#exchange.call);
    } catch (error) {
      const known = asRpcError(error);
      if (known === null) throw error;
      return known;
    }
  }

  #freeId(): bigint {
    while (this.#watches.has(this.#nextId)) this.#nextId += 1n;
    return this.#nextId++;
  }

  #refuse(cancelReason: string): void {
    const header = this.backend.header();
    this.send({ header, watchId: NO_WATCH, created: true, canceled: true, cancelReason });
  }

  #cancel(watchId: bigint, error: RpcError): void {
    const header = this.backend.header();
    this.send({ header, watchId, canceled: true, cancelReason: formatRpcError(error) });
  }

  #sendCompacted(watchId: bigint, compactRevision: number): void {
    const header = this.backend.headerWithoutRevision();
    const about = { watchId, canceled: true, compactRevision: BigInt(compactRevision) };
    this.send({ header, ...about });
  }

  #remove(watch: StreamWatch): void {
    watch.close();
    this.#watches.delete(watch.id);
    this.#progress?.unconfirmed.delete(watch);
    this.#sendProgressIfComplete();
  }

  #sendProgressIfComplete(): void {
    if (this.#progress === null || this.#progress.unconfirmed.size > 0) return;
    const { revision } = this.#progress;
    this.#progress = null;
    if (revision === Number.POSITIVE_INFINITY) return;
    for (const watch of this.#watches.values()) watch.resumeRevision = revision + 1;
    this.send({ header: this.backend.header(revision), watchId: NO_WATCH });
  }
}

/** One watch of a stream. */
class StreamWatch implements WatchSink {
  readonly id: bigint;
  readonly #stream: WatchStream;
  readonly #encodedId: Uint8Array;
  /** Only these flags are kept, because the request can be megabytes large. */
  readonly #wantsFragments: boolean;
  readonly #wantsProgress: boolean;
  /** The buffered events of a revision that is larger than one message. */
  #parts: Uint8Array[] = [];
  readonly #releases: (() => void)[] = [];
  /** The first progress callback only signals the start of the watch, and is not sent. */
  #hasBegun = false;
  opened: OpenWatch | null = null;
  /** The start revision with which etcd's Go client would create this watch again. */
  resumeRevision = 0;
  /** The revision of the watch's creation, if it has an event that the watch must not get. */
  earlierEventRevision: number | null = null;

  constructor(stream: WatchStream, id: bigint, request: WatchCreateRequest) {
    this.#stream = stream;
    this.id = id;
    this.#encodedId = encodeMessage(WatchResponseSchema, { watchId: id });
    this.#wantsFragments = request.fragment;
    this.#wantsProgress = request.progressNotify;
  }

  drained(): void {
    this.opened?.drained();
  }

  requestProgress(): void {
    this.opened?.requestProgress();
  }

  close(): void {
    this.opened?.close();
    this.#dropParts();
    this.#stream.endAssembly(this, { isSent: false });
  }

  get isAssembling(): boolean {
    return this.#parts.length > 0;
  }

  hasRoom(): boolean {
    return this.#stream.hasRoom(this);
  }

  events(fragment: Fragment): boolean {
    const part = fragment.encoded(encodeEvents);
    if (!fragment.endsRevision) {
      this.#parts.push(part);
      this.#releases.push(this.#stream.hold(this, part));
      return true;
    }
    if (!this.isAssembling) return this.#send(fragment, [part]);
    const canSendMore = this.#send(fragment, [...this.#parts, part]);
    this.#dropParts();
    this.#stream.endAssembly(this, { isSent: true });
    return canSendMore;
  }

  #dropParts(): void {
    this.#parts = [];
    for (const release of this.#releases.splice(0)) release();
  }

  #send(fragment: Fragment, parts: readonly Uint8Array[]): boolean {
    const revision = fragment.events.at(-1)?.version.modRevision ?? 0;
    this.resumeRevision = revision + 1;
    const header = this.#stream.headerOf(revision);
    // Concatenated protobuf messages decode as one message with all their fields.
    const only = parts.length === 1 ? parts[0] : undefined;
    if (only !== undefined && only.length <= UNRESERVED_BYTES_MAX) {
      // Copying small events is cheaper than queuing them as a second part.
      return this.#stream.sendEncoded(joined(header, this.#encodedId, only));
    }
    const about = joined(header, this.#encodedId, NO_BYTES);
    if (!this.#wantsFragments) return this.#stream.sendEncoded(about, ...parts);
    // Fragments must be consecutive: the client drops any response between them, even another
    // watch's.
    const fragments = parts.flatMap(fragmentsOf);
    let canSendMore = true;
    for (const [at, part] of fragments.entries()) {
      const mark = at + 1 < fragments.length ? [FRAGMENT_FLAG] : [];
      canSendMore = this.#stream.sendEncoded(about, ...mark, part);
    }
    return canSendMore;
  }

  progress(revision: number): boolean {
    const isFirst = !this.#hasBegun;
    this.#hasBegun = true;
    if (this.#stream.confirm(this, revision) || isFirst) return true;
    // A program that has not asked for progress expects an event in each response.
    if (!this.#wantsProgress && this.#canResume) return true;
    this.resumeRevision = revision + 1;
    const header = this.#stream.backend.header(revision);
    return this.#stream.send({ header, watchId: this.id });
  }

  /** Whether the client would resume without an error, and without an earlier event. */
  get #canResume(): boolean {
    if (this.resumeRevision === this.earlierEventRevision) return false;
    return this.resumeRevision >= this.#stream.backend.compactRevision;
  }

  /** A no-op, because the connection has its own keepalive. */
  keepAlive(): boolean {
    return true;
  }

  fail(failed: WatchFailure): void {
    this.#stream.onFailure(this, failed);
  }

  abort(): void {
    this.#stream.abort();
  }
}

function joined(header: Uint8Array, id: Uint8Array, events: Uint8Array): Uint8Array {
  const bytes = Buffer.allocUnsafe(header.length + id.length + events.length);
  bytes.set(header);
  bytes.set(id, header.length);
  bytes.set(events, header.length + id.length);
  return bytes;
}

/** Truncates a range bound, because the watch retains it and it can be megabytes large. */
function truncateBound(bound: Uint8Array): Uint8Array {
  return bound.subarray(0, BOUND_BYTES_MAX);
}

function kindsOf(filters: readonly Filter[]): ReadonlySet<EventKind> {
  return new Set(
    EVENT_KINDS.filter(
      (kind) => !filters.includes(kind === "put" ? Filter.NOPUT : Filter.NODELETE),
    ),
  );
}

/** Encodes an events-only response, shared by all watches that receive the fragment. */
function encodeEvents({ events }: Fragment): Uint8Array {
  const out = new MessageWriter(events.reduce((sum, event) => sum + bytesOfEvent(event), 0));
  for (const event of events) out.message(EVENTS_FIELD, eventFields, event);
  return out.whole();
}

/** Splits encoded events into fragments without copying. */
function fragmentsOf(events: Uint8Array): readonly Uint8Array[] {
  if (events.length < FRAGMENT_BYTES) return [events];
  const fragments: Uint8Array[] = [];
  const reader = new BinaryReader(events);
  let from = 0;
  while (reader.pos < events.length) {
    const { pos } = reader;
    const [, wireType] = reader.tag();
    reader.skip(wireType);
    if (pos === from || reader.pos - from < FRAGMENT_BYTES) continue;
    fragments.push(events.subarray(from, pos));
    from = pos;
  }
  return [...fragments, events.subarray(from)];
}

function eventFields(out: FieldWriter, { version, previous }: WatchEvent): void {
  if (isLive(version)) out.message(2, entryFields, version);
  else {
    out.number(1, EventType.DELETE);
    out.message(2, deletedFields, version);
  }
  if (previous !== null) out.message(3, entryFields, previous);
}

function deletedFields(out: FieldWriter, { key, modRevision }: WatchEvent["version"]): void {
  out.bytes(1, key);
  out.number(3, modRevision);
}
