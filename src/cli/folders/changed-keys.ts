/** Collects the changes of a followed prefix until a pull takes them, as whole revisions. */
import { Buffer } from "node:buffer";
import type { Entries, Projection } from "../../client/watch/follow.ts";
import type { Entry, NamedKey } from "../../client/values.ts";
import type { WatchEvent } from "../../client/watch/watch-stream.ts";

/** What turns the state that was taken last into that of `revision`. */
export interface Changes {
  readonly revision: number;
  /** Whether these are all keys, and any earlier state is void. */
  readonly isWhole: boolean;
  /** By key, as a byte string. Null stands for a deleted key. */
  readonly entries: ReadonlyMap<string, Entry | null>;
}

/** The followed value is the revision. */
export class ChangedKeys implements Projection<number> {
  #revision = 0;
  #isWhole = true;
  #entries = new Map<string, Entry | null>();

  read(all: Entries, revision: number, events?: readonly WatchEvent[]): number {
    if (events === undefined) {
      this.#isWhole = true;
      this.#entries = new Map([...all.values()].map((entry) => [keyOf(entry), entry]));
    }
    for (const event of events ?? []) {
      if ("key" in event) this.#entries.set(keyOf(event), event.type === "put" ? event : null);
    }
    this.#revision = revision;
    return revision;
  }

  /** After a restore, the same revision can have other keys. */
  isSame(): boolean {
    return false;
  }

  take(): Changes {
    const changes = { revision: this.#revision, isWhole: this.#isWhole, entries: this.#entries };
    this.#isWhole = false;
    this.#entries = new Map();
    return changes;
  }

  /** Returns changes that could not be used. Those that have arrived since take precedence. */
  putBack({ isWhole, entries }: Changes): void {
    if (this.#isWhole) return;
    this.#isWhole = isWhole;
    this.#entries = new Map([...entries, ...this.#entries]);
  }
}

function keyOf({ key, keyEncoding }: NamedKey): string {
  return Buffer.from(key, keyEncoding).toString("latin1");
}
