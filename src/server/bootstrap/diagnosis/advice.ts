/** What the operator must do for each decision about a node's data. The safest step is first. */
import { resolve } from "node:path";
import { isRecovering } from "../../../core/raft/recovering.ts";
import type { NodeId } from "../../../core/raft/types.ts";
import { numberedSteps, quote } from "../../../lib/text.ts";
import type { Action, Decision, NodeFacts } from "./decision.ts";

const JOIN_FLAGS = {
  serve:
    "the same --peer-url, and --join <the client URL of another member> in place of any " +
    "--initial-cluster",
  etcd:
    "--initial-cluster-state existing, and all members in --initial-cluster. After a recover, " +
    "run etcdctl member add first",
};

type Advice = readonly [situation: string, ...steps: string[]];

const STOP_OTHERS = "This node knows no other members. If there are any, stop them first";
const RESTORE = "If no member has the data, restore a backup";

export function adviceFor(facts: NodeFacts, { action, others }: Decision, dataDir: string): string {
  const path = quote(resolve(dataDir));
  const own = `--name ${facts.id ?? "<its name>"} --data-dir ${path}`;
  const restore =
    `If you have a recent backup, move ${path} away, and run: ` +
    `quorate restore <backup> ${own}. For the location of --backup-to, add --to latest`;
  const recover = `quorate recover ${own} --i-accept-data-loss`;
  const members = `The other members${others.length === 0 ? "" : ` (${others.join(", ")})`}`;
  const rebuild = rebuildStep(path, facts.isEtcd);
  const fromOthers = [precautionFor(facts), rebuild, RESTORE];
  const advice: Record<Action, Advice> = {
    start: ["The node can start"],
    "start-over": [
      "This node has never served a request",
      `Move ${path} away`,
      "Start the node with an empty --data-dir",
    ],
    rebuild: [`${members} have the data`, ...fromOthers],
    "rejoin-as-learner": [`This node is a learner. ${members} have the data`, ...fromOthers],
    "recover-elsewhere": [
      `${members} may have the data`,
      `If they accept writes, take only this step. ${rebuild}`,
      "Otherwise stop all members, and compare their logs with quorate inspect",
      ...recoverNewestSteps(facts, others),
      "Start the recovered member, and rebuild the rest as in step 1",
      RESTORE,
    ],
    "recover-here": [
      "Nothing was changed",
      STOP_OTHERS,
      restore,
      `Otherwise keep what is intact, and lose any writes after entry ${facts.last.index}: ` +
        recover,
    ],
    restore: [
      "No data is usable here",
      STOP_OTHERS,
      restore,
      `Otherwise accept an empty store: ${recover}`,
    ],
  };
  const [situation, ...steps] = advice[action];
  return `${situation}. ${numberedSteps(steps)}`;
}

export function rebuildStep(path: string, isEtcd: boolean): string {
  const flags = JOIN_FLAGS[isEtcd ? "etcd" : "serve"];
  return `To rebuild this node, move ${path} away, and start it with an empty --data-dir, ${flags}`;
}

function precautionFor(facts: NodeFacts): string {
  return facts.isQuarantined && facts.configuration?.voters.length === 1
    ? "The only voter may have lost writes that this node has: compare their logs with quorate " +
        "inspect. To keep this node's data, stop all members, delete quarantine.txt, and recover it"
    : "If they have lost their quorum, keep this directory, because it may have the newest log. " +
        logEndOf(facts);
}

function recoverNewestSteps(facts: NodeFacts, others: readonly NodeId[]): readonly string[] {
  const { identity, isQuarantined, last } = facts;
  const name = others.length === 1 ? others[0] : "<its name>";
  const command = `quorate recover --name ${name} --data-dir <its directory> --i-accept-data-loss`;
  // Such a log may have a later term, and still lack the cluster's writes.
  if (isQuarantined || (identity !== null && isRecovering(identity)))
    return [`On the other member with the newest log, run: ${command}`];
  return [
    `${logEndOf(facts)}. If another is at least as new, run on the member with the ` +
      `newest: ${command}`,
    `If none is, recover this node with --before-entry ${last.index + 1} instead`,
  ];
}

function logEndOf({ last }: NodeFacts): string {
  return `The intact log here ends with entry ${last.index} of term ${last.term}`;
}
