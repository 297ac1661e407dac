/**
 * Calls from one node to another. None is repeated here, as a repeated proposal would be applied
 * twice: the caller decides what to do about a PeerCallError.
 */
import { assert } from "../lib/assert.ts";
import { MalformedError } from "../lib/bytes.ts";
import type { NodeId } from "../raft/types.ts";
import {
  type Claim,
  decodeFlag,
  decodeForwardReply,
  decodeHelloReply,
  decodeReadIndexReply,
  encodeFlag,
  encodeForward,
  encodeQuestion,
  encodeVouch,
  type ForwardReply,
  type HelloReply,
  type ReadIndexReply,
} from "./call-codec.ts";
import {
  decodeDigestReply,
  type DigestQuestion,
  type DigestReply,
  encodeDigestQuestion,
} from "./digest-codec.ts";
import {
  decodeMemberReply,
  encodeMemberQuestion,
  type MemberQuestion,
  type MemberReply,
} from "./member-codec.ts";
import { PeerCallError, type PeerRequest } from "./peer-link.ts";
import { FORWARD_BODY_BYTES_MAX, FORWARD_COUNT_MAX, PATHS } from "./protocol.ts";
import { decodeReport, type NodeReport } from "./report-codec.ts";

interface Call<Reply> extends PeerRequest {
  /** Throws MalformedError. */
  decode(body: Uint8Array): Reply;
}

/** Resolves to the body of a successful response. Rejects with PeerCallError. */
type SendRequest = (peer: NodeId, request: PeerRequest) => Promise<Uint8Array>;

/** Every method rejects with a PeerCallError if there is no reply. */
export class PeerCalls {
  readonly #send: SendRequest;

  constructor(send: SendRequest) {
    this.#send = send;
  }

  /**
   * Asks the leader to append the proposals to its log, in order: all of them or none. There can be
   * FORWARD_COUNT_MAX proposals, with FORWARD_BODY_BYTES_MAX bytes in all.
   */
  forward(
    peer: NodeId,
    proposals: readonly Uint8Array[],
    timeoutMs: number,
  ): Promise<ForwardReply> {
    assert(proposals.length <= FORWARD_COUNT_MAX, "too many proposals in one call");
    const body = encodeForward(proposals);
    assert(body.length <= FORWARD_BODY_BYTES_MAX, "too many bytes of proposals in one call");
    const decode = (reply: Uint8Array) => decodeForwardReply(reply, proposals.length);
    return this.#ask(peer, { path: PATHS.forward, body, timeoutMs, decode });
  }

  /**
   * Asks the leader up to which index a state must be applied to serve a linearizable read that
   * starts now. With `mayLease`, the leader's lease is enough.
   */
  readIndex(
    peer: NodeId,
    timeoutMs: number,
    { mayLease } = { mayLease: false },
  ): Promise<ReadIndexReply> {
    const body = encodeFlag(mayLease);
    return this.#ask(peer, {
      path: PATHS.readIndex,
      body,
      timeoutMs,
      decode: decodeReadIndexReply,
    });
  }

  /** Asks a node who it is, and what it knows about this one, which need not be a member yet. */
  hello(peer: NodeId, timeoutMs: number): Promise<HelloReply> {
    const body = encodeQuestion();
    return this.#ask(peer, { path: PATHS.hello, body, timeoutMs, decode: decodeHelloReply });
  }

  /** Asks a member whether it knows a node with this name and incarnation. */
  vouch(peer: NodeId, claim: Claim, timeoutMs: number): Promise<boolean> {
    const body = encodeVouch(claim);
    return this.#ask(peer, { path: PATHS.vouch, body, timeoutMs, decode: decodeFlag });
  }

  /** Asks the leader to change the members, or to transfer leadership. */
  members(peer: NodeId, question: MemberQuestion, timeoutMs: number): Promise<MemberReply> {
    const body = encodeMemberQuestion(question);
    return this.#ask(peer, { path: PATHS.members, body, timeoutMs, decode: decodeMemberReply });
  }

  /** Asks a member for the digests of its state, and sends the majority's earlier ones. */
  digest(peer: NodeId, question: DigestQuestion, timeoutMs: number): Promise<DigestReply> {
    const body = encodeDigestQuestion(question);
    return this.#ask(peer, { path: PATHS.digest, body, timeoutMs, decode: decodeDigestReply });
  }

  /**
   * Asks a member to apply everything that is committed now. False: it could not. Older versions do
   * not know this call.
   */
  catchUp(peer: NodeId, timeoutMs: number): Promise<boolean> {
    const body = encodeQuestion();
    return this.#ask(peer, { path: PATHS.catchUp, body, timeoutMs, decode: decodeFlag });
  }

  /** Asks a node how it is doing. Null: it is of a version that cannot tell. */
  async report(peer: NodeId, timeoutMs: number): Promise<NodeReport | null> {
    const request = { path: PATHS.report, body: encodeQuestion(), timeoutMs };
    try {
      return await this.#ask(peer, { ...request, decode: decodeReport });
    } catch (error) {
      if (error instanceof PeerCallError && error.isUnknownPath) return null;
      throw error;
    }
  }

  async #ask<Reply>(peer: NodeId, call: Call<Reply>): Promise<Reply> {
    const body = await this.#send(peer, call);
    try {
      return call.decode(body);
    } catch (cause) {
      if (!(cause instanceof MalformedError)) throw cause;
      throw new PeerCallError(peer, "the reply is malformed", { sent: true, cause });
    }
  }
}
