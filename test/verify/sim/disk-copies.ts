/** Keeps an older copy of a node's disk, and tracks which peers would detect a rollback to it. */
import { must } from "../../../src/lib/assert.ts";
import type { NodeId } from "../../../src/core/raft/types.ts";
import type { SimDisk } from "./disk.ts";

/** The counters that order the states of a data directory. */
export interface DiskAge {
  readonly since: number;
  readonly start: number;
}

interface Copy {
  readonly files: ReadonlyMap<string, Uint8Array>;
  readonly age: DiskAge;
}

export class DiskCopies {
  /** The disk's age when the node last stopped. Null if the node was starting or recovering. */
  age: DiskAge | null = null;
  /** The ages that this disk has recorded for the other nodes. */
  readonly heard = new Map<NodeId, DiskAge>();
  #copy: Copy | null = null;

  /** Copies the disk of a stopped node, unless a copy already exists. */
  make(disk: SimDisk): void {
    const { age } = this;
    if (age !== null && this.#copy === null) this.#copy = { files: disk.copy(), age };
  }

  rollBack(disk: SimDisk): void {
    disk.restoreFiles(must(this.#copy, "no copy of the disk was made").files);
    this.#copy = null;
  }

  /** Whether all `others` have seen a newer state of node `id` than the copy. */
  isOutdatedFor(others: readonly DiskCopies[], id: NodeId): boolean {
    const copy = this.#copy;
    if (copy === null) return false;
    return others.every(({ heard }) => {
      const { since, start } = heard.get(id) ?? copy.age;
      return since > copy.age.since || (since === copy.age.since && start > copy.age.start);
    });
  }
}
