/**
 * Finds a conversion by version 0.2.0 whose node never served clients. Its files were set aside,
 * and the swap normally starts over. They are needed again if the other members are already running
 * the cluster from that conversion.
 */
import { join } from "node:path";
import { clusterIdFromEtcdId } from "../../../service/members/member-ids.nodejs.ts";
import { inSlices } from "../../../etcd/files/files.ts";
import { IDENTITY_FILE, type NodeIdentity, readIdentity } from "../../../core/driver/identity.ts";
import { ReadOnlyNodeDisk } from "../../../core/storage/disk.nodejs.ts";
import { durableFiles } from "../directory/durable-files.ts";
import type { EtcdSource } from "./etcd-source.ts";
import { isDirectory, type MemberPaths } from "../directory/member-directory.ts";
import { SUPERSEDED_DIRECTORY } from "../directory/migration.ts";

export interface UnservedConversion {
  readonly identity: NodeIdentity;
  /**
   * Copies the set-aside files into the node's directory. They take effect once etcd is retired.
   */
  reinstate(): void;
}

/** Returns null if there is no such conversion, or if etcd's data has changed since. */
export async function findUnservedConversion(
  paths: MemberPaths,
  source: EtcdSource,
): Promise<UnservedConversion | null> {
  const path = join(paths.member, SUPERSEDED_DIRECTORY);
  const folder = new ReadOnlyNodeDisk(path);
  const identity = isDirectory(path) ? readIdentity(folder) : null;
  if (identity === null || identity.joined) return null;
  // Version 0.2.0 derived the cluster id from the data and the members.
  const digest = await inSlices(source.database.digest(), source.progressOf("hashing the data"));
  const { members, voters } = identity.bootstrap;
  const list = members.map(({ id, peerUrl }) => `${id}=${peerUrl}=${voters.includes(id)}`);
  const salt = `${digest.toString("hex")} ${list.join()}`;
  const cluster = clusterIdFromEtcdId(source.cluster.clusterId, salt);
  if (identity.cluster !== cluster) return null;
  const reinstate = () => {
    for (const name of [...folder.list().filter((each) => each !== IDENTITY_FILE), IDENTITY_FILE]) {
      durableFiles.copy(join(path, name), join(paths.quorate, name));
    }
  };
  return { identity, reinstate };
}
