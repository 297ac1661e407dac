/**
 * Formats of commands, so that members of different versions can share a log. A cluster begins with
 * format 1. The leader raises the number in the replicated state: at once in a new cluster, and
 * otherwise when all members can read a later one. No node writes commands of a later format before
 * that. The number also selects the rules by which commands are applied: see rules.ts.
 */
import { type ByteReader, ByteWriter } from "../lib/bytes.ts";
import type { LeaseId } from "./mvcc/version.ts";

/** The newest format that this version supports. The first change after a release increments it. */
export const FORMAT = 4;

/**
 * The first format with alarms, imports, large transactions, bcrypt hashes, inherited quotas,
 * `ClusterIds`, and profiles of members (src/raft/profile.ts).
 */
export const FORMAT_3 = 3;

/** The format of version 0.3.0. docs/STORAGE.md lists what it adds. */
export const FORMAT_4 = 4;

/** Encodes a command, and tracks the oldest format that supports all of its parts. */
export class CommandWriter extends ByteWriter {
  format = 1;

  /** Raises the command's format. Call it for each part that format 1 does not support. */
  requireFormat(format = 2): void {
    this.format = Math.max(this.format, format);
  }

  lease(id: LeaseId): void {
    if (typeof id === "bigint") this.requireFormat();
    this.varint64(id);
  }
}

/** The format of an encoded command. */
export function formatOf(command: Uint8Array): number {
  return command[0] ?? 0;
}

/** The cluster's ids, set by its first command. See src/server/members/cluster-id.ts. */
export interface ClusterIds {
  /** The id used in the peer protocol. */
  readonly founding: string;
  /** The random id that clients see. */
  readonly drawn: string;
}

/** Writes the ids at the end of a command or snapshot header. Writes nothing for null. */
export function encodeClusterIds(out: ByteWriter, ids: ClusterIds | null): void {
  if (ids === null) return;
  out.sizedString(ids.founding);
  out.sizedString(ids.drawn);
}

/** `format` is the command format, which is encoded before the ids. */
export function decodeClusterIds(source: ByteReader, format: number): ClusterIds | null {
  if (format < FORMAT_3 || source.remaining === 0) return null;
  return { founding: source.sizedString(), drawn: source.sizedString() };
}
