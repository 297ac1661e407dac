/** Keeps a restore at startup from creating a second cluster beside the one in the backup. */
import type { NodeIdentity } from "../../core/driver/identity.ts";
import { peerUrlsOf } from "../../core/raft/change.ts";
import type { Member } from "../../core/raft/types.ts";
import { OperatorError } from "../../lib/operator-error.ts";
import { timeoutsFor } from "../../lib/timeouts.ts";
import type { PeerJoinOptions } from "./peer-join.ts";
import { createBootstrapTransport } from "./bootstrap-transport.ts";
import { askForOrigins } from "./founding.ts";

export const REJOIN_ADVICE =
  "to rejoin, set --join to the client URL of a running member and omit --initial-cluster, or " +
  "set --initial-cluster-state=existing and list all members in --initial-cluster";

/**
 * Asks the old members, except those that the founders replace. If one is running, rejects with
 * OperatorError. It only warns about a copy, which has its own addresses and its own backups.
 */
export async function checkOldMembers(
  self: NodeIdentity,
  old: { readonly members: readonly Member[]; readonly sharesBackups: boolean },
  context: Pick<PeerJoinOptions, "config" | "security" | "log">,
): Promise<void> {
  const { config, log } = context;
  const taken = new Set([config.peerUrl, ...self.bootstrap.members.flatMap(peerUrlsOf)]);
  const others = old.members.filter((each) => !peerUrlsOf(each).some((url) => taken.has(url)));
  if (others.length === 0) return;
  const transport = createBootstrapTransport({ ...self, cluster: "unknown" }, context);
  transport.setPeers(new Map(others.map(({ id, peerUrl }) => [id, peerUrl])));
  const asked = { cluster: self.cluster, peers: others.map(({ id }) => id) };
  const { requestMs } = timeoutsFor(config.electionMs);
  const replies = await askForOrigins(asked, transport, requestMs).finally(
    () => void transport.close(),
  );
  const running = others.filter(({ id }) => (replies.get(id)?.type ?? "empty") !== "empty");
  if (running.length === 0) {
    const text = `the backup also names ${describe(others)}, where no node with data responds`;
    return log.warn(`${text}: do not start these members with their old data`);
  }
  const text = `the backup also names ${describe(running)}, where nodes with data respond`;
  if (others.length === old.members.length && !old.sharesBackups)
    return log.warn(`${text}. The restored cluster is a separate copy`);
  throw new OperatorError(
    `${text}. A restore could create a second cluster: ${REJOIN_ADVICE}. ` +
      "To restore, stop them first",
  );
}

function describe(members: readonly Member[]): string {
  return members.map(({ id, peerUrl }) => `${id} (${peerUrl})`).join(", ");
}
