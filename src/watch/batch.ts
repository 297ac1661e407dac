/** Batches of events. They are encoded once for all watchers that get them. */
import { assert, must } from "../lib/assert.ts";
import { countOf, DeleteRun, type EventRun, revisionOf } from "./delete-run.ts";
import type { WatchEvent } from "./selection.ts";

/** To encode more would delay heartbeats, however small the events are. */
const FRAGMENT_EVENTS_MAX = 2_000;

/** Encodes a fragment. Watchers share the bytes if they use the same function. */
export type Encoder = (fragment: Fragment) => Uint8Array;

/** The events of a batch that are encoded and written together: at least one. */
export class Fragment {
  readonly events: readonly WatchEvent[];
  /** Whether the last event is also the last one of its revision. */
  readonly endsRevision: boolean;
  /** The bytes made so far, by all encoders. */
  encodedBytes = 0;
  readonly #encoded = new Map<Encoder, Uint8Array>();

  constructor(events: readonly WatchEvent[], { endsRevision }: { readonly endsRevision: boolean }) {
    this.events = events;
    this.endsRevision = endsRevision;
  }

  /** The events as bytes, which must not be changed. */
  encoded(encode: Encoder): Uint8Array {
    const known = this.#encoded.get(encode);
    if (known !== undefined) return known;
    const bytes = encode(this);
    this.#encoded.set(encode, bytes);
    this.encodedBytes += bytes.length;
    return bytes;
  }
}

/** Events in order, at least one. Of each revision, it has all events that are selected. */
export class Batch {
  readonly runs: readonly EventRun[];
  /** The number of events. */
  readonly length: number;
  readonly #fragmentBytes: number;
  /** The last fragment that was asked for, as watchers that share a batch ask at the same time. */
  #latest: { readonly from: number; readonly fragment: Fragment } | null = null;

  /** A fragment has about `fragmentBytes` and a bounded number of events, but at least one. */
  constructor(runs: readonly EventRun[], fragmentBytes: number) {
    this.runs = runs;
    this.length = runs.reduce((sum, run) => sum + countOf(run), 0);
    this.#fragmentBytes = fragmentBytes;
  }

  /** The revision of the first event. */
  get first(): number {
    return revisionOf(must(this.runs[0], "a batch is empty"));
  }

  /** The revision of the last event. */
  get last(): number {
    return revisionOf(must(this.runs.at(-1), "a batch is empty"));
  }

  /**
   * The fragment that begins with this event: the first one, or the one after a fragment. Only one
   * fragment is kept, as a revision can have more bytes than fit into memory.
   */
  fragmentFrom(from: number): Fragment {
    assert(from < this.length, "there is no such fragment");
    if (this.#latest?.from !== from) this.#latest = { from, fragment: this.#cut(from) };
    return this.#latest.fragment;
  }

  /** The events that are newer than `revision`; null: there are none. */
  after(revision: number): Batch | null {
    if (revision < this.first) return this;
    const runs = this.runs.filter((run) => revisionOf(run) > revision);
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
      const count = countOf(run);
      if (passed + count > from) {
        if (run instanceof DeleteRun) yield* run.from(Math.max(0, from - passed));
        else yield run;
      }
      passed += count;
    }
  }
}

/** Cuts events into batches of about `bytesMax`, and only between revisions. */
export function batchesOf(runs: readonly EventRun[], bytesMax: number): Batch[] {
  const batches: Batch[] = [];
  let from = 0;
  let bytes = 0;
  for (const [at, run] of runs.entries()) {
    bytes += run instanceof DeleteRun ? bytesMax : bytesOfEvent(run);
    const next = runs[at + 1];
    const endsRevision = next === undefined || revisionOf(next) !== revisionOf(run);
    if (at + 1 < runs.length && (bytes < bytesMax || !endsRevision)) continue;
    batches.push(new Batch(runs.slice(from, at + 1), bytesMax));
    from = at + 1;
    bytes = 0;
  }
  return batches;
}

/** About what an encoded event has beside keys and values. */
const EVENT_BYTES = 128;

/** About how many bytes the encoded event has. */
export function bytesOfEvent({ version, previous }: WatchEvent): number {
  return (
    EVENT_BYTES +
    version.key.length +
    (version.stored?.length ?? 0) +
    (previous?.stored.length ?? 0)
  );
}
