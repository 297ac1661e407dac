/** Serves one request of another node, whether it came by POST or on a stream. */
import { MalformedError } from "../lib/bytes.ts";
import type { Identity, Sender } from "./identity.ts";
import { type CallName, PEER_CALLS, type PeerCall, type PeerHandlers } from "./peer-calls.ts";

export interface PeerRequestDeps {
  readonly self: Pick<Identity, "id">;
  readonly handlers: PeerHandlers;
  /** Called before the work for a request, to explain later what blocked the event loop. */
  readonly onWork: (path: string) => void;
}

export interface IncomingRequest {
  readonly name: CallName;
  readonly sender: Sender;
  readonly body: Uint8Array;
}

/**
 * Resolves to the body of the reply; null: the sender should call again. Rejects with
 * MalformedError. The handler is called before this returns, so messages stay in order.
 */
export async function serveRequest(
  { self, handlers, onWork }: PeerRequestDeps,
  { name, sender, body }: IncomingRequest,
): Promise<Uint8Array | null> {
  const call: PeerCall = PEER_CALLS[name];
  onWork(call.path);
  if (body.length > call.bytesMax) throw new MalformedError("a request is too large");
  const request = call.request.decode(body, { from: sender.from, to: self.id });
  const reply = await handlers[name](sender, request as never);
  return reply === null ? null : call.reply.encode(reply);
}
