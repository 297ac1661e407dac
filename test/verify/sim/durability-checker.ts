/**
 * Checks outgoing messages against the sender's durable state (invariants I7, I8). A node must not
 * send a vote, acknowledgment or term that a crash could undo, or lead without the votes of a
 * quorum.
 */
import { assert } from "../../../src/lib/assert.ts";
import type { Message } from "../../../src/core/raft/message.ts";
import type { NodeId } from "../../../src/core/raft/types.ts";
import type { LogWrite } from "../../../src/core/storage/wal.ts";
import { isQuorum, machineId } from "./configurations.ts";
import { coreOf, type SimProcess, type SimNode } from "./sim-node.ts";

/** The state that a running node's disk has confirmed as durable. */
interface DurableState {
  term: number;
  vote: NodeId | null;
  lastIndex: number;
}

const NOTHING: DurableState = { term: 0, vote: null, lastIndex: 0 };

export class DurabilityChecker {
  /** Keyed by machine id. */
  private readonly disks = new Map<string, DurableState>();
  /** The machines that granted their vote, keyed by term and candidate. */
  private readonly votes = new Map<string, Set<string>>();
  private readonly elected = new Set<number>();

  /** Called at startup. Invariants I2, I8: the term and the vote survive a restart. */
  start(node: SimNode, { raft, wal }: SimProcess): void {
    const { id, hasLost } = node;
    const who = machineId(node);
    const { term, vote, log } = raft.core;
    const found: DurableState = { term, vote, lastIndex: log.lastIndex };
    const before = this.disks.get(who);
    if (before !== undefined && !hasLost) checkKept(id, before, found);
    const write = wal.write.bind(wal);
    this.disks.set(who, found);
    wal.write = (what, done) =>
      write(what, () => {
        if (what !== null) keep(found, what);
        done();
      });
  }

  /** Checks a message just before the node sends it. */
  sent(node: SimNode, message: Message): void {
    const { id } = node;
    const who = machineId(node);
    const disk = this.disks.get(who) ?? NOTHING;
    const { type, term, to } = message;
    assert(
      type === "preVote" || term <= disk.term,
      () => `${id} sends ${type} in term ${term}, but its durable term is ${disk.term}`,
    );
    if (type === "voteResponse" && message.granted) {
      const isKept = disk.term > term || (disk.term === term && disk.vote === to);
      assert(isKept, () => `${id} votes for ${to} in term ${term}, but the vote is not durable`);
      this.votesFor(term, to).add(who);
    }
    if (type !== "appended") return;
    const { matchIndex } = message;
    // The same write may have replaced the entry with one from a later term's leader.
    const isKept = disk.term > term || matchIndex <= disk.lastIndex;
    assert(isKept, () => `${id} acknowledges entry ${matchIndex} before it is durable`);
  }

  /** §5.2: an election is won by the votes of a majority in that term. */
  afterEvent(node: SimNode): void {
    const { role, term, configuration } = coreOf(node);
    if (role.kind !== "leader" || this.elected.has(term)) return;
    this.elected.add(term);
    const votes = this.votesFor(term, node.id);
    const disk = this.disks.get(machineId(node));
    const own = disk?.term === term && disk.vote === node.id;
    assert(own, () => `${node.id} leads term ${term}, but its own vote is not durable`);
    votes.add(machineId(node));
    const isElected = isQuorum(configuration, (who) => votes.has(who));
    assert(
      isElected,
      () => `${node.id} leads term ${term} with only the votes of ${[...votes].join()}`,
    );
  }

  private votesFor(term: number, candidate: NodeId): Set<string> {
    const name = `${term} ${candidate}`;
    const votes = this.votes.get(name) ?? new Set();
    this.votes.set(name, votes);
    return votes;
  }
}

function checkKept(id: NodeId, before: DurableState, found: DurableState): void {
  assert(found.term >= before.term, () => `${id}: the term decreased from ${before.term}`);
  if (found.term > before.term || before.vote === null) return;
  assert(found.vote === before.vote, () => `${id}: lost its vote in term ${before.term}`);
}

/** Updates the durable state after a completed write. */
function keep(disk: DurableState, { hardState, reset, entries }: LogWrite): void {
  if (hardState !== null) Object.assign(disk, hardState);
  if (reset !== null) disk.lastIndex = reset.index;
  disk.lastIndex = entries.at(-1)?.index ?? disk.lastIndex;
}
