/**
 * A new node that reuses a removed member's name. The log shows the name first as a voter, then
 * removed, then added again. Until its log reaches that last entry, the node must not vote or
 * acknowledge, because it does not know what the earlier member promised.
 */
import { expect, test } from "vitest";
import { Prng } from "../../support/prng.ts";
import { configurationOf, encodeConfiguration } from "../../../src/core/raft/membership.ts";
import { type Entry, makeEntry } from "../../../src/core/raft/entry.ts";
import { readConfirmation } from "../../../src/core/raft/follower-reads.ts";
import type { MessageBody, Message } from "../../../src/core/raft/message.ts";
import { Raft } from "../../../src/core/raft/raft.ts";
import type { SavedState } from "../../../src/core/raft/options.ts";
import type { Millis } from "../../../src/lib/clock.ts";
import {
  asIndex,
  asTerm,
  type ClusterTime,
  type Configuration,
  type NodeId,
  ZERO_POSITION,
} from "../../../src/core/raft/types.ts";
import { LIMITS, emptySavedState } from "./defaults.ts";
import { parseConfiguration, parseEntries, parseNodes } from "./notation.ts";

const n1 = "n1" as NodeId;
const n4 = "n4" as NodeId;
const SINCE = asIndex(4);

/** The configuration of entry 4, which adds n4 again as a learner. */
function rejoined(): Configuration {
  const config = parseConfiguration("{n1,n2,n3+n4}");
  const members = config.members.map((member) =>
    member.id === n4 ? { ...member, epoch: SINCE } : member,
  );
  return { ...config, members };
}

/** A joining n4, which knows the members but has no log yet. */
function joining(saved: SavedState = emptySavedState): Raft {
  return new Raft(
    {
      id: n4,
      bootstrap: rejoined(),
      heartbeatMs: 20,
      electionMs: 100,
      ...LIMITS,
      applyEntriesMax: 10,
      random: new Prng("joined"),
    },
    saved,
    0 as Millis,
  );
}

/** Delivers a message from n1 in term 2, and returns n4's responses after its writes complete. */
function deliver(raft: Raft, body: MessageBody, now: number): readonly Message[] {
  const message = { from: n1, to: n4, term: asTerm(2), ...body };
  raft.step({ type: "message", message }, now as Millis);
  const { messages, messagesAfterPersist, write } = raft.drain();
  if (write !== null) raft.step({ type: "persisted", write: write.number }, now as Millis);
  raft.drain();
  return [...messages, ...messagesAfterPersist];
}

/** The log in which n4 is a voter, is removed, and is added again. */
const entries: readonly Entry[] = [
  ...parseEntries("1@1,2@1:{n1,n2,n3,n4},3@1:{n1,n2,n3}"),
  makeEntry({
    index: SINCE,
    term: asTerm(2),
    time: 4_000 as ClusterTime,
    kind: "config",
    data: encodeConfiguration(rejoined()),
  }),
];

function append(from: number, to: number): MessageBody {
  const prev = entries[from - 2] ?? ZERO_POSITION;
  const sent = entries.slice(from - 1, to);
  const position = { prevIndex: prev.index, prevTerm: prev.term };
  return { type: "append", ...position, entries: sent, commit: asIndex(0) };
}

const heartbeat: MessageBody = { type: "heartbeat", commit: asIndex(0), readSeq: 7 };

test("a joining node acknowledges nothing before its log reaches the entry that added it", () => {
  const raft = joining();
  expect(deliver(raft, heartbeat, 10)).toMatchObject([
    { type: "appendedNonVoting", matchIndex: 0 },
  ]);
  expect(deliver(raft, append(1, 2), 20)).toMatchObject([
    { type: "appendedNonVoting", matchIndex: 2 },
  ]);
  expect(deliver(raft, append(3, 3), 30)).toMatchObject([
    { type: "appendedNonVoting", matchIndex: 3 },
  ]);
  expect(deliver(raft, heartbeat, 40)).toMatchObject([{ type: "appendedNonVoting" }]);
  expect(deliver(raft, append(4, 4), 50)).toMatchObject([{ type: "appended", matchIndex: 4 }]);
  expect(deliver(raft, heartbeat, 60)).toMatchObject([{ type: "heartbeatResponse", readSeq: 7 }]);
});

test("a joining node confirms no read before its log reaches the entry that added it", () => {
  const raft = joining();
  deliver(raft, append(1, 3), 10);
  expect(readConfirmation(raft.core)).toBeNull();
  deliver(raft, append(4, 4), 20);
  expect(readConfirmation(raft.core)).toEqual({ term: 2, epoch: SINCE, lastIndex: SINCE });
});

test("a joining node does not vote or campaign as a former voter of the same name", () => {
  const raft = joining();
  deliver(raft, append(1, 2), 10);
  expect(raft.core.configuration.voters).toContain(n4);
  raft.step({ type: "tick" }, 1_000 as Millis);
  expect(raft.core.role.kind).toBe("follower");
  const last = { lastIndex: asIndex(9), lastTerm: asTerm(2) };
  const response = deliver(raft, { type: "preVote", round: 1, ...last }, 2_000);
  expect(response).toMatchObject([{ type: "preVoteResponse", granted: false }]);
  deliver(raft, { type: "timeoutNow" }, 2_010);
  expect(raft.core.role.kind).toBe("follower");
});

test("a snapshot that covers the entry that added the node completes the join", () => {
  const meta = { index: asIndex(9), term: asTerm(2), time: 9_000 as ClusterTime };
  const snapshot = { ...meta, configuration: rejoined() };
  const raft = joining({ ...emptySavedState, snapshot, base: meta });
  expect(deliver(raft, heartbeat, 10)).toMatchObject([{ type: "heartbeatResponse" }]);
});

test("an initial member counts as joined from the start", () => {
  const founded = configurationOf({ voters: parseNodes("n1,n2,n4") });
  const raft = new Raft(
    { ...joining().core.options, bootstrap: founded },
    emptySavedState,
    0 as Millis,
  );
  expect(deliver(raft, append(1, 1), 10)).toMatchObject([{ type: "appended", matchIndex: 1 }]);
});
