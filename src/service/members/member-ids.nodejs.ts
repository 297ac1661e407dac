/** The 64-bit cluster and member ids that etcd clients see. */
import { hash, randomBytes } from "node:crypto";
import type { Member } from "../../core/raft/types.ts";

/**
 * A cluster that was converted from etcd, or bootstrapped like etcd, embeds etcd's id in its own.
 */
const ETCD_ID_PREFIX = /^etcd-([0-9a-f]{16})-/;

/** Formats an id the way `Profile` stores it. */
export function hexId(id: bigint): string {
  return id.toString(16).padStart(16, "0");
}

export function newMemberId(): string {
  return randomBytes(8).toString("hex");
}

/** Returns a member's etcd id. `cluster` is the cluster id that clients see. */
export function memberIdOf(cluster: string, { id, profile }: Pick<Member, "id" | "profile">) {
  return profile?.memberId ? BigInt(`0x${profile.memberId}`) : derivedId(cluster, id);
}

export function etcdClusterId(cluster: string): bigint {
  const [, kept] = ETCD_ID_PREFIX.exec(cluster) ?? [];
  return kept === undefined ? derivedId(cluster, "") : BigInt(`0x${kept}`);
}

/** Returns a cluster id for which `etcdClusterId` returns `id`. `origin` identifies the data. */
export function clusterIdFromEtcdId(id: bigint, origin: string): string {
  return `etcd-${hexId(id)}-${hash("sha256", origin).slice(0, 16)}`;
}

/** The ids that etcd gives a new single-member cluster. */
export function idsOfSingleMemberCluster(peerUrls: readonly string[], token: string) {
  const member = hash("sha1", peerUrls.toSorted().join("") + token, "buffer").subarray(0, 8);
  const clusterId = hash("sha1", member, "buffer").readBigUInt64BE();
  return { memberId: member.readBigUInt64BE(), clusterId };
}

export function embedsEtcdId(cluster: string): boolean {
  return ETCD_ID_PREFIX.test(cluster);
}

/**
 * Derives the id of a member that has no stored one. The result must never change, because released
 * versions gave these ids to clients.
 */
function derivedId(cluster: string, name: string): bigint {
  return hash("sha256", `${cluster} ${name}`, "buffer").readBigUInt64BE();
}
