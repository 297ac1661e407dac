/** Decodes the server-sent events of a watch, and groups them by revision. */
import { createParser, type EventSourceMessage } from "eventsource-parser";
import { badResponseError, QuorateError } from "../error.ts";
import {
  assignEntry,
  type Entry,
  entryFromJson,
  entryOrNull,
  type NamedKey,
  namedKeyFromJson,
  type EntryJson,
  type KeyJson,
} from "../values.ts";

/** A key was written, or existed when the watch started. */
export interface PutEvent extends Entry {
  readonly type: "put";
  /** The revision that wrote the key: the same as its `modRevision`. */
  readonly revision: number;
  /** The previous entry, if requested. Null if the key did not exist, or that was compacted. */
  readonly previous: Entry | null;
}

/** A key was deleted, or its time to live ended. */
export interface GoneEvent extends NamedKey {
  readonly type: "delete" | "expire";
  readonly revision: number;
  readonly previous: Entry | null;
}

/** All events up to `revision` were sent. `synced` also marks the end of the initial keys. */
export interface BookmarkEvent {
  readonly type: "synced" | "progress";
  readonly revision: number;
}

/**
 * The watch missed changes because of a restore, a replaced cluster or a compaction, or an outage
 * interrupted its initial keys. Discard the state built from earlier events. The existing keys
 * follow as puts, and then `synced`.
 */
export interface ResetEvent {
  readonly type: "reset";
  /** The revision of the keys that follow. It can be lower than earlier revisions. */
  readonly revision: number;
}

export type WatchEvent = PutEvent | GoneEvent | BookmarkEvent | ResetEvent;

/** All events of one revision. */
export interface Batch {
  readonly revision: number;
  readonly events: readonly WatchEvent[];
  /** The stream has now sent all that was acknowledged up to this long after it was opened. */
  readonly confirmedMs?: number;
}

/** Exceeds the largest event: two 8 MiB values, with every byte escaped as `\u0000` in JSON. */
const LINE_CHARS_MAX = 100 * 1024 * 1024;

/** The HTTP statuses that the error events of a stream stand for. */
const STATUS_GONE = 410;
const STATUS_UNAVAILABLE = 503;

/** Rejects with QuorateError if the node ends the watch, or if the chunks are not events. */
export async function* decodeBatches(
  chunks: AsyncIterable<Uint8Array>,
  onChunk?: () => void,
): AsyncGenerator<Batch, void, void> {
  const decoder = new TextDecoder();
  const messages: EventSourceMessage[] = [];
  const parser = createParser({
    maxBufferSize: LINE_CHARS_MAX,
    onEvent: (message) => messages.push(message),
    onError: (error) => {
      if (error.type === "max-buffer-size-exceeded") throw badResponseError(200, error);
    },
  });
  let events: WatchEvent[] = [];
  for await (const chunk of chunks) {
    onChunk?.();
    parser.feed(decoder.decode(chunk, { stream: true }));
    for (const message of messages.splice(0)) {
      const event = decodeEvent(message);
      if (event !== null) events.push(event);
      // Only the last event of a revision has an ID, so that a watch never resumes mid-revision.
      if (message.id === undefined) continue;
      yield { revision: Number(message.id), events, ...confirmationOf(message) };
      events = [];
    }
  }
}

function confirmationOf({ event, data }: EventSourceMessage): Pick<Batch, "confirmedMs"> | null {
  const confirmedMs = event === "progress" ? parseFields(data)["confirmed_ms"] : null;
  return typeof confirmedMs === "number" ? { confirmedMs } : null;
}

/** Decodes one event. Returns null for an unknown event type. */
export function decodeEvent(message: {
  readonly event?: string | undefined;
  readonly data: string;
}): WatchEvent | null {
  const { event: type = "message", data } = message;
  const fields = parseFields(data);
  switch (type) {
    case "put":
      return decodePut(fields as unknown as PutJson);
    case "delete":
    case "expire": {
      const { mod_revision: revision, prev, ...key } = fields as unknown as GoneJson;
      return { type, ...namedKeyFromJson(key), revision, previous: entryOrNull(prev) };
    }
    case "progress":
      return { type, revision: Number(fields["revision"]) };
    case "error":
      throw streamErrorOf(fields);
    default:
      return null;
  }
}

interface PutJson extends EntryJson {
  readonly prev?: EntryJson;
}

interface GoneJson extends KeyJson {
  readonly mod_revision: number;
  readonly prev?: EntryJson;
}

function decodePut(fields: PutJson): PutEvent {
  return putEventOf(entryFromJson(fields), entryOrNull(fields.prev));
}

export function putEventOf(entry: Entry, previous: Entry | null): PutEvent {
  const event = assignEntry({ type: "put" } as const, entry);
  return Object.assign(event, { revision: entry.modRevision, previous });
}

function parseFields(data: string): Readonly<Record<string, unknown>> {
  try {
    return JSON.parse(data) as Readonly<Record<string, unknown>>;
  } catch (error) {
    throw badResponseError(200, error);
  }
}

/** Converts an error event to a QuorateError. All but REVISION_COMPACTED are retryable. */
function streamErrorOf({ code, ...details }: Readonly<Record<string, unknown>>): QuorateError {
  const isCompacted = code === "REVISION_COMPACTED";
  return new QuorateError(`${String(code)}: the node closed the watch`, {
    code: String(code),
    outcome: "not_applied",
    retryable: !isCompacted,
    status: isCompacted ? STATUS_GONE : STATUS_UNAVAILABLE,
    details,
  });
}
