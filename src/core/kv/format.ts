/**
 * Versions of the command format, which let members of different releases share a log.
 *
 * A cluster starts with format 1. The leader raises the format in the replicated state: at once in
 * a new cluster, and otherwise when all members support a later one. Until then, no node writes
 * commands in the later format. The format also selects the rules by which commands are applied:
 * see rules.ts.
 */
import { type ByteReader, ByteWriter } from "../../lib/bytes.ts";
import type { LeaseId } from "./mvcc/version.ts";

/**
 * The newest command format that this version supports. Increment it with the first change to
 * commands after a release.
 */
export const FORMAT = 5;

/**
 * Command format 3 adds alarms, imports, large transactions, bcrypt hashes, inherited quotas,
 * `ClusterIds`, and member profiles (src/core/raft/profile.ts).
 */
export const FORMAT_3 = 3;

/** Command format 4, introduced in version 0.3.0. docs/STORAGE.md lists what it adds. */
export const FORMAT_4 = 4;

/** Command format 5, introduced in version 0.4.0. docs/STORAGE.md lists what it adds. */
export const FORMAT_5 = 5;

/** Encodes a command, and tracks the oldest format that supports all of its parts. */
export class CommandWriter extends ByteWriter {
  format = 1;

  /**
   * Marks the command as needing at least `format`. Call it when encoding anything that format 1
   * does not support.
   */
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

/**
 * Reads the cluster ids, or returns null if there are none. `format` is the command format that was
 * decoded just before them.
 */
export function decodeClusterIds(source: ByteReader, format: number): ClusterIds | null {
  if (format < FORMAT_3 || source.remaining === 0) return null;
  return { founding: source.sizedString(), drawn: source.sizedString() };
}
