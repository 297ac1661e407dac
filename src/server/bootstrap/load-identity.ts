/** Establishes the identity of a node, and checks that the data directory belongs to it. */
import {
  clusterIdFromEtcdId,
  hexId,
  idsOfSingleMemberCluster,
  embedsEtcdId,
} from "../../service/members/member-ids.nodejs.ts";
import { truncatedProfile } from "../../core/raft/profile.ts";
import { peerUrlsOf } from "../../core/raft/change.ts";
import type { Config } from "../config/config.ts";
import {
  IDENTITY_FILE,
  type NodeIdentity,
  readIdentity,
  writeIdentity,
} from "../../core/driver/identity.ts";
import { replaceIdentity } from "../../core/driver/repair.ts";
import { initialConfiguration, memberOf, MEMBERS_MAX } from "../../core/raft/membership.ts";
import type { Member, NodeId } from "../../core/raft/types.ts";
import type { Disk } from "../../core/storage/disk.ts";
import { DamageError, StorageError } from "../../core/storage/storage-error.ts";
import { OperatorError } from "../../lib/operator-error.ts";
import { clusterIdOf, ETCD_DEFAULT_TOKEN, saltWithClusterToken } from "./cluster-ids.ts";
import { hasRunIn, isLogOrSnapshot } from "./directory/file-names.ts";
import { canRebuild } from "./diagnosis/at-start.ts";
import { readDirectory } from "./diagnosis/report.ts";
import {
  type JoinRequestOptions,
  incarnationOf,
  shouldJoin,
  joinCluster,
  logIgnoredJoin,
} from "./join.ts";
import type { Log } from "../process/log.ts";
import { profileOf, newIncarnation } from "./local-identity.ts";

/**
 * Reads the identity from the data directory. For a new directory, creates a founder's identity or
 * joins a cluster. Rejects with StorageError if the directory belongs to another node,
 * OperatorError if the cluster refuses the node, and AbortError when the signal fires.
 */
export async function loadOrCreateIdentity(
  disk: Disk,
  config: Config,
  options: JoinRequestOptions & {
    readonly log: Log;
    /** Joins through the peer ports: see peer-join.ts. */
    readonly joinViaPeerPort: (incarnation: string) => Promise<NodeIdentity>;
  },
): Promise<NodeIdentity> {
  const { log } = options;
  const { join } = config;
  const found = await readOrReplace(disk, configuredIdentity(config), { config, log });
  if (found !== null && !joinsInstead(found, disk, config)) {
    const identity = identityMatchesSettings(found, config)
      ? found
      : await rename(disk, found, config);
    checkFounders(identity, config);
    if (join.length > 0) await logIgnoredJoin(identity, join, options);
    return identity;
  }
  let identity: NodeIdentity;
  if (join.length > 0) identity = await joinCluster(disk, config, options);
  else if (shouldJoin(config)) identity = await options.joinViaPeerPort(await incarnationOf(disk));
  else identity = newFounderIdentity(config);
  await new Promise<void>((resolve) => writeIdentity(disk, identity, resolve));
  return identity;
}

/** Creates the identity with which a node founds the cluster that its settings describe. */
export function newFounderIdentity(config: Config): NodeIdentity {
  const identity = configuredIdentity(config);
  return config.derivesEtcdIds && identity.voters === 1 ? withEtcdIds(identity, config) : identity;
}

function configuredIdentity(config: Config): NodeIdentity {
  const { name, peerUrl, initialCluster } = config;
  const founders = initialCluster ?? new Map([[name, peerUrl]]);
  return initialMemberIdentity(name, founders, saltWithClusterToken(config));
}

/** A founder whose start ended before it had a log, as after a refused restore, may still join. */
function joinsInstead(found: NodeIdentity, disk: Disk, config: Config): boolean {
  const isUnused = !found.joined && found.since === 0 && !disk.list().some(isLogOrSnapshot);
  return isUnused && shouldJoin(config) && !isFounderAsConfigured(found, config);
}

/**
 * Whether the identity is that of a founder with these settings. Such a node continues to found its
 * cluster under `--initial-cluster-state existing`, which start scripts for etcd pass as soon as
 * they find a data directory.
 */
export function isFounderAsConfigured(identity: NodeIdentity, config: Config): boolean {
  const { name, peerUrl, initialCluster, join } = config;
  if (join.length > 0 || identity.since !== 0 || identity.id !== name) return false;
  return hasFounders(identity, initialCluster ?? new Map([[name, peerUrl]]), config);
}

function hasFounders(
  identity: NodeIdentity,
  founders: ReadonlyMap<NodeId, string>,
  config: Config,
): boolean {
  const hasToken =
    founders.size === 1 || identity.cluster === clusterIdOf(founders, saltWithClusterToken(config));
  return hasToken && matchesInitialMembers(identity, founders);
}

/**
 * Gives a single founder the ids that etcd would derive. The HTTP API's cluster id stays random.
 */
function withEtcdIds(identity: NodeIdentity, config: Config): NodeIdentity {
  const token = config.initialClusterToken || ETCD_DEFAULT_TOKEN;
  const { memberId, clusterId } = idsOfSingleMemberCluster(config.peerUrls, token);
  const profile = truncatedProfile({ ...profileOf(config), memberId: hexId(memberId) });
  const members = identity.bootstrap.members.map((member) => ({ ...member, profile }));
  return {
    ...identity,
    cluster: clusterIdFromEtcdId(clusterId, identity.cluster),
    bootstrap: { ...identity.bootstrap, members },
  };
}

/** Creates the identity of a founder that has no log yet. For `salt`, see `clusterIdOf`. */
export function initialMemberIdentity(
  id: NodeId,
  founders: ReadonlyMap<NodeId, string>,
  salt?: string,
): NodeIdentity {
  if (founders.size > MEMBERS_MAX) {
    throw new OperatorError(
      `--initial-cluster lists ${founders.size} members: at most ${MEMBERS_MAX}`,
    );
  }
  const bootstrap = initialConfiguration(founders);
  const incarnation = newIncarnation();
  const cluster = clusterIdOf(founders, salt);
  const voters = founders.size;
  return { cluster, id, incarnation, joined: false, since: 0, voters, bootstrap };
}

/**
 * Renames the node, if it is the only member or has the member's current peer URL. Otherwise throws
 * StorageError, because the directory may be a copy of another member's.
 */
async function rename(disk: Disk, found: NodeIdentity, config: Config): Promise<NodeIdentity> {
  const { name, dataDir, peerUrl, allowsRename } = config;
  const members = allowsRename ? (readDirectory(disk).configuration?.members ?? []) : [];
  const own = members.find(({ id }) => id === found.id);
  if (own === undefined || (members.length > 1 && !peerUrlsOf(own).includes(peerUrl))) {
    throw new StorageError(
      `${dataDir} belongs to node ${found.id}, not to ${name}: give each node its own --data-dir`,
    );
  }
  const renamed = found.bootstrap.members.map((member) => {
    if (member.id !== found.id) return member;
    return {
      ...member,
      profile: truncatedProfile({ ...member.profile, name: config.etcdName ?? name }),
    };
  });
  const identity = { ...found, bootstrap: { ...found.bootstrap, members: renamed } };
  await new Promise<void>((resolve) => writeIdentity(disk, identity, resolve));
  return identity;
}

/**
 * Before a node's first start, checks that the settings match the founders in its identity.
 * `applyInitialCluster` checks --initial-cluster against the current members once the log is open.
 */
function checkFounders(found: NodeIdentity, config: Config): void {
  const { dataDir, initialCluster } = config;
  if (found.joined || initialCluster === null || shouldJoin(config)) return;
  // The members of a converted cluster come from etcd's data.
  if (embedsEtcdId(found.cluster)) return;
  // Before the first start, a mistyped cluster token can still be detected.
  if (!hasFounders(found, initialCluster, config)) throw wrongClusterError(found, dataDir);
}

/** The settings that identify the node that the operator intends to run. */
export type IdentitySettings = Pick<Config, "name"> &
  Partial<Pick<Config, "etcdName" | "allowsRename" | "peerUrl">>;

/**
 * Whether the identity matches the settings. A node's id can differ from its name if another member
 * had that name. Under `quorate etcd`, a member may also be renamed, but only at the same peer URL,
 * so that a copy of its directory cannot impersonate it.
 */
export function identityMatchesSettings(
  { id, bootstrap }: Pick<NodeIdentity, "id" | "bootstrap">,
  config: IdentitySettings,
): boolean {
  const { name, etcdName, allowsRename = false, peerUrl = "" } = config;
  if (id === name) return true;
  const member = memberOf(bootstrap, id);
  if (member === undefined) return false;
  const isAtUrl = peerUrlsOf(member).includes(peerUrl);
  return member.profile?.name === (etcdName ?? name) || (allowsRename && isAtUrl);
}

export function wrongClusterError({ cluster }: NodeIdentity, dataDir: string): StorageError {
  return new StorageError(
    `${dataDir} belongs to another cluster (${cluster}): omit --initial-cluster, use its ` +
      "original value, or choose another --data-dir",
  );
}

/** Whether `founders` is consistent with what the identity records about the cluster's founders. */
export function matchesInitialMembers(
  { cluster, bootstrap }: NodeIdentity,
  founders: ReadonlyMap<NodeId, string>,
  salt = "",
): boolean {
  const isFounder = bootstrap.members.every(({ epoch }) => epoch === 0);
  // A node that joined later has no founder list, so only the cluster id can be compared.
  if (!isFounder) return founders.size === 1 || cluster === clusterIdOf(founders, salt);
  const isSame = ({ id, peerUrl }: Member) => founders.get(id) === peerUrl;
  const areMany = founders.size > 1;
  return (
    founders.size === bootstrap.members.length && (!areMany || bootstrap.members.every(isSame))
  );
}

/** Resolves to null for a new directory. Rejects with DamageError if an operator must act. */
async function readOrReplace(
  disk: Disk,
  fresh: NodeIdentity,
  { config, log }: { readonly config: Config; readonly log: Log },
): Promise<NodeIdentity | null> {
  try {
    const found = readIdentity(disk);
    if (found === null && hasRunIn(disk.list()))
      throw new DamageError(`${IDENTITY_FILE} is missing`);
    return found;
  } catch (error) {
    if (!(error instanceof DamageError && canRebuild(disk, config, error.message))) throw error;
    log.error(`${error.message}; set aside as *.damaged, together with the node's old log`);
    return new Promise((resolve) => replaceIdentity(disk, fresh, resolve));
  }
}
