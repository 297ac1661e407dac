/** Serves one peer request, whether it arrived by POST or on a stream. */
import { MalformedError } from "../../../lib/bytes.ts";
import { type RequestLayer, type RequestScope, runRequest } from "../../request/scope.ts";
import type { Identity, Sender } from "../wire/identity.ts";
import { ALL_CALLS, type CallName, type PeerCall, type PeerHandlers } from "../wire/peer-calls.ts";

export interface PeerRequestDeps {
  readonly self: Pick<Identity, "id">;
  readonly handlers: PeerHandlers;
  readonly requests: RequestLayer;
}

/** A call with its server-side details. `what` describes it in logs. */
export interface ServedCall extends PeerCall {
  readonly name: CallName;
  readonly what: string;
}

export const SERVED_CALLS: readonly ServedCall[] = ALL_CALLS.map(([name, call]) => {
  return { ...call, name, what: `another node's ${call.path}` };
});

/** Exactly one of `reply` and `fail` is called, once. */
export interface IncomingRequest {
  readonly sender: Sender;
  readonly body: Uint8Array;
  /** Sends the reply. A null body tells the sender to retry. */
  reply(body: Uint8Array | null): void;
  /**
   * Fails the request. A MalformedError means that the request had no effect. With any other error,
   * its outcome is unknown.
   */
  fail(error: Error): void;
}

const isMalformed = (error: unknown) => error instanceof MalformedError;

/** Decodes a request and calls its handler synchronously, so that messages stay in order. */
export function serveRequest(
  { self, handlers, requests }: PeerRequestDeps,
  call: ServedCall,
  incoming: IncomingRequest,
): void {
  const { sender, body } = incoming;
  let own: RequestScope | null = null;
  const reply = (value: unknown) => {
    incoming.reply(value === null ? null : call.reply.encode(value));
    own?.close();
  };
  runRequest(requests, {
    name: call.what,
    client: "",
    isExempt: true,
    serve(scope) {
      own = scope;
      if (body.length > call.bytesMax) throw new MalformedError("a request is too large");
      const request = call.request.decode(body, { from: sender.from, to: self.id });
      const result = handlers[call.name](sender, request as never);
      return result instanceof Promise ? result.then(reply) : reply(result);
    },
    isExpected: isMalformed,
    fail(error) {
      own?.close();
      incoming.fail(error);
    },
    // The sender's timeout ends the call.
    abort: () => {},
  });
}
