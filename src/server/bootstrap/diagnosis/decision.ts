/** Decides whether a node may start with its data, and otherwise where that data comes from. */
import type { KnownPeer, NodeIdentity } from "../../../core/driver/identity.ts";
import { isRecovering } from "../../../core/raft/recovering.ts";
import { isJoint } from "../../../core/raft/membership.ts";
import { isQuorum } from "../../../core/raft/quorum.ts";
import type { Configuration, NodeId, Position } from "../../../core/raft/types.ts";
import { isUnstartedMember } from "../../../core/raft/change.ts";

/** What is known about a node. Null stands for a fact that is lost. */
export interface NodeFacts {
  readonly id: NodeId | null;
  readonly identity: NodeIdentity | null;
  /** The newest readable configuration, committed or not. Damage may hide a later one. */
  readonly configuration: Configuration | null;
  readonly configuredAt: number;
  readonly peers: ReadonlyMap<NodeId, KnownPeer> | null;
  /** The end of the usable log. */
  readonly last: Position;
  /** Why the files cannot be used as they are, or null if they can. */
  readonly damage: string | null;
  readonly isQuarantined: boolean;
  /** Whether the node runs with the flags of `quorate etcd`. */
  readonly isEtcd: boolean;
}

/** docs/MEMBERS.md#how-a-node-starts has the table of these actions. */
export type Action =
  | "start"
  | "start-over"
  | "rebuild"
  | "rejoin-as-learner"
  | "recover-here"
  | "recover-elsewhere"
  | "restore";

export interface Decision {
  readonly action: Action;
  /** The other members that may have the data. */
  readonly others: readonly NodeId[];
  /** Whether the node can take the action without an operator. */
  readonly isAutomatic: boolean;
}

/** With fewer voters, each of them is needed for a quorum. */
const REDUNDANT_VOTERS = 3;

/**
 * `founders` are those of `--initial-cluster`, unless the settings say to join. If the facts
 * contradict each other, the result is `recover-elsewhere`, whose advice suits any cluster.
 */
export function decide(facts: NodeFacts, founders: readonly NodeId[] = []): Decision {
  const { id, identity, configuration, last, damage, isQuarantined } = facts;
  const { listed, heard } = otherMembers(facts, founders);
  // A node forgets a peer when its removal is committed, so the saved peers are the better source.
  const others = heard.length > 0 || facts.peers?.size === 0 ? heard : listed;
  const voters = identity?.voters ?? (configuration?.voters ?? founders).length;
  const isCurrent =
    configuration?.voters.length === voters &&
    !isJoint(configuration) &&
    heard.every((peer) => listed.includes(peer));
  const decision = (action: Action, isAutomatic = false) => ({ action, others, isAutomatic });

  if (damage === null && !isQuarantined) {
    // A recovering node may know only an old configuration, so it gives up only if it is certain.
    const isNeeded = isCurrent && !isQuorum(configuration, (voter) => voter !== id);
    const isStuck = identity !== null && isRecovering(identity) && isNeeded && listed.length > 0;
    return isStuck ? decision("recover-elsewhere") : decision("start", true);
  }
  const hasQuorum =
    configuration !== null && (isJoint(configuration) || (isCurrent && heard.length > 0))
      ? isQuorum(configuration, (voter) => others.includes(voter))
      : Math.min(voters, others.length + 1) >= REDUNDANT_VOTERS;
  if (hasQuorum) {
    // Only a founder can recreate its identity from its settings.
    const isFounder =
      founders.length >= REDUNDANT_VOTERS && others.some((each) => founders.includes(each));
    const isLearner = isCurrent && configuration.learners.some((each) => each === id);
    return decision(isLearner ? "rejoin-as-learner" : "rebuild", identity !== null || isFounder);
  }
  if (identity?.joined === false && last.index === 0) return decision("start-over");
  // Only another member can cause a quarantine.
  if (others.length > 0 || voters > 1 || isQuarantined) return decision("recover-elsewhere");
  return decision(last.index > 0 ? "recover-here" : "restore");
}

/** The other members that the configuration lists, and the saved peers that were not removed. */
function otherMembers(
  { id, configuration, configuredAt, peers }: NodeFacts,
  founders: readonly NodeId[],
): { readonly listed: readonly NodeId[]; readonly heard: readonly NodeId[] } {
  // A member that was added, but has never started, has no data.
  const started = configuration?.members.filter((it) => !isUnstartedMember(configuration, it));
  const listed = (started?.map((member) => member.id) ?? founders).filter((each) => each !== id);
  const heard = [...(peers ?? [])].flatMap(([peer, { since }]) =>
    listed.includes(peer) || since >= configuredAt ? peer : [],
  );
  return { listed, heard };
}
