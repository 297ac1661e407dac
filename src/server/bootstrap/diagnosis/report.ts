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
import { decodeConfiguration, memberOf } from "../../../core/raft/membership.ts";
import type { SavedState } from "../../../core/raft/options.ts";
import type { Configuration, NodeId, Position } from "../../../core/raft/types.ts";
import type { ReadableDisk } from "../../../core/storage/disk.ts";
import { requireLog } from "../../../core/storage/end-marker.ts";
import { isOnlyVoter, readStorage } from "../../../core/storage/open.ts";
import { salvage, type Salvaged } from "../../../core/storage/salvage.ts";
import { DamageError } from "../../../core/storage/storage-error.ts";
import { LAYOUT_FILE } from "../directory/member-directory.ts";
import type { NodeFacts } from "./decision.ts";
import { hasRunIn } from "../directory/file-names.ts";

export interface DirectoryReport extends NodeFacts, Salvaged {
  /** Whether the log differs from the one that a start would load. */
  readonly isSalvaged: boolean;
  /** Whether it has a readable identity, or files that only a running node writes. */
  readonly isDataDirectory: boolean;
}

/**
 * `name` helps to identify the node if its identity is lost. Throws StorageError if a file is of a
 * newer version, or if the disk fails.
 */
export function readDirectory(disk: ReadableDisk, name: NodeId | null = null): DirectoryReport {
  const names = disk.list();
  const [identity, identityDamage] = orDamage(() => readIdentity(disk));
  const [peers] = names.includes(PEERS_FILE) ? orDamage(() => readPeers(disk)) : [null];
  const [intact, damage] =
    identity === null
      ? [null, identityDamage ?? `${IDENTITY_FILE} is missing`]
      : orDamage(() => readIntactLog(disk, identity));
  const log = newestLog(disk, identity, intact);
  const membership = newestConfiguration(log, identity);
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
    isSalvaged: log !== intact,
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
function readIntactLog(disk: ReadableDisk, identity: NodeIdentity): Salvaged {
  const { id, joined, incarnation } = identity;
  if (joined) requireLog(disk, incarnation);
  const { saved, snapshotName } = readStorage(disk, { id, recoveringAs: recoveringAs(identity) });
  return { saved, snapshotName, damagedSnapshots: [], stranded: [], reached: 0 };
}

function newestLog(
  disk: ReadableDisk,
  identity: NodeIdentity | null,
  intact: Salvaged | null,
): Salvaged {
  const epoch = identity && memberOf(identity.bootstrap, identity.id)?.epoch;
  const isFinal = (saved: SavedState, committed: number): boolean => {
    // `quorate recover` replaces even committed entries, by a configuration at the node's epoch.
    if ([...saved.entries].some((it) => it.index === epoch && it.kind !== "config")) return false;
    const { configuration } = newestConfiguration({ saved, stranded: [] }, identity);
    const isAlone = configuration !== null && isOnlyVoter(configuration, identity?.id);
    return lastOf(saved).index <= committed || isAlone;
  };
  const log = intact ?? salvage(disk, { isFinal, suffix: "" });
  if (identity === null || (identity.since ?? Infinity) <= lastOf(log.saved).index) return log;
  // Until a rebuild is complete, the log that it has set aside may be the only copy of some writes.
  const setAside = salvage(disk, { isFinal, suffix: ".damaged" });
  return isLater(lastOf(setAside.saved), lastOf(log.saved)) ? setAside : log;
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
  { saved: { entries, snapshot }, stranded }: Pick<Salvaged, "saved" | "stranded">,
  identity: NodeIdentity | null,
): { readonly configuration: Configuration | null; readonly configuredAt: number } {
  const entry = [...entries, ...stranded].findLast(({ kind }) => kind === "config");
  const logged = entry ? decodeConfiguration(entry.data) : snapshot?.configuration;
  const loggedAt = Math.max(entry?.index ?? 0, snapshot?.index ?? 0);
  const epoch = (identity && memberOf(identity.bootstrap, identity.id)?.epoch) ?? 0;
  return logged !== undefined && loggedAt >= epoch
    ? { configuration: logged, configuredAt: loggedAt }
    : { configuration: identity?.bootstrap ?? null, configuredAt: epoch };
}
