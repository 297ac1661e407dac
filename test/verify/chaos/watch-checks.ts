/** Checks watch streams against each other, the recovered disks and the acknowledged writes. */
import {
  type Change,
  type Message,
  validateStream,
  lastEventId,
  type Stream,
  type EventKeyValue,
} from "../../core/watch/validate.ts";
import { EVENT_KINDS, type EventKind } from "../../../src/core/watch/selection.ts";

/** One connection of a watcher, and the messages that it received. */
export interface Connection {
  readonly prefix: string;
  /** The watch covers the changes after this revision. */
  readonly since: number;
  /** All keys at `since`, if the client listed them first; otherwise null. */
  readonly listed: readonly EventKeyValue[] | null;
  readonly withPrevious: boolean;
  readonly messages: readonly Message[];
  /** The stream must be complete up to this revision; null if it was interrupted. */
  readonly completeTo: number | null;
}

const KINDS: ReadonlySet<EventKind> = new Set(EVENT_KINDS);

/**
 * Reconstructs the history from one watcher's consecutive connections. A revision that was cut off
 * is taken from the next connection, which delivers it in full.
 */
export function historyOf(connections: readonly Connection[]): readonly Change[] {
  const history: Change[] = [];
  const state = new Map<string, EventKeyValue>();
  for (const { messages } of connections) {
    const last = messages.findLastIndex(({ id }) => id !== null);
    for (const { event, data } of messages.slice(0, last + 1)) {
      if (!isKind(event)) continue;
      const key = String(data["key"]);
      const now = event === "put" ? (data as unknown as EventKeyValue) : null;
      const before = state.get(key) ?? null;
      history.push({ kind: event, revision: Number(data["mod_revision"]), key, now, before });
      if (now === null) state.delete(key);
      else state.set(key, now);
    }
  }
  return history;
}

/** Finds the first difference between the watched history and the one on disk, after `since`. */
export function contradictions(
  observed: readonly Change[],
  onDisk: readonly Change[],
  since: number,
): readonly string[] {
  const known = observed.filter(({ revision }) => revision > since);
  const problems: string[] = [];
  for (let at = 0; at < Math.max(known.length, onDisk.length); at++) {
    const [wanted, got] = [show(onDisk[at]), show(known[at])];
    if (wanted === got) continue;
    // Later differences would only repeat this one.
    return [...problems, `the disk has ${wanted}, and watchers received ${got}`];
  }
  return problems;
}

/** A write that was acknowledged. */
export interface Acknowledged {
  readonly key: string;
  readonly value: string;
  readonly revision: number;
}

/** Finds acknowledged writes that are missing from the watched history. */
export function missingEvents(
  writes: readonly Acknowledged[],
  history: readonly Change[],
): readonly string[] {
  const places = new Set(history.map((each) => placeOf(each.key, each.now?.value, each.revision)));
  return writes
    .filter(({ key, value, revision }) => !places.has(placeOf(key, value, revision)))
    .map(({ key, value, revision }) => `${key} = ${value} at ${revision} reached no watcher`);
}

/**
 * Describes every violation on a connection. Previous values may be missing only at or below the
 * compaction revision `compacted`.
 */
export function connectionProblems(
  connection: Connection,
  history: readonly Change[],
  compacted = 0,
): readonly string[] {
  const { prefix, since, listed, withPrevious, messages, completeTo } = connection;
  const selects = (key: string) => key.startsWith(prefix);
  const about = { selects, kinds: KINDS, withPrevious, ...(completeTo !== null && { completeTo }) };
  const problems = streamProblems({ ...about, since, messages }, history, compacted);
  if (listed === null) return problems;
  const selected = history.filter(({ key }) => selects(key));
  return [...listingProblems(listed, selected, since), ...problems];
}

/** Validates against only the relevant slice of the history, because there are many streams. */
function streamProblems(
  stream: Stream,
  history: readonly Change[],
  compacted: number,
): readonly string[] {
  const observed = stream.messages.map(({ data }) =>
    Number(data["mod_revision"] ?? data["revision"]),
  );
  const to = Math.max(stream.completeTo ?? 0, ...lastOf(observed));
  const begin = firstAfter(history, stream.since);
  const end = firstAfter(history, to);
  const problems = validateStream(stream, history.slice(begin, end), compacted);
  return problems.map((problem) => `a watch from ${stream.since} on: ${problem}`);
}

/** Whether the list has each key that existed at the revision, once. */
function listingProblems(
  listed: readonly EventKeyValue[],
  history: readonly Change[],
  revision: number,
): readonly string[] {
  const state = new Map<string, EventKeyValue>();
  for (const { key, now } of history.slice(0, firstAfter(history, revision))) {
    if (now === null) state.delete(key);
    else state.set(key, now);
  }
  const wanted = [...state.values()].map(fieldsOf).sort();
  const got = listed.map(fieldsOf).sort();
  if (JSON.stringify(wanted) === JSON.stringify(got)) return [];
  return [`a list has ${got.length} keys at ${revision}, not the ${wanted.length} that exist`];
}

/** The index of the first change after a revision. */
function firstAfter(history: readonly Change[], revision: number): number {
  let [low, high] = [0, history.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((history[middle]?.revision ?? 0) > revision) high = middle;
    else low = middle + 1;
  }
  return low;
}

/** The revision after which the watcher resumes. */
export function positionAfter({ since, messages }: Connection): number {
  return lastEventId(messages) ?? since;
}

/** The last revisions, which suffice to find the highest. Their order is checked elsewhere. */
function lastOf(observed: readonly number[]): readonly number[] {
  return observed.filter(Number.isFinite).slice(-100);
}

function isKind(event: string): event is EventKind {
  return (KINDS as ReadonlySet<string>).has(event);
}

function show(change: Change | undefined): string {
  if (change === undefined) return "nothing more";
  const { kind, key, revision, now } = change;
  return `${kind} of ${key} at ${revision}${now === null ? "" : ` ${fieldsOf(now)}`}`;
}

function fieldsOf({ key, value, version, mod_revision, create_revision }: EventKeyValue): string {
  return JSON.stringify([key, value, version, mod_revision, create_revision]);
}

function placeOf(key: string, value: string | undefined, revision: number): string {
  return `${revision} ${key} ${value ?? ""}`;
}
