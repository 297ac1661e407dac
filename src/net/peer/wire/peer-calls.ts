/** The table of all peer calls. The client, the server and the tests are derived from it. */
import type { ValueOf } from "../../../lib/codec.ts";
import type { NodeId } from "../../../core/raft/types.ts";
import * as schemas from "./call-schemas.ts";
import { decodeMessages, type Envelope, encodeMessages } from "./codec.ts";
import type { Sender } from "./identity.ts";
import {
  KIB,
  MESSAGES_BODY_BYTES_MAX,
  MESSAGES_FRAME,
  SNAPSHOT_CHUNK_BYTES_MAX,
  STREAM_PATH,
} from "./protocol.ts";
import * as renewals from "./renewal-schemas.ts";
import { reportReply } from "./report-codec.ts";
import { copiedBytes, type ChecksummedCodec, checksummed, index, text, tuple } from "./wire.ts";

export interface PeerCall<Request = unknown, Reply = unknown> {
  readonly path: string;
  /** Limits the body of a request. */
  readonly bytesMax: number;
  /** The call's frame kind on a stream. If omitted, the call always uses POST. */
  readonly frame?: number;
  /**
   * Whether the call waits for as long as the stream's backlog moves. Other calls keep to their
   * timeout, so that one slow member does not delay work that asks all members.
   */
  readonly outlastsBacklog?: boolean;
  /**
   * Who may call besides members. `newcomers`: nodes that may still become members.
   * `unauthenticated`: any unauthenticated peer that names this cluster and node. `anybody`: any
   * node at all.
   */
  readonly openTo?: "newcomers" | "unauthenticated" | "anybody";
  readonly request: {
    encode(this: void, request: Request): Uint8Array;
    decode(this: void, body: Uint8Array, envelope: Envelope): Request;
  };
  readonly reply: {
    encode(this: void, reply: Reply): Uint8Array;
    decode(this: void, body: Uint8Array): Reply;
  };
  /** Whether a POST of this request ends after one request timeout, even while its bytes arrive. */
  mustNotBeLate?(request: Request): boolean;
  /** Whether the reply is valid for this request. */
  fits?(request: Request, reply: Reply): boolean;
}

/** A smaller write may be the delete of a lock's key, which can release the lock if it is late. */
const SMALL_WRITE_BYTES = 16 * KIB;
/** Includes a user and a lock's name for each renewal. */
const RENEWALS_BYTES_MAX = 4_096 * KIB;

const call = <Request, Reply>(declared: PeerCall<Request, Reply>) => declared;
const nothing = checksummed(schemas.emptyBody);
const flag = checksummed(schemas.booleanBody);
const noBody: ChecksummedCodec<void> = { encode: () => new Uint8Array(0), decode: () => {} };

export const PEER_CALLS = {
  /** Raft messages, in order. They travel only on a stream. */
  messages: call({
    path: STREAM_PATH,
    bytesMax: MESSAGES_BODY_BYTES_MAX,
    frame: MESSAGES_FRAME,
    request: { encode: encodeMessages, decode: decodeMessages },
    reply: noBody,
  }),
  /** Asks the leader to append proposals to its log, in order: all of them or none. */
  forward: call({
    path: "/raft/v1/forward",
    bytesMax: MESSAGES_BODY_BYTES_MAX,
    frame: 1,
    outlastsBacklog: true,
    mustNotBeLate: (proposals) => proposals.some(({ length }) => length < SMALL_WRITE_BYTES),
    request: checksummed(schemas.proposals),
    reply: checksummed(schemas.forwardReply),
    fits: ({ length }, reply) => reply.type === "refused" || reply.positions.length === length,
  }),
  /** Asks the leader for a read index. */
  readIndex: call({
    path: "/raft/v1/read-index",
    bytesMax: KIB,
    frame: 2,
    request: checksummed(schemas.readIndexRequest),
    reply: checksummed(schemas.readIndexReply),
  }),
  /** Asks a member for the digests of its state, and sends the majority's earlier ones. */
  digest: call({
    path: "/raft/v1/digest",
    bytesMax: 5 * KIB, // Includes a key of up to 4 KiB.
    frame: 3,
    request: checksummed(schemas.digestRequest),
    reply: checksummed(schemas.digestReply),
  }),
  /** Requests a node's identity, and what it has recorded about the sender. */
  hello: call({
    path: "/raft/v1/hello",
    bytesMax: KIB,
    openTo: "newcomers",
    request: nothing,
    reply: checksummed(schemas.helloReply),
  }),
  /**
   * Asks whether a node has this incarnation, which cannot be guessed. Two nodes may verify each
   * other at the same time, so each must reply to a caller that it has not verified yet.
   */
  vouch: call({
    path: "/raft/v1/vouch",
    bytesMax: KIB,
    openTo: "unauthenticated",
    request: checksummed(schemas.claim),
    reply: flag,
  }),
  /** InstallSnapshot: a chunk, possibly a duplicate. The handler may retain its buffer. */
  snapshot: call({
    path: "/raft/v1/snapshot",
    bytesMax: SNAPSHOT_CHUNK_BYTES_MAX + KIB,
    request: checksummed(schemas.snapshotChunk),
    reply: checksummed(schemas.chunkReply),
    fits: ({ bytes }, reply) => reply.type === "refused" || reply.offset <= bytes,
  }),
  /** Asks the leader to change the members, or to transfer leadership. */
  members: call({
    path: "/raft/v1/members",
    bytesMax: 256 * KIB, // May list the names and URLs of all members.
    request: checksummed(schemas.membershipRequest),
    reply: checksummed(schemas.memberReply),
  }),
  /** Asks a node for its status. */
  report: call({
    path: "/raft/v1/report",
    bytesMax: KIB,
    request: nothing,
    reply: checksummed(reportReply),
  }),
  /** Asks a member to apply everything committed so far, and returns whether it did. */
  catchUp: call({ path: "/raft/v1/catch-up", bytesMax: KIB, request: nothing, reply: flag }),
  /** Asks to become the member that has the sender's peer URL: see cluster/join-handler.ts. */
  join: call({
    path: "/raft/v1/join",
    bytesMax: 4 * KIB,
    openTo: "anybody",
    request: checksummed(schemas.profile),
    reply: checksummed(schemas.joinReply),
  }),
  /**
   * Asks for a member's progress in replacing the etcd cluster with this id. The reply is opaque
   * here (see bootstrap/swap/status.ts), and empty for a non-participant.
   */
  swap: call({
    path: "/raft/v1/swap",
    bytesMax: KIB,
    openTo: "anybody",
    request: checksummed(tuple(text)),
    reply: checksummed(tuple(copiedBytes)),
  }),
  /**
   * Asks whether the cluster exists that the caller's settings would found under this id: see
   * bootstrap/founding.ts.
   */
  origin: call({
    path: "/raft/v1/origin",
    bytesMax: KIB,
    openTo: "anybody",
    request: checksummed(tuple(text)),
    reply: checksummed(schemas.originReply),
  }),
  /** Asks a node for its requests of the last minute. */
  traffic: call({
    path: "/raft/v1/traffic",
    bytesMax: KIB,
    request: checksummed(schemas.trafficRequest),
    reply: checksummed(schemas.trafficReply),
  }),
  /** Asks a node for its commit index, which needs no quorum. */
  commitIndex: call({
    path: "/raft/v1/commit-index",
    bytesMax: KIB,
    request: nothing,
    reply: checksummed(tuple(index)),
  }),
  /** Asks the leader to renew leases and locks. */
  renew: call({
    path: "/raft/v1/renewals",
    bytesMax: RENEWALS_BYTES_MAX,
    frame: 4,
    request: checksummed(renewals.renewalRequests),
    reply: checksummed(renewals.renewalReplies),
    fits: (requests, replies) => fitsRenewals(requests, replies),
  }),
  /**
   * Tells the leader that writes are late, and whether they take long to reach it. The reply says
   * whether the receiver leads.
   */
  lateWrites: call({
    path: "/raft/v1/late-writes",
    bytesMax: KIB,
    frame: 5,
    request: flag,
    reply: flag,
  }),
} as const;

function fitsRenewals(
  requests: readonly Pick<renewals.Renewal, "target">[],
  replies: readonly renewals.RenewalReply[],
): boolean {
  const fits = (reply: renewals.RenewalReply, at: number): boolean =>
    (reply.type !== "lease" && reply.type !== "lock") || reply.type === requests[at]?.target.type;
  return replies.length === requests.length && replies.every(fits);
}

export type CallName = keyof typeof PEER_CALLS;
type RequestOf<Name extends CallName> = ValueOf<(typeof PEER_CALLS)[Name]["request"]>;
type ReplyOf<Name extends CallName> = ValueOf<(typeof PEER_CALLS)[Name]["reply"]>;

export const ALL_CALLS = Object.entries(PEER_CALLS) as readonly (readonly [CallName, PeerCall])[];

/**
 * Each call rejects with a PeerCallError if there is no reply. Calls are never retried here,
 * because a repeated proposal would be applied twice.
 */
export type PeerCalls = {
  readonly [Name in CallName]: (
    peer: NodeId,
    request: RequestOf<Name>,
    timeoutMs: number,
  ) => Promise<ReplyOf<Name>>;
};

/**
 * A handler returns null if the sender is not verified yet and should retry. A MalformedError
 * rejects the request. Any other exception fails the call with an unknown outcome.
 */
export type PeerHandlers = {
  readonly [Name in CallName]: (
    sender: Sender,
    request: RequestOf<Name>,
  ) => ReplyOf<Name> | Promise<ReplyOf<Name> | null>;
};
