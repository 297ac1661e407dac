/** A node's disk in a script: the state that would survive a crash. */
import type { Entry } from "../../../src/core/raft/entry.ts";
import type { Write } from "../../../src/core/raft/message.ts";
import type { SavedState } from "../../../src/core/raft/options.ts";
import type {
  HardState,
  Index,
  Position,
  SnapshotMeta,
  Term,
} from "../../../src/core/raft/types.ts";
import { emptySavedState } from "./defaults.ts";

export class ScriptDisk {
  hardState: HardState;
  private recoveringAs: string | null;
  private snapshot: SnapshotMeta | null;
  private base: Position;
  private entries: readonly Entry[];

  constructor(saved: SavedState = emptySavedState) {
    this.hardState = saved.hardState;
    this.snapshot = saved.snapshot;
    this.base = saved.base;
    this.entries = saved.entries;
    this.recoveringAs = saved.recoveringAs;
  }

  /** Rolls the disk back to an earlier copy. */
  rollBack({ hardState, snapshot, base, entries }: SavedState): void {
    this.hardState = hardState;
    this.snapshot = snapshot;
    this.base = base;
    this.entries = entries;
  }

  /** Marks the node as recovering, with a new incarnation. */
  startRecovery(incarnation: string): void {
    this.recoveringAs = incarnation;
  }

  /** Erases the disk, and marks the node as recovering. */
  lose(incarnation: string): void {
    this.rollBack(emptySavedState);
    this.startRecovery(incarnation);
  }

  /** Marks the recovery as complete and durable. */
  endRecovery(): void {
    this.recoveringAs = null;
  }

  get lastIndex(): number {
    return this.base.index + this.entries.length;
  }

  holds(index: Index, term: Term): boolean {
    if (index <= this.base.index) return true;
    return this.entries[index - this.base.index - 1]?.term === term;
  }

  write(write: Write): void {
    if (write.hardState !== null) this.hardState = write.hardState;
    if (write.reset !== null) {
      this.snapshot = write.reset;
      this.base = { index: write.reset.index, term: write.reset.term };
      this.entries = [];
    }
    const [first] = write.entries;
    if (first === undefined) return;
    // The first new entry replaces existing entries from its index on.
    const kept = this.entries.slice(0, first.index - this.base.index - 1);
    this.entries = [...kept, ...write.entries];
  }

  /** Stores the node's own snapshot, and compacts the log up to `base`. */
  saveSnapshot(snapshot: SnapshotMeta, base: Position): void {
    this.snapshot = snapshot;
    this.entries = this.entries.slice(base.index - this.base.index);
    this.base = base;
  }

  recover(): SavedState {
    const { hardState, snapshot, base, entries, recoveringAs } = this;
    return { hardState, snapshot, base, entries, recoveringAs };
  }
}
