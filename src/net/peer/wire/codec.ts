/**
 * Encodes batches of Raft messages.
 *
 * A body is a checksummed array of tuples `[type, term, …fields]`. The sender and the receiver are
 * in the request headers. Entries keep the leader's encoding, so a follower writes the same bytes
 * and checksums to its disk.
 */
import { MalformedError } from "../../../lib/bytes.ts";
import { checked, mapped } from "../../../lib/codec.ts";
import { decodeEntryCopy, type Entry } from "../../../core/raft/entry.ts";
import type { Message, MessageOf } from "../../../core/raft/message.ts";
import type { NodeId } from "../../../core/raft/types.ts";
import { MESSAGES_BODY_BYTES_MAX, MESSAGES_COUNT_MAX } from "./protocol.ts";
import * as wire from "./wire.ts";

const { bool, fields, index, term, uint } = wire;

/** The sender and the receiver of all messages in a body. */
export interface Envelope {
  readonly from: NodeId;
  readonly to: NodeId;
}

/** Excludes `snapshot`, which the receiving node creates locally when a transfer completes. */
type WireMessage = Exclude<Message, { readonly type: "snapshot" }>;

type Body<Type extends Message["type"]> = Omit<MessageOf<Type>, "type" | keyof Envelope>;
type BodyCodec<Type extends Message["type"]> = wire.WireCodec<Body<Type>>;

const time = wire.optionalLast(uint);
const entry = mapped(wire.sharedBytes, ({ bytes }: Entry) => bytes, decodeEntryCopy);
const entries = wire.list(entry, Number.POSITIVE_INFINITY);
const append = fields({ term, prevIndex: index, prevTerm: term, commit: index, entries });
const appended = fields({ term, matchIndex: index, hasWaiters: wire.optionalLast(bool) });
const leasePromise = wire.nullable(wire.tuple(fields({ electionMs: uint, leaseMs: uint })));
/** Only the last fields can be omitted, so a field is sent whenever a later one is. */
const heartbeatResponse: BodyCodec<"heartbeatResponse"> = mapped(
  fields({
    term,
    readSeq: uint,
    /** Unused. It keeps the later fields at the positions at which 0.13.0 sends and reads them. */
    isCongested: wire.optionalLast(bool),
    promise: wire.optionalLast(leasePromise),
    receivedIndex: wire.optionalLast(index),
  }),
  (sent: Body<"heartbeatResponse">) => {
    const { readSeq, receivedIndex } = sent;
    const promise = sent.promise ?? (receivedIndex === undefined ? undefined : null);
    const isCongested = promise === undefined ? undefined : false;
    return { term: sent.term, readSeq, isCongested, promise, receivedIndex };
  },
  (received): Body<"heartbeatResponse"> => {
    const { readSeq, promise, receivedIndex } = received;
    return { term: received.term, readSeq, promise: promise ?? undefined, receivedIndex };
  },
);

const message = wire.variants({
  preVote: fields({ term, round: uint, lastIndex: index, lastTerm: term }),
  preVoteResponse: fields({ term, round: uint, granted: bool }),
  vote: fields({ term, lastIndex: index, lastTerm: term, isTransfer: bool }),
  voteResponse: fields({ term, granted: bool, time }) as BodyCodec<"voteResponse">,
  append: checked(append, isLog, "entries are not a log"),
  appended: appended as BodyCodec<"appended">,
  appendRejected: fields({ term, prevIndex: index, hint: index, hintTerm: term }),
  heartbeat: fields({ term, commit: index, readSeq: uint, time }) as BodyCodec<"heartbeat">,
  heartbeatResponse,
  commit: fields({ term, commit: index }),
  higherTerm: fields({ term }),
  appendedNonVoting: fields({ term, matchIndex: index }),
  recoveryRequest: fields({ term, incarnation: wire.text }),
  timeoutNow: fields({ term }),
});
const messages = wire.checksummed(wire.list(wire.tuple(message), MESSAGES_COUNT_MAX));

/** Valid entries have consecutive indexes, and terms that never decrease or exceed the leader's. */
function isLog(sent: Body<"append">): boolean {
  let before = { index: sent.prevIndex, term: sent.prevTerm };
  for (const next of sent.entries) {
    const follows = next.index === before.index + 1 && next.term >= before.term;
    if (!follows || next.term > sent.term) return false;
    before = next;
  }
  return true;
}

/** An upper bound for the encoded size of the message. */
export function messageBytes(sent: Message): number {
  const fixed = 64;
  if (sent.type !== "append") return fixed;
  return sent.entries.reduce((sum, { bytes }) => sum + bytes.length + 5, fixed);
}

/** All messages must have the same sender and receiver, and none may be a `snapshot`. */
export function encodeMessages(all: readonly Message[]): Uint8Array {
  return messages.encode(all as readonly WireMessage[]);
}

/** Throws MalformedError. The messages share no memory with the body. */
export function decodeMessages(body: Uint8Array, envelope: Envelope): readonly Message[] {
  if (body.length > MESSAGES_BODY_BYTES_MAX) throw new MalformedError("body is too large");
  const all: readonly object[] = messages.decode(body);
  for (const each of all as readonly { from?: NodeId; to?: NodeId }[]) {
    each.from = envelope.from;
    each.to = envelope.to;
  }
  return all as readonly Message[];
}
