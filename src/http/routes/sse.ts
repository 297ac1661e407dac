/** Encodes watch events as Server-Sent Events. */
import { type KeyValue, keyValueOf } from "../../core/kv/mvcc/version.ts";
import type { Encoder } from "../../core/watch/batch.ts";
import type { WatchEvent } from "../../core/watch/selection.ts";
import type { WatchFailure } from "../../core/watch/watcher.ts";
import { serializeItemWithLease, serializeKey } from "./serializers.ts";

/** The start of a stream. It tells clients to reconnect one second after a disconnect. */
export const STREAM_START = Buffer.from("retry: 1000\n\n");
/** An SSE comment, sent to keep proxies from closing an idle connection. */
export const KEEP_ALIVE_COMMENT = Buffer.from(":\n\n");

/**
 * Only the last event of a revision has an id, so that no client resumes within a revision. Takes
 * up to 25 ms for each MiB of control characters, which is the worst case.
 */
export const encodeEvents: Encoder = ({ events, endsRevision }) => {
  let text = "";
  for (const [at, event] of events.entries()) {
    const { modRevision } = event.version;
    const next = events[at + 1];
    const isLast = next === undefined ? endsRevision : next.version.modRevision !== modRevision;
    if (isLast) text += `id: ${modRevision}\n`;
    text += `event: ${event.kind}\ndata: ${JSON.stringify(serializeEvent(event))}\n\n`;
  }
  return Buffer.from(text);
};

/** The keys that exist when a watch starts. They have no id, as a watch cannot resume there. */
export function encodeKeys(items: readonly KeyValue[]): Uint8Array {
  const events = items.map(
    (item) => `event: put\ndata: ${JSON.stringify(serializeItemWithLease(item))}\n\n`,
  );
  return Buffer.from(events.join(""));
}

export function encodeBookmark(kind: "progress" | "synced", revision: number): Uint8Array {
  return Buffer.from(`id: ${revision}\nevent: ${kind}\ndata: {"revision":${revision}}\n\n`);
}

/** Encodes a `progress` event that also reports a linearizable read. */
export function encodeConfirmation(revision: number, confirmedMs: number): Uint8Array {
  const data = JSON.stringify({ revision, confirmed_ms: confirmedMs });
  return Buffer.from(`id: ${revision}\nevent: progress\ndata: ${data}\n\n`);
}

/** Encodes the final event of a failed watch: the error code and the readable revisions. */
export function encodeFailure(failure: WatchFailure): Uint8Array {
  return Buffer.from(`event: error\ndata: ${JSON.stringify(failure)}\n\n`);
}

export function serializeEvent({ version, previous }: WatchEvent) {
  const { key, stored, createRevision, modRevision, lease } = version;
  const now =
    stored === null
      ? { ...serializeKey(key), mod_revision: modRevision }
      : serializeItemWithLease({
          key,
          value: stored,
          version: version.version,
          createRevision,
          modRevision,
          lease,
        });
  return previous === null ? now : { ...now, prev: serializeItemWithLease(keyValueOf(previous)) };
}
