/**
 * The names and contents of the files of a log archive: see docs/STORAGE.md#log-archive.
 *
 * A label is written before its backup, and a seal after it. A start is written before the label of
 * the first backup of its generation.
 */
import { bytesOfHex, hexOf, MalformedError, NewerFormatError } from "../../lib/bytes.ts";
import { crc32c } from "../../lib/crc32c.ts";
import { BTree } from "../../core/kv/mvcc/tree.ts";
import { decodeEntryCopy, type Entry, entryLength } from "../../core/raft/entry.ts";
import { NAMES_PER_SLICE } from "../targets/target.ts";

/** A log entry, or the last entry of a snapshot. */
export type EntryId = Pick<Entry, "index" | "term" | "time">;

/**
 * A position in an archive. All of its fields are stored in the file name, because nodes cannot
 * decrypt the files that they write.
 */
export interface Point {
  /** The number of an unbroken run of archived entries, all of which come from the same log. */
  readonly generation: number;
  readonly index: number;
  /** The total size of the generation's entries up to `index`. */
  readonly offset: number;
  /** Identifies the log that the entry at `index` belongs to. See `fingerprintOf`. */
  readonly fingerprint: string;
}

/** A file with the entries from `first` to `index`. */
export interface Part extends Point {
  readonly name: string;
  readonly first: number;
}

/** An empty file whose name records the archive position of the full backup taken at time `at`. */
export interface Label extends Point {
  readonly name: string;
  readonly at: number;
  readonly revision: number;
}

/** An empty file whose name records how the complete backup of time `at` was stored. */
export interface Seal {
  readonly name: string;
  readonly at: number;
  readonly bytes: number;
  /** Identifies the recipients that it is encrypted to. See `BackupTarget.recipients`. */
  readonly recipients: string;
}

/** An empty file whose name records why a generation began. */
export interface Start {
  readonly name: string;
  readonly generation: number;
  /** Whether the writer's log differed from the archive. Otherwise it only lacked entries. */
  readonly isFork: boolean;
}

/** The cluster that another was restored from. It is stored as the name of an empty file. */
export interface Origin {
  readonly cluster: string;
  /** A generation of the restored timeline, or 0 if that is unknown. */
  readonly generation: number;
  /** The last log entry that the old cluster was known to have at the restore. */
  readonly index: number;
  /** The new cluster reuses no revision up to this one. */
  readonly revision: number;
}

/** What a restored cluster saw of its origin when it first reached the location. */
export interface Sighting {
  /** The date of the origin's newest backup, which only identifies that backup. */
  readonly at: number;
  /** Whether the origin was inferred, because the restored file did not name it. */
  readonly isGuess: boolean;
}

/** Parts and labels are in the order of `comparePoints`. Seals are grouped `byDate`. */
export interface Listing {
  readonly parts: readonly Part[];
  readonly labels: readonly Label[];
  readonly seals: ReadonlyMap<number, readonly Seal[]>;
  readonly starts: readonly Start[];
  readonly origin: Origin | null;
  readonly sighting: Sighting | null;
}

const PART = /^(\d{6,})-(\d{16})-(\d+)-([0-9a-f]{8})-(\d+)\.log$/;
const LABEL = /^backup-(\d+)-(\d{16})-(\d+)-([0-9a-f]{8})-(\d+)-(\d+)\.label$/;
const SEAL = /^backup-(\d+)-(\d+)-([0-9a-z]+)\.seal$/;
const START = /^generation-(\d+)-(gap|fork)\.start$/;
const ORIGIN = /^from-([\w-]+)-(\d+)-(\d+)-(\d+)\.origin$/;
const SIGHTING = /^parent-(\d+)-(known|guess)\.seen$/;
/** Parts sort before this name, and all other files after it. */
export const AFTER_PARTS = "backup";
const MAGIC = Buffer.from("QARC");
const VERSION = 1;
export const HEADER_BYTES = MAGIC.length + 1 + 8;
/** Stands for the digest of a state that the writer had only before its restart. */
export const NO_DIGEST = "0000000000000000";
const PIECE_BYTES = 256 * 1024;

export function archiveFolder(cluster: string): string {
  return `quorate-${cluster}.archive`;
}

/**
 * Returns a hash that distinguishes the logs of clusters with the same id, as after two restores of
 * one backup. It uses only fields that a snapshot also records for its last entry.
 */
export function fingerprintOf({ term, time }: EntryId, bumpRevision: number): string {
  const hash = crc32c(Buffer.from(`${term} ${time} ${bumpRevision}`));
  return (hash >>> 0).toString(16).padStart(8, "0");
}

export type Place = Pick<Point, "generation" | "index">;

export function comparePoints(one: Place, other: Place): number {
  return one.generation - other.generation || one.index - other.index;
}

/** Whether a generation is recorded to have another log than the one before it. */
export function beginsFork(starts: readonly Start[], generation: number): boolean {
  return starts.some((start) => start.generation === generation && start.isFork);
}

/** Groups files by the date of their backup. A location may have years of them. */
export function byDate<File extends { readonly at: number }>(
  files: readonly File[],
): ReadonlyMap<number, readonly File[]> {
  return Map.groupBy(files, ({ at }) => at);
}

/** The start of a part's name. Later parts and all labels sort after it. */
export function sortKeyOf({ generation, index }: Place): string {
  return `${String(generation).padStart(6, "0")}-${String(index).padStart(16, "0")}`;
}

export function partName(part: Omit<Part, "name">): string {
  return `${sortKeyOf(part)}-${part.offset}-${part.fingerprint}-${part.first}.log`;
}

export function labelName(label: Omit<Label, "name">): string {
  const { offset, fingerprint, revision, at } = label;
  return `backup-${sortKeyOf(label)}-${offset}-${fingerprint}-${revision}-${at / 1_000}.label`;
}

export function sealName({ at, bytes, recipients }: Omit<Seal, "name">): string {
  return `backup-${at / 1_000}-${bytes}-${recipients}.seal`;
}

export function startName({ generation, isFork }: Omit<Start, "name">): string {
  return `generation-${generation}-${isFork ? "fork" : "gap"}.start`;
}

export function originName({ cluster, generation, index, revision }: Origin): string {
  return `from-${cluster}-${generation}-${index}-${revision}.origin`;
}

export function sightingName({ at, isGuess }: Sighting): string {
  return `parent-${at / 1_000}-${isGuess ? "guess" : "known"}.seen`;
}

export function parseOrigin(name: string): Origin | null {
  const [, cluster, ...numbers] = ORIGIN.exec(name) ?? [];
  const [generation = 0, index = 0, revision = 0] = numbers.map(Number);
  return cluster === undefined ? null : { cluster, generation, index, revision };
}

function parseStart(name: string): Start | null {
  const [, generation, cause] = START.exec(name) ?? [];
  return cause === undefined
    ? null
    : { name, generation: Number(generation), isFork: cause === "fork" };
}

/**
 * Parses the file names of an archive, and ignores any other names. A node passes `pause`, to let
 * other work run between slices.
 */
export async function parseListing(
  names: readonly string[],
  pause?: () => Promise<void>,
): Promise<Listing> {
  const [parts, labels] = [sortedSet<Part>(), sortedSet<Label>()];
  const seals: Seal[] = [];
  const others: string[] = [];
  for (const [at, name] of names.entries()) {
    if (at % NAMES_PER_SLICE === NAMES_PER_SLICE - 1) await pause?.();
    const [, second, bytes, recipients] = SEAL.exec(name) ?? [];
    if (recipients !== undefined)
      seals.push({ name, at: 1_000 * Number(second), bytes: Number(bytes), recipients });
    const [, run, last, size, fingerprint, number, seconds] =
      PART.exec(name) ?? LABEL.exec(name) ?? [];
    if ((fingerprint ?? recipients) === undefined) others.push(name);
    if (fingerprint === undefined) continue;
    const [generation, index, offset] = [Number(run), Number(last), Number(size)];
    if (seconds === undefined) {
      parts.set({ generation, index, offset, fingerprint, name, first: Number(number) }, null);
    } else {
      const backup = { revision: Number(number), at: 1_000 * Number(seconds) };
      labels.set({ generation, index, offset, fingerprint, name, ...backup }, null);
    }
  }
  await pause?.();
  const starts = others.flatMap((name) => parseStart(name) ?? []);
  const [origin = null] = others.sort().flatMap((name) => parseOrigin(name) ?? []);
  const [, seen, kind] = others.map((name) => SIGHTING.exec(name)).find(Boolean) ?? [];
  return {
    parts: parts.keysArray(),
    labels: labels.keysArray(),
    seals: byDate(seals),
    starts,
    origin,
    sighting: seen === undefined ? null : { at: 1_000 * Number(seen), isGuess: kind === "guess" },
  };
}

/** Sorts as files are added, because one sort of all parts would take much longer than a slice. */
function sortedSet<File extends Part | Label>(): BTree<File, null> {
  const compare = (one: File, other: File) =>
    comparePoints(one, other) || Number(one.name > other.name) - Number(one.name < other.name);
  return new BTree<File, null>(undefined, compare);
}

/** Encodes the entries of a part. `digest` is the store's digest after the last entry. */
export function* encodePart(entries: readonly Entry[], digest: string): Generator<Buffer> {
  let piece: Uint8Array[] = [MAGIC, Uint8Array.of(VERSION), bytesOfHex(digest)];
  let length = 0;
  for (const { bytes } of entries) {
    if (length >= PIECE_BYTES) {
      yield Buffer.concat(piece);
      [piece, length] = [[], 0];
    }
    piece.push(bytes);
    length += bytes.length;
  }
  yield Buffer.concat(piece);
}

/** Throws MalformedError unless the file has exactly the entries that its name promises. */
export function decodePart(part: Part, bytes: Buffer): { entries: Entry[]; digest: string } {
  if (bytes.length < HEADER_BYTES || !bytes.subarray(0, MAGIC.length).equals(MAGIC)) {
    throw new MalformedError("it has no header");
  }
  const version = bytes[MAGIC.length];
  if (version !== VERSION) throw new NewerFormatError(`archive format ${version}`);
  const entries: Entry[] = [];
  let offset = HEADER_BYTES;
  for (let index = part.first; index <= part.index; index++) {
    const end = offset + (entryLength(bytes, offset) ?? Number.POSITIVE_INFINITY);
    if (end > bytes.length) throw new MalformedError(`it ends before entry ${index}`);
    const entry = decodeEntryCopy(bytes.subarray(offset, end));
    if (entry.index !== index) throw new MalformedError(`it lacks entry ${index}`);
    entries.push(entry);
    offset = end;
  }
  if (offset < bytes.length) throw new MalformedError("bytes after the end");
  return { entries, digest: hexOf(bytes.subarray(MAGIC.length + 1, HEADER_BYTES)) };
}
