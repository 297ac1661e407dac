/** Batches of events, which are encoded once and shared by all watchers that receive them. */
import { assert, must } from "../../lib/assert.ts";
import { eventRunLength, DeleteRun, type EventRun, eventRunRevision } from "./delete-run.ts";
import type { WatchEvent } from "./selection.ts";

/** Encoding more events at once would delay heartbeats, however small the events are. */
const FRAGMENT_EVENTS_MAX = 2_000;

/** Encodes a fragment. Watchers share the bytes if they use the same function. */
export type Encoder = (fragment: Fragment) => Uint8Array;

/** A non-empty part of a batch that is encoded and written as a unit. */
export class Fragment {
  readonly events: readonly WatchEvent[];
  /** Whether the last event is also the last one of its revision. */
  readonly endsRevision: boolean;
  /** The total output of all encoders so far. */
  encodedBytes = 0;
  readonly #encoded = new Map<Encoder, Uint8Array>();

  constructor(events: readonly WatchEvent[], { endsRevision }: { readonly endsRevision: boolean }) {
    this.events = events;
    this.endsRevision = endsRevision;
  }

  /** Returns the encoded events. The bytes are shared and must not be modified. */
  encoded(encode: Encoder): Uint8Array {
    const known = this.#encoded.get(encode);
    if (known !== undefined) return known;
    const bytes = encode(this);
    this.#encoded.set(encode, bytes);
    this.encodedBytes += bytes.length;
    return bytes;
  }
}

/** A non-empty, ordered list of events. It never splits the selected events of a revision. */
export class Batch {
  readonly runs: readonly EventRun[];
  /** The number of events. */
  readonly length: number;
  readonly #fragmentBytes: number;
  /** Caches the last fragment, because watchers that share a batch request it at the same time. */
  #latest: { readonly from: number; readonly fragment: Fragment } | null = null;

  /** Each fragment holds about `fragmentBytes`, and between one and FRAGMENT_EVENTS_MAX events. */
  constructor(runs: readonly EventRun[], fragmentBytes: number) {
    this.runs = runs;
    this.length = runs.reduce((sum, run) => sum + eventRunLength(run), 0);
    this.#fragmentBytes = fragmentBytes;
  }

  /** The revision of the first event. */
  get first(): number {
    return eventRunRevision(must(this.runs[0], "a batch is empty"));
  }

  /** The revision of the last event. */
  get last(): number {
    return eventRunRevision(must(this.runs.at(-1), "a batch is empty"));
  }

  /**
   * Returns the fragment that starts at event `from`, which must be a fragment boundary. Only one
   * fragment is cached, because an encoded revision may not fit in memory.
   */
  fragmentFrom(from: number): Fragment {
    assert(from < this.length, "there is no such fragment");
    if (this.#latest?.from !== from) this.#latest = { from, fragment: this.#cut(from) };
    return this.#latest.fragment;
  }

  /** Returns the events newer than `revision`, or null if there are none. */
  after(revision: number): Batch | null {
    if (revision < this.first) return this;
    const runs = this.runs.filter((run) => eventRunRevision(run) > revision);
    return runs.length === 0 ? null : new Batch(runs, this.#fragmentBytes);
  }

  #cut(from: number): Fragment {
    const events: WatchEvent[] = [];
    let bytes = 0;
    let endsRevision = true;
    for (const event of this.#eventsFrom(from)) {
      bytes += bytesOfEvent(event);
      const isFull = bytes > this.#fragmentBytes || events.length === FRAGMENT_EVENTS_MAX;
      if (events.length > 0 && isFull) {
        endsRevision = event.version.modRevision !== events.at(-1)?.version.modRevision;
        break;
      }
      events.push(event);
    }
    return new Fragment(events, { endsRevision });
  }

  *#eventsFrom(from: number): Generator<WatchEvent, void> {
    let passed = 0;
    for (const run of this.runs) {
      const count = eventRunLength(run);
      if (passed + count > from) {
        if (run instanceof DeleteRun) yield* run.from(Math.max(0, from - passed));
        else yield run;
      }
      passed += count;
    }
  }
}

/** Splits events into batches of about `bytesMax`, only at revision boundaries. */
export function batchesOf(runs: readonly EventRun[], bytesMax: number): Batch[] {
  const batches: Batch[] = [];
  let from = 0;
  let bytes = 0;
  for (const [at, run] of runs.entries()) {
    bytes += run instanceof DeleteRun ? bytesMax : bytesOfEvent(run);
    const next = runs[at + 1];
    const endsRevision = next === undefined || eventRunRevision(next) !== eventRunRevision(run);
    if (at + 1 < runs.length && (bytes < bytesMax || !endsRevision)) continue;
    batches.push(new Batch(runs.slice(from, at + 1), bytesMax));
    from = at + 1;
    bytes = 0;
  }
  return batches;
}

/** The approximate overhead of an encoded event, excluding keys and values. */
const EVENT_BYTES = 128;

/** Estimates the size of the encoded event. */
export function bytesOfEvent({ version, previous }: WatchEvent): number {
  return (
    EVENT_BYTES +
    version.key.length +
    (version.stored?.length ?? 0) +
    (previous?.stored.length ?? 0)
  );
}
