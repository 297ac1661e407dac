/** The revisions in the history that have deleted much data. No command reads this list. */

export interface Deletion {
  readonly revision: number;
  /** The bytes that the deleted keys take in the history. */
  bytes: number;
}

/** A smaller delete hardly shortens a history, and listing all of them would take much memory. */
const LISTED_BYTES_MIN = 16 * 1024;

export class LargeDeletes {
  /** Oldest first. */
  readonly all: Deletion[] = [];
  #last: Deletion = { revision: 0, bytes: 0 };

  /** Records a deleted key or range. Revisions must not decrease. */
  add(revision: number, bytes: number): void {
    if (this.#last.revision !== revision) this.#last = { revision, bytes: 0 };
    const wasListed = this.#last.bytes >= LISTED_BYTES_MIN;
    this.#last.bytes += bytes;
    if (!wasListed && this.#last.bytes >= LISTED_BYTES_MIN) this.all.push(this.#last);
  }

  /** Forgets the deletes that a compaction at this revision leaves no way to undo. */
  compact(revision: number): void {
    const kept = this.all.findIndex((each) => each.revision > revision);
    this.all.splice(0, kept === -1 ? this.all.length : kept);
  }
}
