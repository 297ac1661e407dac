/**
 * The id by which clients know the cluster. Founders must recognize each other before they can
 * agree on anything, so the founding id, which nodes use among themselves, follows from their
 * addresses. A cluster that is created again at the same addresses has the same one. So the first
 * leader draws another id for clients, and writes it into the log.
 */
import { decodeCommand, decodeType } from "../../kv/commands/command.ts";
import { type ClusterIds, FORMAT, formatOf } from "../../kv/format.ts";
import type { Parts } from "../parts.ts";
import { pendingCommands } from "../pending-commands.ts";

/** It is the founding id if none was drawn, or if the state is a copy of another cluster's. */
export function publicClusterId(parts: Pick<Parts, "self" | "store" | "opened">): string {
  const { self, store, opened } = parts;
  const ids = store.commands > 0 ? store.clusterIds : firstIdsIn(opened);
  return ids?.founding === self.cluster ? ids.drawn : self.cluster;
}

/** After a start without a snapshot, a node applies nothing until it hears from a leader. */
function firstIdsIn(opened: Parts["opened"]): ClusterIds | null {
  const [data] = pendingCommands(opened);
  if (data === undefined || formatOf(data) > FORMAT || decodeType(data) !== "format") return null;
  const command = decodeCommand(data);
  return command.type === "format" ? (command.clusterIds ?? null) : null;
}
