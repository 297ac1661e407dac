/** Which changes a watcher selects, and the events that they become. */
import type { KeyRange } from "../kv/mvcc/query.ts";
import { isLive, type LiveVersion, type Version } from "../kv/mvcc/version.ts";

/** `expire`: the key was deleted because its lease expired. */
export type EventKind = "put" | "delete" | "expire";

export const EVENT_KINDS: readonly EventKind[] = ["put", "delete", "expire"];

/** Selects changes of the keys in a range. */
export interface Selection extends KeyRange {
  readonly kinds: ReadonlySet<EventKind>;
  /** Whether events have the previous value of the key. */
  readonly withPrevious: boolean;
}

export interface WatchEvent {
  readonly kind: EventKind;
  readonly version: Version;
  /** Null: the key did not exist, the watcher did not ask, or the value is compacted. */
  readonly previous: LiveVersion | null;
}

/** Equal selections have the same name. */
export function nameOf({ key, end, kinds, withPrevious }: Selection): string {
  const kindsName = EVENT_KINDS.filter((kind) => kinds.has(kind)).join();
  return JSON.stringify([key, end === undefined ? 0 : end, kindsName, withPrevious]);
}

/** The event of a change in the selected range; null: the selection excludes its kind. */
export function eventOf(
  { kinds, withPrevious }: Selection,
  version: Version,
  compactRevision: number,
): WatchEvent | null {
  const kind = kindOf(version);
  if (!kinds.has(kind)) return null;
  // The state before the compaction revision can no longer be read.
  const isKnown = withPrevious && version.modRevision > compactRevision;
  const { prev } = version;
  return { kind, version, previous: isKnown && prev !== null && isLive(prev) ? prev : null };
}

function kindOf(version: Version): EventKind {
  if (isLive(version)) return "put";
  return version.expired === true ? "expire" : "delete";
}
