/** Validates a watch's stream against the store's actual history. */
import type { EventKind } from "../../../src/core/watch/selection.ts";

/** A key and its value, as they appear in an event. */
export interface EventKeyValue {
  readonly key: string;
  readonly value: string;
  readonly encoding: "utf8";
  readonly version: number;
  readonly mod_revision: number;
  readonly create_revision: number;
}

/** An actual change of a key. In a history, the changes of one revision are adjacent. */
export interface Change {
  readonly kind: EventKind;
  readonly revision: number;
  readonly key: string;
  /** The new state; null if the key was deleted. */
  readonly now: EventKeyValue | null;
  readonly before: EventKeyValue | null;
}

/** One Server-Sent Event. */
export interface Message {
  readonly id: number | null;
  readonly event: string;
  readonly data: Readonly<Record<string, unknown>>;
}

/** A watch's parameters, and all messages that it received. */
export interface Stream {
  /** The watch covers the changes after this revision. */
  readonly since: number;
  readonly selects: (key: string) => boolean;
  readonly kinds: ReadonlySet<EventKind>;
  readonly withPrevious: boolean;
  readonly messages: readonly Message[];
  /** All events up to this revision must be present. Omitted if the stream was interrupted. */
  readonly completeTo?: number;
}

/**
 * Returns one message for each violation in the stream. `prev` may be missing only at or below
 * `compacted`, the highest compaction revision.
 */
export function validateStream(
  stream: Stream,
  history: readonly Change[],
  compacted = 0,
): readonly string[] {
  const expected = history.filter(
    ({ kind, revision, key }) =>
      revision > stream.since && stream.kinds.has(kind) && stream.selects(key),
  );
  const problems: string[] = [];
  let at = 0;
  let bookmark = stream.since;
  for (const message of stream.messages) {
    const { event, id, data } = message;
    if (event === "error") continue;
    if (event === "progress") {
      const revision = Number(data["revision"]);
      const missed = expected.slice(at).find((change) => change.revision <= revision);
      if (id !== revision) problems.push(`${event} at ${revision} has the id ${id}`);
      if (revision < bookmark) problems.push(`${event} at ${revision} is out of order`);
      if (missed) problems.push(`${event} at ${revision} is ahead of ${nameOf(missed)}`);
      bookmark = revision;
      continue;
    }
    const change = expected[at];
    if (change === undefined) {
      problems.push(`no write caused ${event} ${JSON.stringify(data)}`);
      continue;
    }
    at += 1;
    const isLast = expected[at]?.revision !== change.revision;
    problems.push(...differences(message, change, { isLast, compacted, stream }));
  }
  const { completeTo } = stream;
  const missing = expected[at];
  if (completeTo !== undefined && missing !== undefined && missing.revision <= completeTo) {
    problems.push(`${nameOf(missing)} was never sent`);
  }
  return problems;
}

/** Returns the last event id, from which a client resumes, or null if there is none. */
export function lastEventId(messages: readonly Message[]): number | null {
  return messages.findLast(({ id }) => id !== null)?.id ?? null;
}

function differences(
  { event, id, data }: Message,
  change: Change,
  { isLast, compacted, stream }: { isLast: boolean; compacted: number; stream: Stream },
): string[] {
  const { prev, ...now } = data;
  const { revision, key } = change;
  const problems: string[] = [];
  const expected = change.now ?? { key, mod_revision: revision };
  const wanted = `${change.kind} ${sorted(expected)}`;
  const got = `${event} ${sorted(now)}`;
  if (got !== wanted) problems.push(`${got} instead of ${wanted}`);
  const wantedId = isLast ? revision : null;
  if (id !== wantedId) problems.push(`${nameOf(change)} has the id ${id}, not ${wantedId}`);
  const before = stream.withPrevious ? change.before : null;
  const mayBeMissing = revision <= compacted;
  if (prev === undefined && (before === null || mayBeMissing)) return problems;
  if (prev === undefined) problems.push(`${nameOf(change)} lacks the previous value`);
  else if (before === null) problems.push(`${nameOf(change)} has an unexpected previous value`);
  else if (sorted(prev) !== sorted(before)) {
    problems.push(
      `${nameOf(change)}: the previous value is ${sorted(before)}, not ${sorted(prev)}`,
    );
  }
  return problems;
}

function nameOf({ kind, key, revision }: Change): string {
  return `${kind} of ${key} at ${revision}`;
}

/** Omits the lease, because the expected changes do not know the ids that the store assigns. */
function sorted(data: unknown): string {
  const fields = Object.entries(data ?? {}).filter(([name]) => name !== "lease");
  return JSON.stringify(fields.sort(([a], [b]) => (a < b ? -1 : 1)));
}

/** Parses Server-Sent Events incrementally. Comments and `retry` are recorded separately. */
export class SseReader {
  readonly messages: Message[] = [];
  comments = 0;
  retryMs: number | null = null;
  #rest = "";

  feed(text: string): void {
    const blocks = (this.#rest + text).split("\n\n");
    this.#rest = blocks.pop() ?? "";
    for (const block of blocks) this.#read(block);
  }

  #read(block: string): void {
    let id: number | null = null;
    let event = "message";
    let data = "";
    for (const line of block.split("\n")) {
      const colon = line.indexOf(":");
      const value = line.slice(colon + 1).replace(/^ /, "");
      switch (line.slice(0, colon)) {
        case "":
          this.comments += 1;
          break;
        case "id":
          id = Number(value);
          break;
        case "event":
          event = value;
          break;
        case "data":
          data += value;
          break;
        case "retry":
          this.retryMs = Number(value);
          break;
        default:
          throw new Error(`invalid event line: ${line}`);
      }
    }
    if (data !== "") this.messages.push({ id, event, data: JSON.parse(data) });
  }
}
