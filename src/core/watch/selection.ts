/** Which changes a watcher selects, and the events that they become. */
import type { KeyRange } from "../kv/mvcc/query.ts";
import { isLive, type LiveVersion, type Version } from "../kv/mvcc/version.ts";

/** `expire`: the key was deleted because its lease expired. */
export type EventKind = "put" | "delete" | "expire";

export const EVENT_KINDS: readonly EventKind[] = ["put", "delete", "expire"];

/** Selects changes of the keys in a range. */
export interface Selection extends KeyRange {
  readonly kinds: ReadonlySet<EventKind>;
  /** Whether events include the key's previous value. */
  readonly withPrevious: boolean;
}

export interface WatchEvent {
  readonly kind: EventKind;
  readonly version: Version;
  /** Null if the key did not exist, the value was not requested, or it is compacted. */
  readonly previous: LiveVersion | null;
}

/** Returns a string that is equal for equal selections. */
export function selectionId({ key, end, kinds, withPrevious }: Selection): string {
  const kindsName = EVENT_KINDS.filter((kind) => kinds.has(kind)).join();
  return JSON.stringify([key, end === undefined ? 0 : end, kindsName, withPrevious]);
}

/** Returns the event for a change in the selected range, or null if its kind is filtered out. */
export function eventOf(
  { kinds, withPrevious }: Selection,
  version: Version,
  compactRevision: number,
): WatchEvent | null {
  const kind = kindOf(version);
  if (!kinds.has(kind)) return null;
  // The state before the compaction revision can no longer be read.
  const isKnown = withPrevious && version.modRevision > compactRevision;
  const prev = isKnown ? version.prev : null;
  return { kind, version, previous: prev !== null && isLive(prev) ? prev : null };
}

function kindOf(version: Version): EventKind {
  if (isLive(version)) return "put";
  return version.expired === true ? "expire" : "delete";
}
