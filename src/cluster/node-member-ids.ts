/** The 64-bit ids by which clients of etcd know a cluster and its members. */
import { hash, randomBytes } from "node:crypto";
import type { Member } from "../raft/types.ts";

/** The id of a cluster begins with etcd's if it was converted, or founded as etcd would do. */
const OF_ETCD = /^etcd-([0-9a-f]{16})-/;

/** As in `Profile`. */
export function hexId(id: bigint): string {
  return id.toString(16).padStart(16, "0");
}

export function newMemberId(): string {
  return randomBytes(8).toString("hex");
}

/** `cluster` is the id that clients see. */
export function memberIdOf(cluster: string, { id, profile }: Pick<Member, "id" | "profile">) {
  return profile?.memberId ? BigInt(`0x${profile.memberId}`) : derivedId(cluster, id);
}

export function etcdClusterId(cluster: string): bigint {
  const [, kept] = OF_ETCD.exec(cluster) ?? [];
  return kept === undefined ? derivedId(cluster, "") : BigInt(`0x${kept}`);
}

/** A cluster id for which `etcdClusterId` returns `id`. `beginning` identifies the data. */
export function clusterKeeping(id: bigint, beginning: string): string {
  return `etcd-${hexId(id)}-${hash("sha256", beginning).slice(0, 16)}`;
}

/** The ids that etcd gives a new cluster of one member. */
export function idsOfLoneFounder(peerUrls: readonly string[], token: string) {
  const member = hash("sha1", peerUrls.toSorted().join("") + token, "buffer").subarray(0, 8);
  const clusterId = hash("sha1", member, "buffer").readBigUInt64BE();
  return { memberId: member.readBigUInt64BE(), clusterId };
}

export function keepsEtcdId(cluster: string): boolean {
  return OF_ETCD.test(cluster);
}

/** Clients of released versions know founders, and the members of that time, by this id. */
function derivedId(cluster: string, name: string): bigint {
  return hash("sha256", `${cluster} ${name}`, "buffer").readBigUInt64BE();
}
