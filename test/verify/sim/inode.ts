/** A file of the simulated disk: what is durable, and the changes that are not synced yet. */
import { assert, must } from "../../../src/lib/assert.ts";
import type { Random } from "../../../src/lib/random.ts";

export type Change =
  | { readonly kind: "write"; readonly offset: number; readonly bytes: Uint8Array }
  | { readonly kind: "truncate"; readonly length: number };

/** An unsynced change to a file. */
interface Pending {
  readonly change: Change;
  /** The system call has not returned, so a process crash may leave the change partial. */
  readonly inFlight: boolean;
  /**
   * The change's fsync failed. The kernel marks the pages clean, so a later successful fsync skips
   * them. They stay readable until they are evicted from the page cache.
   */
  readonly isForgotten: boolean;
}

export interface Inode {
  durable: Uint8Array;
  pending: Pending[];
}

export const SECTOR_BYTES = 512;
/** Writes of up to this many sectors can tear in any pattern. Longer ones use four patterns. */
const SECTORS_TORN_FREELY = 5;

/** Makes pending changes durable. Pages of a failed fsync are skipped, and are zeros on disk. */
export function sync(inode: Inode): void {
  const { length } = contentOf(inode);
  let forgotten: Pending[] = [];
  for (const pending of inode.pending) {
    const { change } = pending;
    if (pending.isForgotten) {
      forgotten.push(pending);
      continue;
    }
    inode.durable = apply(inode.durable, change);
    if (change.kind === "truncate") {
      forgotten = forgotten.flatMap((each) => clipped(each, change.length));
    }
  }
  if (inode.durable.length < length) inode.durable = padded(inode.durable, length);
  inode.pending = forgotten;
}

/** Simulates a failed fsync of the file. */
export function forget(inode: Inode | null): void {
  if (inode === null) return;
  inode.pending = inode.pending.map(({ change }) => {
    return { change, inFlight: false, isForgotten: true };
  });
}

function clipped(pending: Pending, length: number): Pending[] {
  const { change } = pending;
  if (change.kind === "truncate") return [pending];
  const { offset, bytes } = change;
  if (offset >= length) return [];
  return [{ ...pending, change: { ...change, bytes: bytes.subarray(0, length - offset) } }];
}

function padded(bytes: Uint8Array, length: number): Uint8Array {
  const longer = new Uint8Array(length);
  longer.set(bytes);
  return longer;
}

export function lengthOf({ durable, pending }: Inode): number {
  return pending.reduce((length, { change }) => {
    if (change.kind === "truncate") return Math.min(length, change.length);
    return Math.max(length, change.offset + change.bytes.length);
  }, durable.length);
}

export function contentOf({ durable, pending }: Inode): Uint8Array {
  return pending.reduce((bytes, { change }) => apply(bytes, change), durable);
}

function apply(bytes: Uint8Array, change: Change): Uint8Array {
  if (change.kind === "truncate") return bytes.slice(0, change.length);
  const changed = new Uint8Array(Math.max(bytes.length, change.offset + change.bytes.length));
  changed.set(bytes);
  changed.set(change.bytes, change.offset);
  return changed;
}

/** Simulates power loss: only synced data is guaranteed to survive. */
export function cutPower(inode: Inode, random: Random): void {
  for (const { change } of inode.pending) inode.durable = survive(inode.durable, change, random);
  inode.pending = [];
}

/** Simulates a process crash: in-flight writes may be partial. */
export function endProcess(inode: Inode, random: Random): void {
  inode.pending = inode.pending.flatMap(({ change, inFlight, isForgotten }) => {
    const left = inFlight ? interrupted(change, random) : change;
    return left === null ? [] : [{ change: left, inFlight: false, isForgotten }];
  });
  if (inode.pending.some(({ isForgotten }) => isForgotten) && random.below(2) === 0) {
    inode.pending = inode.pending.filter(({ isForgotten }) => !isForgotten);
  }
}

/** Applies the part of an unsynced change that survives power loss. */
function survive(bytes: Uint8Array, change: Change, random: Random): Uint8Array {
  if (change.kind === "truncate") return random.below(2) === 0 ? apply(bytes, change) : bytes;
  const end = change.offset + change.bytes.length;
  const first = Math.floor(change.offset / SECTOR_BYTES);
  const touched = Math.ceil(end / SECTOR_BYTES) - first;
  const covered = touched - random.below(touched + 1);
  if (covered === 0) return bytes;
  const length = Math.min(end, (first + covered) * SECTOR_BYTES);
  const torn = new Uint8Array(Math.max(bytes.length, length));
  torn.set(bytes);
  const isThere = sectorChoice(covered, random);
  for (let sector = 0; sector < covered; sector++) {
    if (!isThere(sector)) continue;
    const from = Math.max(change.offset, (first + sector) * SECTOR_BYTES);
    const to = Math.min(end, (first + sector + 1) * SECTOR_BYTES);
    torn.set(change.bytes.subarray(from - change.offset, to - change.offset), from);
  }
  return torn;
}

/** Chooses which sectors of a torn write reach the disk. */
function sectorChoice(count: number, random: Random): (sector: number) => boolean {
  if (count <= SECTORS_TORN_FREELY) {
    const there = Array.from({ length: count }, () => random.below(2) === 0);
    return (sector) => there[sector] ?? false;
  }
  const pattern = random.below(4);
  const odd = pattern < 2 ? random.below(count) : 0;
  const patterns = [
    (sector: number) => sector !== odd,
    (sector: number) => sector === odd,
    () => true,
    () => false,
  ];
  return must(patterns[pattern], "unknown tear pattern");
}

/** The part of an in-flight change that survives a process crash: a prefix of whole sectors. */
function interrupted(change: Change, random: Random): Change | null {
  if (change.kind === "truncate") return random.below(2) === 0 ? change : null;
  const { offset, bytes } = change;
  const first = Math.floor(offset / SECTOR_BYTES);
  const touched = Math.ceil((offset + bytes.length) / SECTOR_BYTES) - first;
  const kept = touched - random.below(touched + 1);
  if (kept === 0) return null;
  assert(kept <= touched, "more was kept than was written");
  const length = Math.min(bytes.length, (first + kept) * SECTOR_BYTES - offset);
  return { kind: "write", offset, bytes: bytes.subarray(0, length) };
}
