/**
 * The drawn id of a cluster. Nodes identify their cluster by a founding id, which is derived from
 * the founders' addresses because it is needed before the first election. A cluster recreated at
 * the same addresses has the same founding id. The first leader therefore draws a random id, and
 * writes it to the log. Clients see that id, and peers compare it.
 *
 * A node does not compare an uncommitted id, because another leader could replace it. A restored
 * cluster has no drawn id, and differs from the original cluster by its founding id instead.
 */
import { decodeCommand } from "../../core/kv/commands/command.ts";
import type { ClusterIds } from "../../core/kv/format.ts";
import { asIndex } from "../../core/raft/types.ts";
import { MalformedError } from "../../lib/bytes.ts";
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

type DrawnIdParts = Pick<NodeComponents, "self" | "store" | "opened">;

/**
 * Returns a function that reports the committed drawn id, or null if there is none. The store alone
 * is not enough, because a node meets its peers before it has replayed its log.
 */
export function trackDrawnId(parts: DrawnIdParts): () => string | null {
  const { self, store } = parts;
  const idsAtStart = store.clusterIds ?? idsInCommittedLog(parts);
  return () => {
    const ids = store.clusterIds ?? idsAtStart;
    return ids?.founding === self.cluster ? ids.drawn : null;
  };
}

/** An entry that is not committed may have the id of a leader that has lost its term. */
function idsInCommittedLog({ store, opened }: DrawnIdParts): ClusterIds | null {
  const { log } = opened.raft.core;
  for (let index = log.applied + 1; index <= log.committed; index++) {
    const { kind, data } = log.entryAt(asIndex(index));
    if (kind !== "command" || store.typeOf(data) !== "format") continue;
    const ids = idsIn(data);
    if (ids !== null) return ids;
  }
  return null;
}

function idsIn(data: Uint8Array): ClusterIds | null {
  try {
    const command = decodeCommand(data);
    return command.type === "format" ? (command.clusterIds ?? null) : null;
  } catch (error) {
    // The replay reports a command of a newer release, with advice.
    if (error instanceof MalformedError) return null;
    throw error;
  }
}
