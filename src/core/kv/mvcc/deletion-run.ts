/** Merges consecutive deletions of adjacent keys in a snapshot into one bulk deletion. */
import type { DeleteOptions } from "./deleted-range.ts";
import { type Key, keyAfter } from "./key.ts";
import type { Keyspace } from "./keyspace.ts";
import type { LiveVersion } from "./version.ts";

interface Run extends DeleteOptions {
  readonly start: Key;
  last: Key;
  count: number;
  /** An iterator over the live keys after `last`. */
  readonly ahead: Iterator<LiveVersion>;
}

/** Collects deletions. Nothing else may change the keyspace until `finish` is called. */
export class DeletionRun {
  private readonly keyspace: Keyspace;
  private run: Run | null = null;

  constructor(keyspace: Keyspace) {
    this.keyspace = keyspace;
  }

  /** Queues a deletion. Returns the key's live version, or null if it does not exist. */
  add(key: Key, options: DeleteOptions): LiveVersion | null {
    const { run } = this;
    if (run?.revision === options.revision && run.expired === options.expired) {
      const next = run.ahead.next();
      if (next.done !== true && next.value.key === key) {
        run.last = key;
        run.count++;
        return next.value;
      }
    }
    this.finish();
    const live = this.keyspace.get(key);
    if (live === null) return null;
    const ahead = this.keyspace.liveFrom(keyAfter(key))[Symbol.iterator]();
    this.run = { ...options, start: key, last: key, count: 1, ahead };
    return live;
  }

  /** Applies the queued deletions. */
  finish(): void {
    const { run, keyspace } = this;
    if (run === null) return;
    this.run = null;
    const end = keyAfter(run.last);
    if (run.count > keyspace.bulkDeleteThreshold) {
      keyspace.deleteRange({ start: run.start, end, lease: null }, run);
    } else for (const live of keyspace.liveIn({ key: run.start, end })) keyspace.delete(live, run);
  }
}
