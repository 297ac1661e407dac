/** Generates well-formed but malicious Raft messages. */
import type { Prng } from "../../support/prng.ts";
import { type EntryKind, makeEntry } from "../../../src/core/raft/entry.ts";
import { configurationOf, encodeConfiguration } from "../../../src/core/raft/membership.ts";
import type { MessageBody, Message } from "../../../src/core/raft/message.ts";
import { encodeRecoveryRequest } from "../../../src/core/raft/entry.ts";
import type { ClusterTime, Index, NodeId, Term } from "../../../src/core/raft/types.ts";
import { decodeMessages, type Envelope, encodeMessages } from "../../../src/net/peer/wire/codec.ts";

const ABSURD = [2 ** 31, 2 ** 32 + 9, 2 ** 41, 2 ** 52, Number.MAX_SAFE_INTEGER];

/** Usually a number close to `near`, the target node's own value. Sometimes an absurd one. */
export function forgedNumber(random: Prng, near = 0): number {
  if (random.chance(20)) return random.pick(ABSURD);
  return Math.min(Math.max(0, near + random.between(-3, 3)), Number.MAX_SAFE_INTEGER);
}

/** The target node's current term and index. */
export interface TargetState {
  readonly term: number;
  readonly index: number;
}

/** A forged message that has passed through the wire codec, as a received one would have. */
export function forgedMessage(
  random: Prng,
  envelope: Envelope,
  target: TargetState = { term: 1, index: 1 },
): Message {
  const term = forgedNumber(random, random.chance(50) ? target.term + 3 : target.term) as Term;
  const body = forgedBody(random, { ...target, term });
  const message = { ...envelope, term, ...body };
  if (message.type === "snapshot") return message;
  const [arrived = message] = decodeMessages(encodeMessages([message]), envelope);
  return arrived;
}

function forgedBody(random: Prng, target: TargetState): MessageBody {
  const index = () => forgedNumber(random, target.index) as Index;
  const term = () => forgedNumber(random, target.term) as Term;
  const round = () => forgedNumber(random, 3);
  const granted = random.chance(70);
  const votes = ["n1", "n2"].map((id) => id as NodeId);
  const bodies: readonly (() => MessageBody)[] = [
    () => ({ type: "preVote", round: round(), lastIndex: index(), lastTerm: term() }),
    () => ({ type: "preVoteResponse", round: round(), granted }),
    () => ({ type: "vote", lastIndex: index(), lastTerm: term(), isTransfer: granted }),
    () => ({ type: "voteResponse", granted }),
    () => forgedAppend(random, target),
    () => forgedAppend(random, target),
    () => ({ type: "appended", matchIndex: index() }),
    () => ({ type: "appendedNonVoting", matchIndex: index() }),
    () => ({ type: "appendRejected", prevIndex: index(), hint: index(), hintTerm: term() }),
    () => ({ type: "heartbeat", commit: index(), readSeq: round() }),
    () => ({ type: "heartbeatResponse", readSeq: round(), receivedIndex: index() }),
    () => ({ type: "recoveryRequest", incarnation: random.pick(["", "x", "y".repeat(200)]) }),
    () => ({ type: "timeoutNow" }),
    () => ({ type: "commit", commit: index() }),
    () => ({ type: "higherTerm" }),
    () => {
      const time = forgedNumber(random, 9) as ClusterTime;
      const configuration = configurationOf({ voters: votes });
      return { type: "snapshot", meta: { index: index(), term: term(), time, configuration } };
    },
  ];
  return random.pick(bodies)();
}

/** The entries are contiguous with non-decreasing terms, because the codec enforces that. */
function forgedAppend(random: Prng, { term, index }: TargetState): MessageBody {
  const prevIndex = Math.min(forgedNumber(random, index), 2 ** 52) as Index;
  const prevTerm = Math.min(term, Math.max(0, term - random.below(3))) as Term;
  const entries = Array.from({ length: random.below(4) }, (_, i) => {
    const time = forgedNumber(random, 9) as ClusterTime;
    const kind = random.pick<EntryKind>(["noop", "command", "config", "recovery"]);
    const data = dataOf(random, kind);
    const at = (prevIndex + 1 + i) as Index;
    return makeEntry({
      index: at,
      term: (random.chance(50) || i > 0 ? term : prevTerm) as Term,
      time,
      kind,
      data,
    });
  });
  return {
    type: "append",
    prevIndex,
    prevTerm,
    entries,
    commit: forgedNumber(random, index) as Index,
  };
}

function dataOf(random: Prng, kind: EntryKind): Uint8Array {
  const ids = ["n1", "n2", "n3", "n9"].filter(() => random.chance(50)).map((id) => id as NodeId);
  if (kind === "config") {
    return encodeConfiguration(
      configurationOf({ voters: ids.length > 0 ? ids : ["n9" as NodeId] }),
    );
  }
  const id = random.pick(["n1", "n2"]) as NodeId;
  return kind === "recovery" ? encodeRecoveryRequest({ id, incarnation: "x" }) : new Uint8Array(3);
}
