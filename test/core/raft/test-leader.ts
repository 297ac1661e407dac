/** A test leader, n1, whose followers respond only when the test injects their messages. */
import { Prng } from "../../support/prng.ts";
import { configurationOf } from "../../../src/core/raft/membership.ts";
import type { Message, Ready } from "../../../src/core/raft/message.ts";
import { Raft } from "../../../src/core/raft/raft.ts";
import type { Millis } from "../../../src/lib/clock.ts";
import type { Index, NodeId } from "../../../src/core/raft/types.ts";
import { LIMITS, TICK_MS, emptySavedState } from "./defaults.ts";
import { parseNodes } from "./notation.ts";

export const ELECTION_MS = 1_000;

export class TestLeader {
  readonly raft: Raft;
  now = 0;

  /** `nodes` lists all voters, such as `n1,n2`. They elect n1, and acknowledge its no-op. */
  constructor(nodes: string, more = {}) {
    const voters = parseNodes(nodes);
    const options = {
      id: "n1" as NodeId,
      bootstrap: configurationOf({ voters }),
      heartbeatMs: 200,
      electionMs: ELECTION_MS,
      ...LIMITS,
      ...more,
      random: new Prng("lead"),
    };
    this.raft = new Raft(options, emptySavedState, 0 as Millis);
    while (this.raft.core.role.kind === "follower") this.tick();
    const { round } = this.raft.core;
    const others = voters.slice(1);
    for (const id of others) this.receive(id, { type: "preVoteResponse", round, granted: true });
    for (const id of others) this.receive(id, { type: "voteResponse", granted: true });
    for (const id of others) this.receive(id, { type: "appended", matchIndex: 1 });
    this.tick();
  }

  drain(): Ready {
    const ready = this.raft.drain();
    if (ready.write === null) return ready;
    this.raft.step({ type: "persisted", write: ready.write.number }, this.now as Millis);
    return ready;
  }

  receive(from: string, body: object): Ready {
    const message = { from, to: "n1", term: this.raft.core.term, ...body } as Message;
    this.raft.step({ type: "message", message }, this.now as Millis);
    return this.drain();
  }

  tick(ms = TICK_MS): Ready {
    this.now += ms;
    this.raft.step({ type: "tick" }, this.now as Millis);
    return this.drain();
  }

  propose(): Index {
    const position = this.raft.propose([new Uint8Array(1)], this.now as Millis);
    if (typeof position === "string") throw new Error(position);
    return position.index;
  }
}
