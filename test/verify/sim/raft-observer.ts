/**
 * Intercepts calls to the Raft core to observe what its state does not show: rejected membership
 * changes, vote requests from removed nodes, and lease reads.
 */
import { assert } from "../../../src/lib/assert.ts";
import { memberOf } from "../../../src/core/raft/membership.ts";
import type { Input } from "../../../src/core/raft/message.ts";
import type { Raft } from "../../../src/core/raft/raft.ts";
import type { Configurations } from "./configurations.ts";
import type { RareStateCounter } from "./rare-state-counter.ts";

/** Call this at startup, before the core receives any input. */
export function observeRaft(
  raft: Raft,
  configurations: Configurations,
  sometimes: RareStateCounter,
): void {
  watchChanges(raft, sometimes);
  watchReads(raft, sometimes);
  watchVotes(raft, configurations, sometimes);
}

/** A rejected change has no effect, and starting a transfer ends the leader's lease. */
function watchChanges(raft: Raft, sometimes: RareStateCounter): void {
  const { core } = raft;
  const change = raft.change.bind(raft);
  raft.change = (changes, now) => {
    const { configuration, log } = core;
    const { lastIndex } = log;
    const result = change(changes, now);
    if ("index" in result) return result;
    const isSame = core.configuration === configuration && log.lastIndex === lastIndex;
    assert(isSame, () => `a request refused as ${result.refused} changed the state`);
    return result;
  };
  const transfer = raft.transfer.bind(raft);
  raft.transfer = (target, now) => {
    const hadLease = core.role.kind === "leader" && core.role.leaseUntil > now;
    const result = transfer(target, now);
    if (core.role.kind !== "leader" || core.role.transfer === null) return result;
    assert(core.role.leaseUntil <= now, "the lease is still valid after a transfer began");
    if (hadLease) sometimes.saw("a transfer ended the leader lease");
    return result;
  };
}

function watchReads(raft: Raft, sometimes: RareStateCounter): void {
  const drain = raft.drain.bind(raft);
  raft.drain = () => {
    const ready = drain();
    if (ready.reads.some(({ byLease }) => byLease))
      sometimes.saw("a read was served under the leader lease");
    return ready;
  };
}

/** A removed node's vote requests must not depose a leader. */
function watchVotes(raft: Raft, configurations: Configurations, sometimes: RareStateCounter): void {
  const { core } = raft;
  const step = raft.step.bind(raft);
  raft.step = (input, now) => {
    const from = removedCandidateIn(input, configurations);
    if (from === null) return step(input, now);
    sometimes.saw("a removed node asked for votes");
    core.now = now;
    const { term, leader, hasLiveLeader } = core;
    step(input, now);
    const isSame = core.term === term && core.leader === leader;
    assert(!hasLiveLeader || isSame, () => `${from}, which was removed, disturbs ${core.id}`);
  };
}

/** The sender of a vote request from a removed node, except in a transfer. Otherwise null. */
function removedCandidateIn(input: Input, { newest }: Configurations): string | null {
  if (input.type !== "message") return null;
  const { message } = input;
  const asks = message.type === "preVote" || (message.type === "vote" && !message.isTransfer);
  return asks && memberOf(newest.configuration, message.from) === undefined ? message.from : null;
}
