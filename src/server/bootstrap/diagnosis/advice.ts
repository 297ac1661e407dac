/** What the operator must do for each decision about a node's data. */
import { resolve } from "node:path";
import { isRecovering } from "../../../core/raft/recovering.ts";
import { quote } from "../../../lib/text.ts";
import type { Action, Decision, NodeFacts } from "./decision.ts";

export function adviceFor(facts: NodeFacts, { action, others }: Decision, dataDir: string): string {
  const { id, identity, last, isQuarantined } = facts;
  const path = quote(resolve(dataDir));
  const own = `--name ${id ?? "<its name>"} --data-dir ${path}`;
  const recoverHere = `quorate recover ${own} --i-accept-data-loss`;
  const names = others.length === 0 ? "" : ` (${others.join(", ")})`;
  const startEmpty = `move ${path} away, and start it with an empty --data-dir`;
  const rebuild =
    `To rebuild this node, ${startEmpty}, the same --peer-url, and --join <the client URL of ` +
    "another member> in place of any --initial-cluster. If no member has the data, restore a " +
    "backup";
  const end = `The intact log here ends with entry ${last.index} of term ${last.term}`;
  // Such a log may have a later term, and still lack the cluster's writes.
  const isSuspect = isQuarantined || (identity !== null && isRecovering(identity));
  const orHere = isSuspect
    ? ""
    : `${end}: if no other is as new, recover this node with --before-entry ${last.index + 1}, ` +
      "and rebuild the others. ";
  const texts: Record<Action, string> = {
    start: "The node can start",
    "start-over": `This node has never served a request: ${startEmpty}`,
    rebuild: `The other members${names} have the data. ${end}. ${rebuild}`,
    "rejoin-as-learner":
      `The other members${names} have the data, and this node will rejoin them as a learner. ` +
      `${end}. ${rebuild}`,
    "recover-elsewhere":
      `The other members${names} may have the data. If they accept writes, only rebuild this ` +
      "node. Otherwise stop all members, and find the newest log with quorate inspect. On that " +
      `member, run: quorate recover --name ${others.length === 1 ? others[0] : "<its name>"} ` +
      "--data-dir <its directory> --i-accept-data-loss. Then start it, and rebuild the rest. " +
      `${orHere}${rebuild}`,
    "recover-here":
      "This node knows no other member, and nothing was changed. Restore a backup into another " +
      `directory, or keep what is intact with: ${recoverHere}`,
    restore:
      `This node knows no other member, and has no usable data. Move ${path} away, and run: ` +
      `quorate restore <backup> ${own}. Without a backup, leave it in place, and accept an empty ` +
      `store with: ${recoverHere}`,
  };
  return texts[action];
}
