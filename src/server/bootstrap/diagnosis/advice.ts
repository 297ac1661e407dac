/** What the operator must do for each decision about a node's data. */
import { resolve } from "node:path";
import { isRecovering } from "../../../core/raft/recovering.ts";
import { quote } from "../../../lib/text.ts";
import type { Action, Decision, NodeFacts } from "./decision.ts";

const JOIN_FLAGS = {
  serve:
    "the same --peer-url, and --join <the client URL of another member> in place of any " +
    "--initial-cluster",
  etcd:
    "--initial-cluster-state existing, and all members in --initial-cluster. After a recover, " +
    "run etcdctl member add first",
};

export function adviceFor(facts: NodeFacts, { action, others }: Decision, dataDir: string): string {
  const { id, identity, configuration, last, isQuarantined, isEtcd } = facts;
  const path = quote(resolve(dataDir));
  const own = `--name ${id ?? "<its name>"} --data-dir ${path}`;
  const recoverHere = `quorate recover ${own} --i-accept-data-loss`;
  const names = others.length === 0 ? "" : ` (${others.join(", ")})`;
  const startEmpty = `move ${path} away, and start it with an empty --data-dir`;
  const rebuild =
    `To rebuild this node, ${startEmpty}, ${JOIN_FLAGS[isEtcd ? "etcd" : "serve"]}. ` +
    "If no member has the data, restore a backup";
  const end = `The intact log here ends with entry ${last.index} of term ${last.term}`;
  const fromOthers =
    isQuarantined && configuration?.voters.length === 1
      ? "The only voter may have lost writes that this node has: compare their logs with quorate " +
        "inspect. To keep this node's data, stop all members, delete quarantine.txt, and recover it"
      : `The other members${names} have the data. If they have lost their quorum, keep this ` +
        `directory, because it may have the newest log. ${end}`;
  // Such a log may have a later term, and still lack the cluster's writes.
  const isSuspect = isQuarantined || (identity !== null && isRecovering(identity));
  const orHere = isSuspect
    ? ""
    : `${end}: if no other is as new, recover this node with --before-entry ${last.index + 1} ` +
      "instead. ";
  const alone = "This node knows no other members. If there are any, stop them first";
  const texts: Record<Action, string> = {
    start: "The node can start",
    "start-over": `This node has never served a request: ${startEmpty}`,
    rebuild: `${fromOthers}. ${rebuild}`,
    "rejoin-as-learner": `This node is a learner. ${fromOthers}. ${rebuild}`,
    "recover-elsewhere":
      `The other members${names} may have the data. If they accept writes, only rebuild this ` +
      "node. Otherwise stop all members, and compare their logs with quorate inspect. On the " +
      "other member with the newest log, run: quorate recover --name " +
      `${others.length === 1 ? others[0] : "<its name>"} --data-dir <its directory> ` +
      `--i-accept-data-loss. ${orHere}Start the recovered member, and rebuild the rest. ${rebuild}`,
    "recover-here":
      `${alone}. Nothing was changed. Restore a backup into another directory, or keep what is ` +
      `intact with: ${recoverHere}`,
    restore:
      `${alone}. No data is usable here. Move ${path} away, and run: quorate restore <backup> ` +
      `${own}. Without a backup, leave it in place, and accept an empty store with: ${recoverHere}`,
  };
  return texts[action];
}
