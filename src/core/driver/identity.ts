/**
 * Identifies a data directory, so that the cluster can detect when a node has lost its data.
 *
 * A node that loses its disk also loses its votes, and must not vote again in the same term. So
 * every data directory gets a random id, the incarnation. Each node saves a peer's incarnation
 * before it accepts that peer's first message, and from then on rejects messages with the same node
 * name but a different incarnation.
 */
import {
  byteString,
  byteStringToBytes,
  bytesOfHex,
  hexOf,
  NewerFormatError,
} from "../../lib/bytes.ts";
import { crc32c } from "../../lib/crc32c.ts";
import type { Random } from "../../lib/random.ts";
import { isRecovering } from "../raft/recovering.ts";
import { majority } from "../raft/quorum.ts";
import { decodeConfiguration, encodeConfiguration, memberOf } from "../raft/membership.ts";
import { type Configuration, isNodeId, type NodeId } from "../raft/types.ts";
import { type Disk, type ReadableDisk, replaceFile } from "../storage/disk.ts";
import { DamageError, StorageError } from "../storage/storage-error.ts";

/** The node's identity, as stored in its data directory. */
export interface NodeIdentity {
  readonly cluster: string;
  readonly id: NodeId;
  readonly incarnation: string;
  /** The node has joined the cluster, so the directory must contain a log. */
  readonly joined: boolean;
  /**
   * The index of the entry at which this incarnation finished recovering. It is 0 for a node's
   * first incarnation, and null while the node is recovering.
   */
  readonly since: number | null;
  /** The number of voters in the last configuration that the node has seen. */
  readonly voters: number;
  /** The members when the node first started. Its log may have a newer configuration. */
  readonly bootstrap: Configuration;
}

/** The incarnation under which the node is recovering, or null if it has lost no data. */
export function recoveringAs(identity: NodeIdentity): string | null {
  return isRecovering(identity) ? identity.incarnation : null;
}

export const IDENTITY_FILE = "identity.json";
/** The file of `PeerRegistry`. */
export const PEERS_FILE = "peers.json";
/** The node is in quarantine while this file exists, even if it is empty. */
export const QUARANTINE_FILE = "quarantine.txt";

/**
 * Returns the data directory's identity, or null if the directory is new. Throws DamageError if the
 * file is damaged, and StorageError if a newer version of Quorate has written it.
 */
export function readIdentity(disk: ReadableDisk): NodeIdentity | null {
  if (!disk.list().includes(IDENTITY_FILE)) return null;
  const read = readJson(disk, IDENTITY_FILE);
  const { cluster, id, incarnation, joined, since, voters, members, ...unknown } = read;
  rejectUnknownFields(IDENTITY_FILE, unknown);
  const isValid =
    typeof cluster === "string" &&
    typeof id === "string" &&
    isNodeId(id) &&
    typeof incarnation === "string" &&
    typeof joined === "boolean" &&
    (since === null || typeof since === "number") &&
    typeof voters === "number" &&
    typeof members === "string";
  if (!isValid) throw new DamageError(`${IDENTITY_FILE} is damaged`);
  const bootstrap = readMembers(members);
  return { cluster, id, incarnation, joined, since, voters, bootstrap };
}

function readMembers(text: string): Configuration {
  try {
    return decodeConfiguration(bytesOfHex(text));
  } catch (cause) {
    if (cause instanceof NewerFormatError)
      throw new StorageError(`${IDENTITY_FILE}: ${cause.message}`);
    throw new DamageError(`${IDENTITY_FILE} is damaged`, { cause });
  }
}

/** The checksum of the file is right, so an unknown field comes from a newer version. */
function rejectUnknownFields(file: string, unknown: Readonly<Record<string, unknown>>): void {
  const [field] = Object.keys(unknown);
  if (field === undefined) return;
  throw new StorageError(`${file}: ${new NewerFormatError(`the field "${field}"`).message}`);
}

/** Calls `done` when the identity is durable. */
export function writeIdentity(disk: Disk, identity: NodeIdentity, done: () => void): void {
  const { bootstrap, ...rest } = identity;
  const value = { ...rest, members: hexOf(encodeConfiguration(bootstrap)) };
  writeJson(disk, { name: IDENTITY_FILE, value }, done);
}

/**
 * Records that the node has joined the cluster, and calls `done` when that is durable. From then on
 * the node refuses to start without its log, so the log must already exist.
 */
export function markJoined(disk: Disk, identity: NodeIdentity, done: () => void): void {
  if (identity.joined) return done();
  writeIdentity(disk, { ...identity, joined: true }, done);
}

/** A peer's response to the handshake of a node with a new data directory. */
export interface HelloResponse {
  /** The peer has saved another incarnation for this node. */
  readonly knowsAnother: boolean;
}

/**
 * Whether a node with a new data directory may vote. `yes`: a majority of peers has saved this
 * incarnation. `lost`: a peer knows another incarnation, so the node has lost an earlier data
 * directory and its votes. `wait`: too few peers have responded. Any two majorities intersect, so a
 * second incarnation always reaches a peer that knows the first.
 */
export function mayStart(
  voters: readonly NodeId[],
  responses: ReadonlyMap<NodeId, HelloResponse>,
): "yes" | "lost" | "wait" {
  if ([...responses.values()].some(({ knowsAnother }) => knowsAnother)) return "lost";
  const needed = Math.min(majority(voters.length), voters.length - 1);
  return responses.size >= needed ? "yes" : "wait";
}

/**
 * A start number combines the log segment that the start creates with a random number below this
 * bound. The random part distinguishes starts from two copies of one directory, which create the
 * same segment.
 */
const RANDOM_PART = 2 ** 20;

/** Returns a start number for the process start that created this log segment. */
export function newStartNumber(segment: number, random: Random): number {
  return segment * RANDOM_PART + random.below(RANDOM_PART);
}

/**
 * Whether the log at this start lacks the segment created by the `known` start, which means that
 * the data directory was rolled back. A node without a log sends 0.
 */
export function isOlderCopy(start: number, known: number): boolean {
  if (start === 0 || start === known) return false;
  return Math.floor(start / RANDOM_PART) <= Math.floor(known / RANDOM_PART);
}

/** The identity that a peer sends with its messages. */
interface PeerIdentity {
  readonly incarnation: string;
  /** The index at which the peer finished recovering. See `NodeIdentity.since`. */
  readonly since: number | null;
  /** Identifies the peer's current process start. See `newStartNumber`. */
  readonly start: number;
}

/** What this node has saved about a peer. */
export interface KnownPeer {
  readonly incarnation: string;
  readonly since: number;
  /** The latest start number seen from the peer, or 0 if unknown. */
  readonly start: number;
}

/**
 * Stores the incarnation of each peer. The first one seen is kept until a new incarnation completes
 * recovery. Also stores each peer's latest start number, to detect a rollback of its data directory
 * (docs/DESIGN-NOTES.md#older-copies).
 */
export class PeerRegistry {
  private readonly disk: Disk;
  private readonly known: Map<NodeId, KnownPeer>;
  /** The part of `known` that is on disk. */
  private durable: Map<NodeId, KnownPeer>;
  private writing = false;
  private waiting: { readonly id: NodeId; readonly done: () => void }[] = [];

  /** Reads the file. Throws DamageError and StorageError as `readIdentity` does. */
  constructor(disk: Disk) {
    this.disk = disk;
    this.known = readPeers(disk);
    this.durable = new Map(this.known);
  }

  /** Renames a damaged file, and calls `done` when that is durable. */
  static setAside(disk: Disk, done: () => void): void {
    disk.rename(PEERS_FILE, `${PEERS_FILE}.damaged`, done);
  }

  /**
   * Returns what is saved about a peer, or null if this node has never accepted a message from it.
   */
  get(id: NodeId): KnownPeer | null {
    return this.known.get(id) ?? null;
  }

  /** All saved peers, or null if there are none. */
  get all(): ReadonlyMap<NodeId, KnownPeer> | null {
    return this.known.size > 0 ? this.known : null;
  }

  /** Forgets the peers that were removed before the configuration that is committed at `index`. */
  forgetRemoved(configuration: Configuration, index: number): void {
    for (const [id, { since }] of this.known) {
      if (since >= index || memberOf(configuration, id) !== undefined) continue;
      this.known.delete(id);
      this.write();
    }
  }

  /** Returns the saved incarnation of a peer, or null if there is none. */
  incarnationOf(id: NodeId): string | null {
    return this.known.get(id)?.incarnation ?? null;
  }

  /**
   * Whether to accept messages from a peer. `later`: its identity is being saved, and the peer must
   * resend. `no`: the name belongs to another data directory. `older`: the peer's directory was
   * rolled back. A recovering peer has no vote, so its messages are accepted, unless this
   * incarnation already completed recovery, which also indicates a rollback.
   */
  admit(
    from: NodeId,
    { incarnation, since, start }: PeerIdentity,
  ): "yes" | "no" | "older" | "later" {
    const known = this.known.get(from);
    if (since === null) {
      const hadRecovered = known?.incarnation === incarnation && known.since > 0;
      return hadRecovered ? "older" : "yes";
    }
    const isSame = known?.incarnation === incarnation && known.since === since;
    if (isSame && isOlderCopy(start, known.start)) return "older";
    if (known === undefined || since > known.since || (isSame && start > known.start)) {
      this.known.set(from, { incarnation, since, start });
      this.write();
    } else if (since < known.since) return "older";
    else if (known.incarnation !== incarnation) return "no";
    // A new start number is saved in the background, so a hung disk excludes no restarted peer.
    return this.durable.get(from)?.since === since ? "yes" : "later";
  }

  /**
   * Saves the peer's incarnation, unless one is already known. Calls `done` once the known
   * incarnation is durable.
   */
  record(from: NodeId, presented: PeerIdentity, done: () => void): void {
    if (this.admit(from, presented) === "later") this.waiting.push({ id: from, done });
    else done();
  }

  private write(): void {
    if (this.writing) return;
    this.writing = true;
    const written = new Map([...this.known].sort(([a], [b]) => (a < b ? -1 : 1)));
    writeJson(this.disk, { name: PEERS_FILE, value: Object.fromEntries(written) }, () => {
      this.writing = false;
      this.durable = written;
      const isDurable = (id: NodeId) => this.durable.get(id) === this.known.get(id);
      if (![...this.known.keys(), ...written.keys()].every(isDurable)) this.write();
      const ready = this.waiting.filter(({ id }) => isDurable(id));
      this.waiting = this.waiting.filter(({ id }) => !isDurable(id));
      for (const { done } of ready) done();
    });
  }
}

/** Returns what `PeerRegistry` has saved. Throws as `readIdentity` does. */
export function readPeers(disk: ReadableDisk): Map<NodeId, KnownPeer> {
  const known = new Map<NodeId, KnownPeer>();
  if (!disk.list().includes(PEERS_FILE)) return known;
  for (const [id, peer] of Object.entries(readJson(disk, PEERS_FILE))) {
    if (!isNodeId(id) || !isKnownPeer(peer)) throw new DamageError(`${PEERS_FILE} is damaged`);
    const { incarnation, since, start = 0, ...unknown } = peer;
    rejectUnknownFields(PEERS_FILE, unknown);
    known.set(id, { incarnation, since, start });
  }
  return known;
}

/** Older versions of Quorate wrote no `start`. */
function isKnownPeer(
  peer: unknown,
): peer is Omit<KnownPeer, "start"> & Partial<Pick<KnownPeer, "start">> {
  if (typeof peer !== "object" || peer === null) return false;
  if (!("incarnation" in peer) || !("since" in peer)) return false;
  if ("start" in peer && typeof peer.start !== "number") return false;
  return typeof peer.incarnation === "string" && typeof peer.since === "number";
}

function readJson(disk: ReadableDisk, name: string): Record<string, unknown> {
  const bytes = disk.read(name);
  try {
    const { checksum, ...value } = JSON.parse(byteString(bytes)) as Record<string, unknown>;
    if (checksum === checksumOf(value)) return value;
  } catch (cause) {
    throw new DamageError(`${name} is damaged`, { cause });
  }
  throw new DamageError(`${name} is damaged`);
}

/** Without a checksum, a flipped bit could turn one name into another. */
function checksumOf(value: Readonly<Record<string, unknown>>): number {
  return crc32c(byteStringToBytes(JSON.stringify(value)));
}

/** All text in `value` must be ASCII. */
function writeJson(
  disk: Disk,
  file: { readonly name: string; readonly value: Readonly<Record<string, unknown>> },
  done: () => void,
): void {
  const value = { ...file.value, checksum: checksumOf(file.value) };
  const bytes = byteStringToBytes(`${JSON.stringify(value, null, 2)}\n`);
  replaceFile(disk, { name: file.name, bytes }, done);
}
