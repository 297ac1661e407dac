/** Finds out whose data a possibly damaged directory holds, and who else has that data. */
import {
  IDENTITY_FILE,
  type NodeIdentity,
  readIdentity,
  readPeers,
} from "../../core/driver/identity.ts";
import { canRecover } from "../../core/driver/repair.ts";
import { decodeConfiguration, initialConfiguration } from "../../core/raft/membership.ts";
import type { NodeId } from "../../core/raft/types.ts";
import type { ReadableDisk } from "../../core/storage/disk.ts";
import { salvage } from "../../core/storage/salvage.ts";
import { DamageError } from "../../core/storage/storage-error.ts";
import type { Config } from "../config/config.ts";

export interface Survivor {
  readonly identity: NodeIdentity;
  /** Why the identity was rebuilt from the log, or null. A rebuilt one has no cluster id. */
  readonly damage: DamageError | null;
}

type Settings = Pick<Config, "name"> & Partial<Pick<Config, "initialCluster">>;

/** If the identity file is lost, the settings and the saved peers supply what the log lacks. */
export function survivorIn(disk: ReadableDisk, settings: Settings): Survivor {
  try {
    const identity = readIdentity(disk);
    if (identity === null) throw new DamageError(`${IDENTITY_FILE} is missing`);
    return { identity, damage: null };
  } catch (damage) {
    if (!(damage instanceof DamageError)) throw damage;
    return { identity: rebuiltIdentity(disk, settings), damage };
  }
}

function rebuiltIdentity(disk: ReadableDisk, { name, initialCluster }: Settings): NodeIdentity {
  const { saved, stranded } = salvage(disk);
  const entry = [...saved.entries, ...stranded].findLast(({ kind }) => kind === "config");
  const newest = entry ? decodeConfiguration(entry.data) : saved.snapshot?.configuration;
  const peers = savedPeers(disk);
  // The log has no configuration until the first change, or may have lost it.
  const founders = new Map(initialCluster ?? [[name, ""]]);
  for (const id of peers) if (!founders.has(id)) founders.set(id, "");
  const bootstrap = newest ?? initialConfiguration(founders);
  const { members, voters } = bootstrap;
  const own = members.find(({ id, profile }) =>
    // If the only member is a peer, this node was removed.
    members.length === 1 ? !peers.includes(id) : profile?.name === name,
  );
  const known = { id: own?.id ?? name, voters: voters.length, bootstrap };
  return { ...known, cluster: "", incarnation: "", joined: true, since: 0 };
}

/** The nodes that this one has heard from. Some of them may have been removed since. */
function savedPeers(disk: ReadableDisk): readonly NodeId[] {
  try {
    return [...readPeers(disk).keys()];
  } catch (error) {
    if (error instanceof DamageError) return [];
    throw error;
  }
}

/** Says how a damaged node gets its data from other members. Returns null if there are none. */
export function rebuildAdvice({ identity, damage }: Survivor, dataDir: string): string | null {
  const { id, voters, joined, bootstrap } = identity;
  const rebuild = `move ${dataDir} away, and start this node with an empty --data-dir`;
  if (!joined) return `This node has never served a request: ${rebuild}`;
  // Only a rebuilt identity has the newest configuration.
  if (voters === 1 && (damage === null || bootstrap.voters.includes(id))) return null;
  return voters === 1 || canRecover(voters)
    ? `The other members have the data. To rebuild this node, ${rebuild}, and with --join if ` +
        "its flags name no other current member"
    : "The other member has the data. Make it a cluster of one with quorate recover. To rebuild " +
        `this node, then ${rebuild} and --join`;
}
