/**
 * The deadlines of TTLs that ended early, because their key was deleted or overwritten. They last
 * as long as that key's version is in the history, so that an undo can restore the rest of its TTL.
 *
 * A deadline in the version itself would miss renewals.
 */
import { type ByteReader, type ByteWriter, compareUint64 } from "../../lib/bytes.ts";
import { BTree } from "./mvcc/tree.ts";
import type { LeaseId } from "./mvcc/version.ts";

export interface EndedTtl {
  /** The id of the TTL's lease. */
  readonly id: LeaseId;
  /** In cluster time. */
  readonly deadline: number;
  /** The revision that ended it. */
  readonly revision: number;
}

/** Deterministic, except that `purge` may lag behind the compaction. */
export class EndedTtls {
  /** The revision and the cluster time of the current command, or null if nothing is recorded. */
  command: { readonly revision: number; readonly time: number } | null = null;
  private readonly byId = new BTree<LeaseId, EndedTtl>(undefined, compareUint64);
  private readonly byRevision = new BTree<EndedTtl, true>(
    undefined,
    (a, b) => a.revision - b.revision || compareUint64(a.id, b.id),
  );

  deadlineOf(id: LeaseId): number | null {
    return this.byId.get(id)?.deadline ?? null;
  }

  /** Records the lease of a TTL that the current command has removed, unless it was due. */
  record({ id, deadline }: Omit<EndedTtl, "revision">): void {
    const { command } = this;
    if (command !== null && deadline > command.time) {
      this.load({ id, deadline, revision: command.revision });
    }
  }

  load(ended: EndedTtl): void {
    this.byId.set(ended.id, ended);
    this.byRevision.set(ended, true);
  }

  /** Frees up to `count` entries whose versions are compacted, and returns their number. */
  purge(compactRevision: number, count: number): number {
    for (let purged = 0; purged < count; purged++) {
      const first = this.byRevision.minKey();
      if (first === undefined || first.revision > compactRevision) return purged;
      this.byRevision.delete(first);
      this.byId.delete(first.id);
    }
    return count;
  }

  /** The entries whose versions are not compacted, in constant time. Later changes do not show. */
  freeze(compactRevision: number): Iterable<EndedTtl> {
    const tree = this.byRevision.clone();
    const first = { id: 0, deadline: 0, revision: compactRevision + 1 };
    return { [Symbol.iterator]: () => tree.keys(first) };
  }
}

export function encodeEndedTtl(out: ByteWriter, { id, deadline, revision }: EndedTtl): void {
  out.varint64(id);
  out.varint(deadline);
  out.varint(revision);
}

export function decodeEndedTtl(source: ByteReader): EndedTtl {
  return { id: source.varint64(), deadline: source.varint(), revision: source.varint() };
}
