/**
 * The id by which clients know the cluster. Founders must recognize each other before they can
 * agree on anything, so the founding id, which nodes use among themselves, follows from their
 * addresses. A cluster that is created again at the same addresses has the same one. So the first
 * leader draws another id for clients, and writes it into the log.
 */
import { newClusterIds } from "../../bootstrap/first-start.ts";
import type { Parts } from "../parts.ts";

/**
 * It is the founding id if none was drawn, or if the state is a copy of another cluster's. Null:
 * the first command, which may set it, is not applied yet.
 */
export function publicClusterId({ self, store }: Pick<Parts, "self" | "store">): string | null {
  if (store.commands === 0 && newClusterIds(self).drawn !== self.cluster) return null;
  const ids = store.clusterIds;
  return ids?.founding === self.cluster ? ids.drawn : self.cluster;
}
