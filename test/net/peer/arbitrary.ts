/** Generators for every Raft message type on the wire, including boundary values. */
import * as fc from "fast-check";
import { crc32c } from "../../../src/lib/crc32c.ts";
import { type Entry, makeEntry } from "../../../src/core/raft/entry.ts";
import type { Message } from "../../../src/core/raft/message.ts";
import type { ClusterTime, Index, NodeId, Term } from "../../../src/core/raft/types.ts";

export const n1 = "n1" as NodeId;
export const n2 = "n2" as NodeId;
export const n3 = "n3" as NodeId;

export function entryAt(index: number, term: number, data: Uint8Array): Entry {
  const time = (index * 1000) as ClusterTime;
  return makeEntry({ index: index as Index, term: term as Term, time, kind: "command", data });
}

/** Adds a valid checksum to `payload`, so that only the decoder can reject it. */
export function withValidChecksum(payload: Uint8Array): Uint8Array {
  const body = new Uint8Array(6 + payload.length);
  body.set([0x92, 0xce]);
  new DataView(body.buffer).setUint32(2, crc32c(payload));
  body.set(payload, 6);
  return body;
}

/** An append with one entry per item of `data`, after index `prev`, all in the message's term. */
export function appendOf(prev: number, data: readonly Uint8Array[], term = 7): Message {
  return {
    from: n1,
    to: n2,
    term: term as Term,
    type: "append",
    prevIndex: prev as Index,
    prevTerm: (prev === 0 ? 0 : term) as Term,
    entries: data.map((bytes, i) => entryAt(prev + 1 + i, term, bytes)),
    commit: prev as Index,
  };
}

export function heartbeatOf(commit: number, readSeq: number, term = 7): Message {
  return {
    from: n1,
    to: n2,
    term: term as Term,
    type: "heartbeat",
    commit: commit as Index,
    readSeq,
    time: undefined,
  };
}

const edges = [0, 1, 0x7f, 0x80, 0xff, 0x100, 0xffff, 0x1_0000, 2 ** 32 - 1, 2 ** 32];
const number = fc.oneof(
  fc.constantFrom(...edges, Number.MAX_SAFE_INTEGER),
  fc.nat(),
  fc.maxSafeNat(),
);
const index = number as fc.Arbitrary<Index>;
const term = number as fc.Arbitrary<Term>;
const time = fc.option(number, { nil: undefined });
const who = { from: fc.constant(n1), to: fc.constant(n2), term };
const data = fc.uint8Array({ maxLength: 300 });

const append = fc
  .record({
    prevIndex: fc.oneof(fc.constant(0), fc.nat()),
    steps: fc.array(fc.record({ data, later: fc.nat(3) }), { maxLength: 6 }),
    prevTerm: fc.nat(1_000_000),
    ahead: fc.nat(3),
    commit: index,
  })
  .map(({ prevIndex, steps, prevTerm, ahead, commit }): Message => {
    let last = prevTerm;
    const entries = steps.map((step, i) => {
      last += step.later;
      return entryAt(prevIndex + 1 + i, last, step.data);
    });
    const from = { from: n1, to: n2, term: (last + ahead) as Term };
    const prev = { prevIndex: prevIndex as Index, prevTerm: prevTerm as Term };
    return { ...from, type: "append", ...prev, entries, commit };
  });

function of<T extends string, F>(type: T, fields: { [K in keyof F]: fc.Arbitrary<F[K]> }) {
  const whole = { ...who, type: fc.constant(type), ...fields };
  return fc.record(whole, { noNullPrototype: true });
}

/** One arbitrary for each type, by name. */
export const byType: Record<Exclude<Message["type"], "snapshot">, fc.Arbitrary<Message>> = {
  preVote: of("preVote", { round: number, lastIndex: index, lastTerm: term }),
  preVoteResponse: of("preVoteResponse", { round: number, granted: fc.boolean() }),
  vote: of("vote", { lastIndex: index, lastTerm: term, isTransfer: fc.boolean() }),
  voteResponse: of("voteResponse", { granted: fc.boolean(), time }),
  append,
  appended: of("appended", { matchIndex: index, hasWaiters: fc.constantFrom(true, undefined) }),
  appendRejected: of("appendRejected", { prevIndex: index, hint: index, hintTerm: term }),
  heartbeat: of("heartbeat", { commit: index, readSeq: number, time }),
  heartbeatResponse: of("heartbeatResponse", {
    readSeq: number,
    promise: fc.constantFrom({ electionMs: 100_000, leaseMs: 98_019 }, undefined),
    receivedIndex: fc.option(index, { nil: undefined }),
  }),
  commit: of("commit", { commit: index }),
  higherTerm: of("higherTerm", {}),
  timeoutNow: of("timeoutNow", {}),
  appendedNonVoting: of("appendedNonVoting", { matchIndex: index }),
  recoveryRequest: of("recoveryRequest", { incarnation: fc.stringMatching(/^[0-9a-f]{0,40}$/) }),
} as Record<string, fc.Arbitrary<Message>> as never;

export const message: fc.Arbitrary<Message> = fc.oneof(...Object.values(byType));
