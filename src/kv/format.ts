/**
 * Formats of commands, so that members of different versions can share a log. A cluster begins with
 * format 1. The leader raises the number in the replicated state: at once in a new cluster, and
 * otherwise when all members can read a later one. No node writes commands of a later format before
 * that. The number also selects the rules by which commands are applied: see rules.ts.
 */
import { type ByteReader, ByteWriter } from "../lib/bytes.ts";
import type { LeaseId } from "./mvcc/version.ts";

/**
 * The newest format that this version reads and writes. The first new part after a release needs
 * the next one.
 */
export const FORMAT = 4;

/**
 * The first format with alarms, imports, large transactions, bcrypt hashes, inherited quotas,
 * `ClusterIds`, and profiles of members (src/raft/profile.ts).
 */
export const FORMAT_3 = 3;

/** The format of version 0.3.0. docs/STORAGE.md lists what it adds. */
export const FORMAT_4 = 4;

/** Writes a command, and notes the oldest format that has all of its parts. */
export class CommandWriter extends ByteWriter {
  format = 1;

  /** To be called for each part that format 1 does not have, with the format that added it. */
  isNew(format = 2): void {
    this.format = Math.max(this.format, format);
  }

  lease(id: LeaseId): void {
    if (typeof id === "bigint") this.isNew();
    this.varint64(id);
  }
}

/** The format of an encoded command. */
export function formatOf(command: Uint8Array): number {
  return command[0] ?? 0;
}

/** The first command of a new cluster sets these: src/server/members/cluster-id.ts. */
export interface ClusterIds {
  /** The id that nodes use among themselves. */
  readonly founding: string;
  /** The random id that clients see. */
  readonly drawn: string;
}

/** They end a command or the header of a snapshot, and take no bytes if there are none. */
export function encodeClusterIds(out: ByteWriter, ids: ClusterIds | null): void {
  if (ids === null) return;
  out.sizedString(ids.founding);
  out.sizedString(ids.drawn);
}

/** `format`: that of commands, which comes before the ids. */
export function decodeClusterIds(source: ByteReader, format: number): ClusterIds | null {
  if (format < FORMAT_3 || source.remaining === 0) return null;
  return { founding: source.sizedString(), drawn: source.sizedString() };
}
