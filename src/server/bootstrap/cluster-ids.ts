/** Derives or draws the ids of a new cluster. */
import { createHash, randomBytes } from "node:crypto";
import type { NodeIdentity } from "../../core/driver/identity.ts";
import type { ClusterIds } from "../../core/kv/format.ts";
import type { NodeId } from "../../core/raft/types.ts";
import { embedsEtcdId } from "../../service/members/member-ids.nodejs.ts";
import type { Config } from "../config/config.ts";

const CLUSTER_ID_LENGTH = 16;
/**
 * etcd's default cluster token. It counts as no token, so that some members may pass it while
 * others omit it.
 */
export const ETCD_DEFAULT_TOKEN = "etcd-cluster";

/**
 * Derives the founding id from the founders' names and addresses. A single founder gets a random
 * id, so that former members notice if it loses its data and founds a new cluster. `salt`
 * distinguishes clusters with the same founders, by their token or restored data.
 */
export function clusterIdOf(founders: ReadonlyMap<NodeId, string>, salt = ""): string {
  if (founders.size === 1) return newClusterId();
  const members = [...founders].map(([name, url]) => `${name}=${url}`).sort();
  const hash = createHash("sha256").update(members.join(",")).update(salt);
  return hash.digest("hex").slice(0, CLUSTER_ID_LENGTH);
}

/** Adds `--initial-cluster-token` to the `salt` for `clusterIdOf`. */
export function saltWithClusterToken(
  { initialClusterToken: token }: Pick<Config, "initialClusterToken">,
  salt = "",
): string {
  return !token || token === ETCD_DEFAULT_TOKEN ? salt : `${salt} token ${token}`;
}

export function newClusterId(): string {
  return randomBytes(CLUSTER_ID_LENGTH / 2).toString("hex");
}

/**
 * The ids that this node proposes if it becomes a new cluster's first leader: see cluster-id.ts.
 */
export function newClusterIds({ cluster, bootstrap }: NodeIdentity): ClusterIds {
  // A single founder's founding id is already random, so it is also used as the public id.
  const isKept = bootstrap.members.length === 1 || embedsEtcdId(cluster);
  return { founding: cluster, drawn: isKept ? cluster : newClusterId() };
}
