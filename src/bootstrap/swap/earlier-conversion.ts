/**
 * Finds a conversion by version 0.2.0 whose node never served clients. Its files were set aside,
 * and the swap normally starts over. They are needed again if the other members are already running
 * the cluster from that conversion.
 */
import { join } from "node:path";
import { clusterIdEmbedding } from "../../cluster/node-member-ids.ts";
import { inSlices } from "../../etcd-data/files.ts";
import { IDENTITY_FILE, type NodeIdentity, readIdentity } from "../../node/identity.ts";
import { ReadOnlyNodeDisk } from "../../storage/node-disk.ts";
import { durableFiles } from "../directory/durable-files.ts";
import type { EtcdSource } from "./etcd-source.ts";
import { isDirectory, type MemberPaths } from "../directory/member-directory.ts";
import { SUPERSEDED } from "../directory/migration.ts";
import { oldDigest } from "../directory/old-conversion.ts";

export interface EarlierConversion {
  readonly identity: NodeIdentity;
  /**
   * Copies the set-aside files into the node's directory. They take effect once etcd is retired.
   */
  reinstate(): void;
}

/** Returns null if there is no such conversion, or if etcd's data has changed since. */
export async function earlierConversionIn(
  paths: MemberPaths,
  source: EtcdSource,
): Promise<EarlierConversion | null> {
  const path = join(paths.member, SUPERSEDED);
  const folder = new ReadOnlyNodeDisk(path);
  const identity = isDirectory(path) ? readIdentity(folder) : null;
  if (identity === null || identity.joined) return null;
  // Version 0.2.0 derived the cluster id from the data and the members.
  const digest = await inSlices(oldDigest(source.database), source.progressOf("hashing the data"));
  const { members, voters } = identity.bootstrap;
  const list = members.map(({ id, peerUrl }) => `${id}=${peerUrl}=${voters.includes(id)}`);
  const cluster = clusterIdEmbedding(source.cluster.clusterId, `${digest} ${list.join()}`);
  if (identity.cluster !== cluster) return null;
  const reinstate = () => {
    for (const name of [...folder.list().filter((each) => each !== IDENTITY_FILE), IDENTITY_FILE]) {
      durableFiles.copy(join(path, name), join(paths.quorate, name));
    }
  };
  return { identity, reinstate };
}
