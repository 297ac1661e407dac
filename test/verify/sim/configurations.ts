/**
 * Tracks the committed and pending configurations of a run (invariant I10). Names can be reused, so
 * a machine is identified by its name and the index of the entry that added it.
 */
import { assert, must } from "../../../src/lib/assert.ts";
import { hexOf } from "../../../src/lib/bytes.ts";
import { encodeConfiguration, isJoint, memberOf } from "../../../src/core/raft/membership.ts";
import { tally } from "../../../src/core/raft/quorum.ts";
import type {
  Configuration,
  VoterSets,
  Index,
  Member,
  NodeId,
} from "../../../src/core/raft/types.ts";

/** The machine's id, which is unique even if its name is reused. */
export function machineId({ id, epoch }: Pick<Member, "id" | "epoch">): string {
  return epoch === 0 ? id : `${id}@${epoch}`;
}

/** Whether the machines that satisfy `has` form a quorum. */
export function isQuorum(config: Configuration, has: (who: string) => boolean): boolean {
  const votes = new Map(
    allVoters(config).map((id) => [id, has(machineId(memberNamed(config, id)))]),
  );
  return tally(config, votes) === "won";
}

/** Whether the nodes without data loss form a quorum, even if joining nodes are promoted. */
export function hasIntactQuorum(config: Configuration, hasLost: (id: NodeId) => boolean): boolean {
  const joining = config.members.filter(({ id, isJoining }) => isJoining && hasLost(id));
  const voters = [...config.voters, ...joining.map(({ id }) => id)];
  const halves: VoterSets[] = [
    { voters, outgoing: config.outgoing },
    { voters: config.voters, outgoing: config.outgoing },
  ];
  return halves.every((half) => {
    const all = [...half.voters, ...half.outgoing];
    return tally(half, new Map(all.map((id) => [id, !hasLost(id)]))) === "won";
  });
}

interface IndexedConfiguration {
  readonly index: Index;
  readonly configuration: Configuration;
}

export class Configurations {
  private readonly committedHistory: IndexedConfiguration[];
  /** Configurations that were appended to some log after the latest committed one. */
  private open: IndexedConfiguration[] = [];

  constructor(founding: Configuration) {
    this.committedHistory = [{ index: 0 as Index, configuration: founding }];
  }

  get founding(): Configuration {
    return must(this.committedHistory[0], "the initial configuration is missing").configuration;
  }

  /** The latest configuration that any node knows to be committed. */
  get newest(): IndexedConfiguration {
    return must(this.committedHistory.at(-1), "the initial configuration is missing");
  }

  /** All configurations that are, or may still become, active on some node. */
  get possible(): readonly Configuration[] {
    return [this.newest, ...this.open].map(({ configuration }) => configuration);
  }

  /** A snapshot carries the configuration that was active at its last index. */
  checkSnapshot({ index, configuration }: IndexedConfiguration): void {
    const known = this.committedHistory.findLast((each) => each.index <= index);
    const isSame =
      toHex(must(known, "the initial configuration is missing").configuration) ===
      toHex(configuration);
    assert(isSame, () => `a snapshot at ${index} carries a configuration that was not in force`);
  }

  /** Whether the machine has been removed from the cluster. */
  hasLeft({ id, epoch }: Pick<Member, "id" | "epoch">): boolean {
    const { configuration, index } = this.newest;
    const member = memberOf(configuration, id);
    return member === undefined ? epoch < index : epoch < member.epoch;
  }

  /** Records a configuration entry when it first appears in any log. */
  appended(placed: IndexedConfiguration): void {
    if (placed.index > this.newest.index) this.open.push(placed);
  }

  /** Records a commit. Calls must be in log order. */
  committed(placed: IndexedConfiguration): void {
    const before = this.newest;
    assert(placed.index > before.index, "configurations were committed out of order");
    checkStep(before.configuration, placed.configuration);
    this.committedHistory.push(placed);
    this.open = this.open.filter(({ index }) => index > placed.index);
  }
}

/**
 * Invariant I10: consecutive configurations have intersecting quorums, and a change reaches its
 * target.
 */
function checkStep(before: Configuration, after: Configuration): void {
  if (isJoint(before)) {
    assert(!isJoint(after), "a change began before the previous one ended");
    assert(same(after.voters, before.voters), "a change ended with other voters than its target");
    assert(
      same(after.learners, before.learners),
      "a change ended with other learners than its target",
    );
  } else if (isJoint(after)) {
    assert(same(after.outgoing, before.voters), "the outgoing voters are not the previous voters");
  } else {
    assert(same(after.voters, before.voters), "voters changed without a joint configuration");
  }
  assert(!haveDisjointQuorums(before, after), "consecutive configurations have disjoint quorums");
}

function toHex(config: Configuration): string {
  return hexOf(encodeConfiguration(config));
}

function same(one: readonly NodeId[], other: readonly NodeId[]): boolean {
  return one.join() === other.join();
}

/** Tries every subset of machines as a quorum of `one`, and its complement for `other`. */
function haveDisjointQuorums(one: Configuration, other: Configuration): boolean {
  const machines = [...new Set([one, other].flatMap(voterMachineIds))];
  for (let set = 0; set < 2 ** machines.length; set++) {
    const isIn = (who: string) => (set & (1 << machines.indexOf(who))) !== 0;
    if (isQuorum(one, isIn) && isQuorum(other, (who) => !isIn(who))) return true;
  }
  return false;
}

function voterMachineIds(config: Configuration): readonly string[] {
  return allVoters(config).map((id) => machineId(memberNamed(config, id)));
}

function allVoters({ voters, outgoing }: VoterSets): readonly NodeId[] {
  return [...new Set([...voters, ...outgoing])];
}

function memberNamed(config: Configuration, id: NodeId): Member {
  return must(memberOf(config, id), "a voter is not a member");
}
