/** The conditions that a cluster must reach after the fault phase. */
import { isJoint } from "../../../src/core/raft/membership.ts";
import type { Configuration } from "../../../src/core/raft/types.ts";
import { machineId } from "./configurations.ts";
import { coreOf, leaderOf, type SimNode } from "./sim-node.ts";

/** Whether there is a leader, no change is pending, and all voters have applied `target`. */
export function hasProgressed(nodes: readonly SimNode[], target: number): boolean {
  const config = stableConfiguration(nodes);
  if (config === null) return false;
  const voters = membersAmong(nodes, config).filter(({ id }) => config.voters.includes(id));
  const isFar = (node: SimNode) => node.isUp && coreOf(node).log.applied >= target;
  return voters.length === config.voters.length && voters.every((n) => isFar(n) && !n.hasLost);
}

/** Whether all joining nodes have been promoted and all members have the same state. */
export function hasConverged(nodes: readonly SimNode[]): boolean {
  const config = stableConfiguration(nodes);
  if (config === null) return false;
  const members = membersAmong(nodes, config);
  const isJoining = ({ id }: SimNode) =>
    config.members.some((member) => member.id === id && member.isJoining);
  if (members.some((node) => !node.isUp || node.hasLost || isJoining(node))) return false;
  const states = members.map((node) => `${coreOf(node).log.applied} ${node.life?.store.digest}`);
  return new Set(states).size === 1;
}

/** The leader's committed configuration. Null without a leader or during a change. */
function stableConfiguration(nodes: readonly SimNode[]): Configuration | null {
  const leader = leaderOf(nodes);
  if (leader === null) return null;
  const { configuration, configurations, log } = coreOf(leader);
  const isOpen = isJoint(configuration) || configurations.index > log.committed;
  return isOpen ? null : configuration;
}

/** The machines of the configuration's members. A member that never started has none. */
function membersAmong(nodes: readonly SimNode[], { members }: Configuration): readonly SimNode[] {
  const who = new Set(members.map(machineId));
  return nodes.filter((node) => node.isPresent && who.has(machineId(node)));
}
