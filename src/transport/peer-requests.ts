/** The kinds of requests of other nodes: how to decode each, and to encode its response. */
import type { Message } from "../raft/message.ts";
import type { NodeId } from "../raft/types.ts";
import {
  type ChunkReply,
  type Claim,
  decodeFlag,
  decodeForward,
  decodeQuestion,
  decodeSnapshotChunk,
  decodeVouch,
  encodeChunkReply,
  encodeFlag,
  encodeForwardReply,
  encodeReadIndexReply,
  type ForwardReply,
  type HelloReply,
  type ReadIndexReply,
  type SnapshotChunk,
} from "./call-codec.ts";
import { decodeMessages } from "./codec.ts";
import {
  decodeDigestQuestion,
  type DigestQuestion,
  type DigestReply,
  encodeDigestReply,
} from "./digest-codec.ts";
import type { Identity, Sender } from "./identity.ts";
import {
  decodeMemberQuestion,
  encodeMemberReply,
  type MemberQuestion,
  type MemberReply,
} from "./member-codec.ts";
import {
  DIGEST_BODY_BYTES_MAX,
  FORWARD_BODY_BYTES_MAX,
  MEMBERS_BODY_BYTES_MAX,
  MESSAGES_BODY_BYTES_MAX,
  PATHS,
  type PeerPath,
  QUESTION_BODY_BYTES_MAX,
  SNAPSHOT_BODY_BYTES_MAX,
} from "./protocol.ts";
import { encodeReport, type NodeReport } from "./report-codec.ts";

/** A handler that throws or rejects has a bug, which ends the process. */
export interface PeerHandlers {
  /** The messages are in order, and all from one node. */
  onMessages(messages: readonly Message[]): void;
  onForward(from: NodeId, proposals: readonly Uint8Array[]): Promise<ForwardReply>;
  /** `mayLease`: the leader's lease is enough. */
  onReadIndex(from: NodeId, mayLease: boolean): Promise<ReadIndexReply>;
  /** The sender may be no member yet. Null: it is not proven yet that the sender is who it says. */
  onHello(sender: Sender): Promise<HelloReply | null>;
  /** Whether the claim is true. Any node may ask, as incarnations cannot be guessed. */
  onVouch(claim: Claim): boolean;
  /** A chunk can come again. The handler may keep it, with the memory of the request. */
  onSnapshotChunk(from: NodeId, chunk: SnapshotChunk): Promise<ChunkReply>;
  onMembers(from: NodeId, question: MemberQuestion): Promise<MemberReply>;
  onDigest(from: NodeId, question: DigestQuestion): Promise<DigestReply>;
  /** How this node is doing. */
  onReport(): NodeReport;
  /** Resolves to whether this node has applied everything that was committed before the call. */
  onCatchUp(): Promise<boolean>;
}

export interface PeerRequestKind {
  readonly bodyLimit: number;
  /**
   * Resolves to the body of the response; null: it has none. Rejects with MalformedError. Messages
   * are handled before it returns, so they stay in order.
   */
  answer(sender: Sender, body: Uint8Array): Promise<Uint8Array | null>;
}

/** All kinds of requests but `hello`, which strangers may send. */
export function peerRequests(
  self: Identity,
  handlers: PeerHandlers,
): ReadonlyMap<PeerPath, PeerRequestKind> {
  const kind = (bodyLimit: number, answer: PeerRequestKind["answer"]) => ({ bodyLimit, answer });
  return new Map([
    [
      PATHS.messages,
      kind(MESSAGES_BODY_BYTES_MAX, async ({ from }, body) => {
        handlers.onMessages(decodeMessages(body, { from, to: self.id }));
        return null;
      }),
    ],
    [
      PATHS.forward,
      kind(FORWARD_BODY_BYTES_MAX, async ({ from }, body) => {
        return encodeForwardReply(await handlers.onForward(from, decodeForward(body)));
      }),
    ],
    [
      PATHS.readIndex,
      kind(QUESTION_BODY_BYTES_MAX, async ({ from }, body) => {
        return encodeReadIndexReply(await handlers.onReadIndex(from, decodeFlag(body)));
      }),
    ],
    [
      PATHS.vouch,
      kind(QUESTION_BODY_BYTES_MAX, async (_sender, body) => {
        return encodeFlag(handlers.onVouch(decodeVouch(body)));
      }),
    ],
    [
      PATHS.snapshot,
      kind(SNAPSHOT_BODY_BYTES_MAX, async ({ from }, body) => {
        return encodeChunkReply(await handlers.onSnapshotChunk(from, decodeSnapshotChunk(body)));
      }),
    ],
    [
      PATHS.members,
      kind(MEMBERS_BODY_BYTES_MAX, async ({ from }, body) => {
        return encodeMemberReply(await handlers.onMembers(from, decodeMemberQuestion(body)));
      }),
    ],
    [
      PATHS.digest,
      kind(DIGEST_BODY_BYTES_MAX, async ({ from }, body) => {
        return encodeDigestReply(await handlers.onDigest(from, decodeDigestQuestion(body)));
      }),
    ],
    [PATHS.report, question(async () => encodeReport(handlers.onReport()))],
    [PATHS.catchUp, question(async () => encodeFlag(await handlers.onCatchUp()))],
  ]);
}

/** A kind of request whose body is empty. */
function question(answer: () => Promise<Uint8Array>): PeerRequestKind {
  return {
    bodyLimit: QUESTION_BODY_BYTES_MAX,
    async answer(_sender, body) {
      decodeQuestion(body);
      return answer();
    },
  };
}
