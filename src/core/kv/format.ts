/**
 * Versions of the command format, which let members of different releases share a log.
 *
 * A cluster starts with format 1. The leader raises the format in the replicated state: at once to
 * `BASE_FORMAT`, and beyond that when all members support a later one. Until then, no node writes
 * commands in the later format. The format also selects the rules by which commands are applied:
 * see rules.ts.
 *
 * Format 2 adds users and roles, values above 1 MiB, and what the etcd API needs. A transaction may
 * read 2 MiB instead of 8.
 *
 * Quotas and revision bumps are encoded as format 1, although the first build of 0.1.0 cannot read
 * them. A state with either follows at least the rules of format 2.
 *
 * A node recognizes the data of a newer release by a newer configuration, state or command format,
 * by an unknown kind of log entry, or by an unknown flag in a batch. It would mistake other changes
 * for damage. So a new type of snapshot chunk must raise the state format, and a new flag of a
 * member the configuration format. A new version in the header of the log or of a snapshot first
 * needs a new field in identity.json, which older releases refuse before they read the header.
 */
import { type ByteReader, ByteWriter } from "../../lib/bytes.ts";
import type { LeaseId } from "./mvcc/version.ts";

/**
 * The newest command format that this version supports. Increment it with the first change to
 * commands after a release.
 */
export const FORMAT = 5;

/** The format of the previous release, which every admitted member can read. */
export const BASE_FORMAT = 5;

/**
 * Command format 3, introduced in version 0.2.0, adds member profiles, `ClusterIds`, alarms,
 * imports that keep revisions, bcrypt hashes for existing passwords, and quotas inherited from an
 * upgrade. Transactions may be nested further and read more. Users, roles and tokens count against
 * the quota. A sign-in never ends another session. A retried put with a TTL matches its first
 * attempt in format 1.
 */
export const FORMAT_3 = 3;

/**
 * Command format 4, introduced in version 0.3.0, adds transactions with lists of more than 128
 * parts, quotas that count data as etcd does, and the lock of an import. It also adds times of
 * revisions and prefix quotas, in state format 7.
 */
export const FORMAT_4 = 4;

/**
 * Command format 5, introduced in version 0.4.0, adds grants by etcd's rule (`etcdGrant`), and the
 * deletion of one of a prefix's two quotas. History is trimmed by weight. A put needs space only
 * for what it adds to its key, unless the history counts, no majority has disk space, or an
 * operator has raised `NOSPACE`. It also adds times in milliseconds, the logged clocks, and the
 * deadlines of TTLs that ended early, in state format 8.
 */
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
