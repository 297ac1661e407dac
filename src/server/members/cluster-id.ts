/**
 * The cluster id shown to clients. Nodes identify their cluster by a founding id, which is derived
 * from the founders' addresses because it is needed before the first election. A cluster recreated
 * at the same addresses has the same founding id. The first leader therefore generates a random id
 * for clients, and writes it to the log.
 */
import { newClusterIds } from "../bootstrap/cluster-ids.ts";
import type { NodeComponents } from "../components.ts";

/**
 * Returns the random id, or the founding id if the state has none or was restored from another
 * cluster. Returns null until the first command, which may set the id, is applied.
 */
export function publicClusterId({
  self,
  store,
}: Pick<NodeComponents, "self" | "store">): string | null {
  if (store.commands === 0 && newClusterIds(self).drawn !== self.cluster) return null;
  const ids = store.clusterIds;
  return ids?.founding === self.cluster ? ids.drawn : self.cluster;
}
