/** Reads what a data directory holds, without changing it. Any of its files may be damaged. */
import {
  IDENTITY_FILE,
  type NodeIdentity,
  PEERS_FILE,
  QUARANTINE_FILE,
  readIdentity,
  readPeers,
  recoveringAs,
} from "../../../core/driver/identity.ts";
import type { Entry } from "../../../core/raft/entry.ts";
import type { Entries } from "../../../core/raft/entry-list.ts";
import { decodeConfiguration, memberOf } from "../../../core/raft/membership.ts";
import type { SavedState } from "../../../core/raft/options.ts";
import { isRecovering } from "../../../core/raft/recovering.ts";
import type { Configuration, NodeId, Position } from "../../../core/raft/types.ts";
import type { ReadableDisk } from "../../../core/storage/disk.ts";
import { isMarkedBy, requireLog } from "../../../core/storage/end-marker.ts";
import {
  concatEntries,
  EntryRanges,
  type LazyEntries,
} from "../../../core/storage/entry-ranges.ts";
import {
  checkStorage,
  isOnlyVoter,
  type ReadOptions,
  type ReadStorage,
  readStorage,
} from "../../../core/storage/open.ts";
import { salvage, type Salvaged } from "../../../core/storage/salvage.ts";
import { DamageError } from "../../../core/storage/storage-error.ts";
import type { StoredEntries, StoredState } from "../../../core/storage/stored-entries.ts";
import { LAYOUT_FILE } from "../directory/member-directory.ts";
import type { NodeFacts } from "./decision.ts";
import { hasRunIn } from "../directory/file-names.ts";

type StorageReader<List extends Entries> = (
  disk: ReadableDisk,
  options: ReadOptions,
) => ReadStorage<List>;

export interface DirectoryReport<List extends Entries = Entries> extends NodeFacts, Salvaged<List> {
  /** What a start would load. Null if that is not the whole log. */
  readonly intact: ReadStorage | null;
  /** Whether it has a readable identity, or files that only a running node writes. */
  readonly isDataDirectory: boolean;
}

/**
 * `name` helps to identify the node if its identity is lost. Throws StorageError if a file is of a
 * newer version, or if the disk fails.
 */
export function readDirectory(disk: ReadableDisk, name: NodeId | null = null): DirectoryReport {
  return reportOn(disk, name, readStorage);
}

/** Like `readDirectory`, but leaves even an intact log on disk. */
export function checkDirectory(disk: ReadableDisk): DirectoryReport<StoredEntries> {
  return reportOn(disk, null, checkStorage);
}

function reportOn<List extends Entries>(
  disk: ReadableDisk,
  name: NodeId | null,
  reader: StorageReader<List>,
): DirectoryReport<List | StoredEntries> {
  const names = disk.list();
  const [identity, identityDamage] = orDamage(() => readIdentity(disk));
  const [peers] = names.includes(PEERS_FILE) ? orDamage(() => readPeers(disk)) : [null];
  const [intact, damage] =
    identity === null
      ? [null, identityDamage ?? `${IDENTITY_FILE} is missing`]
      : orDamage(() => readIntactLog(disk, identity, reader));
  const log = newestLog(disk, identity, intact);
  const membership = newestConfiguration(log.saved, log.stranded.readFrom(disk), identity);
  const members = membership.configuration?.members ?? [];
  // A node is never among its own peers.
  const candidates = members.filter(({ id }) => !peers?.has(id));
  const own = candidates.find(
    ({ id, profile }) => candidates.length === 1 || id === name || profile?.name === name,
  );
  const isPossible = name !== null && candidates.length === 0 && !peers?.has(name);
  return {
    ...log,
    ...membership,
    id: identity?.id ?? own?.id ?? (isPossible ? name : null),
    identity,
    peers,
    last: lastOf(log.saved),
    damage,
    isQuarantined: names.includes(QUARANTINE_FILE),
    isEtcd: names.includes(LAYOUT_FILE),
    intact: log === intact ? intact : null,
    isDataDirectory: identity !== null || hasRunIn(names),
  };
}

function orDamage<Value>(read: () => Value): [Value, null] | [null, damage: string] {
  try {
    return [read(), null];
  } catch (error) {
    if (error instanceof DamageError) return [null, error.message];
    throw error;
  }
}

/** Makes the same checks as a start. */
function readIntactLog<List extends Entries>(
  disk: ReadableDisk,
  identity: NodeIdentity,
  reader: StorageReader<List>,
): ReadStorage<List> & Salvaged<List> {
  const { id, joined, incarnation } = identity;
  if (joined) requireLog(disk, incarnation);
  const read = reader(disk, { id, recoveringAs: recoveringAs(identity) });
  return { ...read, damagedSnapshots: [], stranded: new EntryRanges(), reached: 0 };
}

function newestLog<List extends Entries>(
  disk: ReadableDisk,
  identity: NodeIdentity | null,
  intact: Salvaged<List> | null,
): Salvaged<List | StoredEntries> {
  const epoch = epochOf(identity);
  const isFinal = (saved: StoredState, committed: number): boolean => {
    if (predatesRecover(saved, epoch)) return false;
    const { configuration } = newestConfiguration(saved, [], identity);
    const isAlone = configuration !== null && isOnlyVoter(configuration, identity?.id);
    return lastOf(saved).index <= committed || isAlone;
  };
  const isNewDamage =
    intact === null && identity !== null && isMarkedBy(disk, identity.incarnation);
  if (isNewDamage && !isRecovering(identity))
    return withoutDropped(salvage(disk, { isFinal, suffix: "" }), epoch);
  const log: Salvaged<List | StoredEntries> = intact ?? salvage(disk, { isFinal, suffix: "" });
  if (identity === null) return log;
  if (isRecovering(identity) || isRecoverUnfinished(log, epoch)) {
    // Until a repair is complete, the log that was set aside may be the only copy of some writes.
    const setAside = salvage(disk, { isFinal, suffix: ".damaged" });
    const isNewer = isLater(lastOf(setAside.saved), lastOf(log.saved));
    return isNewer ? withLossOf(setAside, log) : withLossOf(log, setAside);
  }
  return log;
}

/** Damage can uncover entries that an earlier `recover` dropped. */
function withoutDropped(log: Salvaged, epoch: number): Salvaged {
  if (!predatesRecover(log.saved, epoch)) return log;
  const entries = log.saved.entries.between(0, epoch - 1);
  return { ...log, saved: { ...log.saved, entries } };
}

function epochOf(identity: NodeIdentity | null): number {
  return (identity && memberOf(identity.bootstrap, identity.id)?.epoch) ?? 0;
}

/** `quorate recover` replaces even committed entries, by a configuration at the node's epoch. */
function predatesRecover({ entries }: StoredState, epoch: number): boolean {
  return [...entries.between(epoch, epoch)].some(({ kind }) => kind !== "config");
}

/** `quorate recover` writes the identity, and then a log that ends one entry after the epoch. */
function isRecoverUnfinished({ saved, reached }: Salvaged<Entries>, epoch: number): boolean {
  return lastOf(saved).index < epoch && reached <= epoch + 1;
}

/** Adds the unusable entries that only `other` has. */
function withLossOf<List extends Entries>(
  log: Salvaged<List>,
  other: Salvaged<Entries>,
): Salvaged<List> {
  const lost = other.stranded.laterThan(lastOf(log.saved));
  if (lost.length === 0) return log;
  const stranded = log.stranded.union(lost);
  return { ...log, stranded, reached: Math.max(log.reached, other.reached) };
}

export function lastOf({ base, entries }: SavedState): Position {
  const { index, term } = entries.at(-1) ?? base;
  return { index, term };
}

/** Whether a log that ends at `a` is more up to date than one that ends at `b` (Raft §5.4.1). */
export function isLater(a: Position, b: Position): boolean {
  return (a.term - b.term || a.index - b.index) > 0;
}

/** The identity has the newest configuration until the log reaches the node's own addition. */
function newestConfiguration(
  { entries, snapshot }: SavedState,
  stranded: LazyEntries,
  identity: NodeIdentity | null,
): { readonly configuration: Configuration | null; readonly configuredAt: number } {
  let entry: Entry | undefined;
  for (const each of concatEntries(entries, stranded)) {
    if (each.kind === "config") entry = each;
  }
  const logged = entry ? decodeConfiguration(entry.data) : snapshot?.configuration;
  const loggedAt = Math.max(entry?.index ?? 0, snapshot?.index ?? 0);
  const epoch = epochOf(identity);
  return logged !== undefined && loggedAt >= epoch
    ? { configuration: logged, configuredAt: loggedAt }
    : { configuration: identity?.bootstrap ?? null, configuredAt: epoch };
}
