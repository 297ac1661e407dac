/** A snapshot that this node receives from another one, in chunks and in order. */
import { MalformedError } from "../../lib/bytes.ts";
import type { NodeId, SnapshotMeta, Term } from "../raft/types.ts";
import type { Disk } from "../storage/disk.ts";
import { SnapshotScanner } from "../storage/snapshot-format.ts";
import type { Restorer } from "./interfaces.ts";

/** A part of a snapshot file. */
export interface SnapshotChunk {
  readonly from: NodeId;
  readonly term: Term;
  /** The sender's name for the file. */
  readonly name: string;
  /** The size of the whole file. */
  readonly bytes: number;
  readonly offset: number;
  /** The chunk's bytes. They are valid only during the call, so the receiver must copy them. */
  readonly data: Uint8Array;
}

/** A received chunk is read in parts of this size, one in each turn. */
const READ_BYTES = 32 * 1024;

/** `want` requests the chunk at `offset`. An offset at the end means the file is durable. */
export type ChunkResponse =
  | { readonly type: "want"; readonly offset: number }
  | { readonly type: "refused"; readonly reason: "stale_term" | "not_wanted" | "no_space" };

interface IncomingOptions {
  readonly disk: Disk;
  /** A file that nothing else uses. */
  readonly fileName: string;
  readonly first: SnapshotChunk;
  readonly restorer: Restorer;
  /** If true, the state is loaded from the file afterwards, not built as the chunks arrive. */
  readonly isLoadedLater?: boolean;
}

/** Checks, reads and stores the chunks. The snapshot is not used before all of it was checked. */
export class IncomingSnapshot {
  readonly fileName: string;
  /** Builds the state. With `isLoadedLater`, it gets only the first chunk, to check the format. */
  readonly restorer: Restorer;
  readonly isLoadedLater: boolean;
  /** The number of bytes received, which is the offset of the next chunk. */
  received = 0;
  /** The chunk that arrived last is still being read, over several turns. */
  isReading = false;
  /** The responses to chunks that were resent while the state was being completed. */
  readonly waiting: ((response: ChunkResponse) => void)[] = [];
  /** The snapshot's metadata, or null until the file's header has arrived. */
  meta: SnapshotMeta | null = null;
  private readonly disk: Disk;
  private readonly first: SnapshotChunk;
  private readonly scanner: SnapshotScanner;
  private discarded = false;

  constructor({ disk, fileName, first, restorer, isLoadedLater = false }: IncomingOptions) {
    this.disk = disk;
    this.fileName = fileName;
    this.first = first;
    this.restorer = restorer;
    this.isLoadedLater = isLoadedLater;
    let isFirst = true;
    this.scanner = new SnapshotScanner({
      onMeta: (meta) => {
        this.meta = meta;
      },
      onChunk: (chunk) => {
        if (isFirst || !isLoadedLater) restorer.feed(chunk);
        isFirst = false;
      },
    });
  }

  matchesChunk({ from, name, bytes }: SnapshotChunk): boolean {
    return from === this.first.from && name === this.first.name && bytes === this.first.bytes;
  }

  get isComplete(): boolean {
    return this.received === this.first.bytes;
  }

  /**
   * Reads the start of `data`, which must not change afterwards, and returns the rest. Call it with
   * the rest while `isReading` is true. Throws MalformedError if the file is damaged: then the
   * snapshot must be discarded.
   */
  read(data: Uint8Array): Uint8Array {
    const [part, rest] = [data.subarray(0, READ_BYTES), data.subarray(READ_BYTES)];
    this.received += part.length;
    if (this.received > this.first.bytes) throw new MalformedError("longer than announced");
    this.scanner.push(part);
    if (this.isComplete) this.scanner.finish();
    const hasWork = this.isComplete && !this.isLoadedLater && !this.restorer.finishSlice();
    this.isReading = hasWork || rest.length > 0;
    return rest;
  }

  /**
   * Writes the data that was just read. `isWanted` is false if the snapshot was discarded
   * meanwhile. `isDurable` is false if the disk is full, and the snapshot must then be discarded.
   */
  write(data: Uint8Array, done: (isWanted: boolean, isDurable: boolean) => void): void {
    this.disk.tryAppend(this.fileName, [data], (isDurable) => {
      if (this.discarded) this.disk.remove(this.fileName);
      done(!this.discarded, isDurable);
    });
  }

  discard(): void {
    this.discarded = true;
    this.disk.remove(this.fileName);
  }
}
