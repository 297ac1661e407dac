/**
 * Checks the cross-node invariants of docs/TESTING.md while a script runs, with access to every
 * disk.
 *
 * A term has one leader (I1). All nodes apply the same entry at an index (I5). Every applied entry
 * is durable on a quorum (I6). Acknowledgements, votes and vote requests are sent only once the
 * state that they promise is durable (I7, I8). A read index covers every entry that any node had
 * applied when the read arrived (I13).
 */
import { assert } from "../../../src/lib/assert.ts";
import type { Entry } from "../../../src/core/raft/entry.ts";
import type { Message } from "../../../src/core/raft/message.ts";
import { quorumReached } from "../../../src/core/raft/quorum.ts";
import type { Raft } from "../../../src/core/raft/raft.ts";
import type { Configuration, Index, NodeId, Term } from "../../../src/core/raft/types.ts";
import type { ScriptDisk } from "./script-disk.ts";

export class Oracle {
  private readonly leaders = new Map<Term, NodeId>();
  private readonly applied = new Map<Index, Entry>();
  private readonly appliedBeforeRead = new Map<string, number>();
  private readonly disks: ReadonlyMap<NodeId, ScriptDisk>;

  constructor(disks: ReadonlyMap<NodeId, ScriptDisk>) {
    this.disks = disks;
  }

  /** Resets the oracle for a new cluster. */
  clear(): void {
    this.leaders.clear();
    this.applied.clear();
  }

  /** Called after every step. */
  sawRole(raft: Raft): void {
    const { term, role, id } = raft.core;
    if (role.kind !== "leader") return;
    const known = this.leaders.get(term);
    assert(known === undefined || known === id, () => `term ${term} is led by ${known} and ${id}`);
    this.leaders.set(term, id);
  }

  /** Called when a node applies an entry, with that node's configuration. */
  sawApplied(entry: Entry, config: Configuration): void {
    const { index, term } = entry;
    const known = this.applied.get(index);
    assert(
      known === undefined || Buffer.compare(known.bytes, entry.bytes) === 0,
      () => `different entries were applied at ${index}, of terms ${known?.term} and ${term}`,
    );
    if (known !== undefined) return;
    this.applied.set(index, entry);
    const everybodyIsHere = [...config.voters, ...config.outgoing].every((id) =>
      this.disks.has(id),
    );
    if (!everybodyIsHere) return;
    const holds = (id: NodeId) => (this.disks.get(id)?.holds(index, term) === true ? 1 : 0);
    assert(
      quorumReached(config, holds) === 1,
      () => `${index}@${term} is not on the disks of a quorum`,
    );
  }

  sawReadArrive(name: string): void {
    this.appliedBeforeRead.set(name, Math.max(0, ...this.applied.keys()));
  }

  sawReadIndex(name: string, index: Index): void {
    const applied = this.appliedBeforeRead.get(name);
    assert(index >= applied, () => `stale read: ${name} got index ${index}, and misses ${applied}`);
  }

  /** Called when a node sends a message. */
  sawSent(m: Message): void {
    const disk = this.disks.get(m.from);
    if (disk === undefined) return;
    const { term, vote } = disk.hardState;
    const knows = (granted: NodeId) => term > m.term || (term === m.term && vote === granted);
    assert(
      m.type === "preVote" || term >= m.term,
      () => `${m.from}: term ${m.term} is not durable`,
    );
    if (m.type === "voteResponse" && m.granted)
      assert(knows(m.to), () => `${m.from} sends a vote that is not durable`);
    if (m.type === "vote") assert(knows(m.from), () => `${m.from}'s own vote is not durable`);
    if (m.type === "appended") {
      assert(
        disk.lastIndex >= m.matchIndex,
        () => `${m.from}: entry ${m.matchIndex} is not durable`,
      );
    }
  }
}
