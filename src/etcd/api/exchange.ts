/** The interface between a call and its handler, for both gRPC and the JSON gateway. */
import type {
  DescMessage,
  DescMethod,
  DescService,
  MessageInitShape,
  MessageShape,
} from "@bufbuild/protobuf";
import { RequestStats } from "../../lib/request-stats.ts";
import type { Call } from "../../net/request/call.ts";
import type { RpcError } from "../../net/grpc/status.ts";
import type { RequestScope } from "../../net/request/scope.ts";
import type { Encoding } from "./encoding.ts";

/** The context that every handler receives. */
export interface CallContext {
  /** Each access restarts the deadline, because a call can be long-lived. */
  readonly call: Call;
  /** Whether the client requested an error when this node has no leader. */
  readonly needsLeader: boolean;
  readonly scope: RequestScope;
  /** Calls `run` once when the call ends for any reason. */
  onClose(run: () => void): void;
  /** Awaits work that depends on another client, and excludes the wait from the latency metrics. */
  waitUntimed(wait: Promise<void>): Promise<void>;
}

/** The context of a streaming handler. */
export interface Exchange<In extends DescMessage> extends CallContext {
  /**
   * Calls `onMessage` for each request, in order, and `onEnd` after the last one. Call it once. If
   * one of them throws, or returns a promise that rejects, the call fails.
   */
  receive(onMessage: (message: MessageShape<In>) => unknown, onEnd?: () => unknown): void;
  /**
   * Lets some requests bypass the rate limit. If there is a limit, `isExempt` is called once for
   * each small request, before that request waits for its turn. Call it before `receive`.
   */
  exemptFromRateLimit(isExempt: (message: MessageShape<In>) => boolean): void;
  /**
   * Sends an encoded response, which may be in parts. Large parts are not copied, so calls can
   * share them. If this returns false, wait for `scope.response.drained()`.
   */
  send(...parts: readonly Uint8Array[]): boolean;
  /** Sends a response of any size. Resolves when more can be sent. */
  sendInSlices(encoding: Encoding): Promise<void>;
  /** Whether the call has ended or the client has cancelled it. */
  readonly isOver: boolean;
  /** Ends the call. Null means the status OK. */
  end(error: RpcError | null): void;
  /** Aborts the call because its client has stopped reading. */
  abort(): void;
}

type Handler<Method extends DescMethod> = Method extends { readonly methodKind: "unary" }
  ? (
      request: MessageShape<Method["input"]>,
      context: CallContext,
    ) => Promise<MessageInitShape<Method["output"]> | Encoding>
  : (exchange: Exchange<Method["input"]>) => void;

/** A handler for each method of a service. */
export type Handlers<Service extends DescService> = {
  readonly [Name in keyof Service["method"]]: Handler<Service["method"][Name]>;
};

/** A method and its handler, with the message types erased for the transports. */
export interface BoundMethod {
  readonly path: string;
  readonly method: DescMethod;
  readonly stats: RequestStats;
  readonly unary: ((request: unknown, context: CallContext) => Promise<object>) | null;
  readonly stream: ((exchange: Exchange<DescMessage>) => void) | null;
}

/** Binds a service's methods to their handlers, keyed by gRPC path. */
export function bindService<Service extends DescService>(
  service: Service,
  handlers: Handlers<Service>,
): readonly (readonly [string, BoundMethod])[] {
  return service.methods.map((method) => {
    const handler: unknown = handlers[method.localName as keyof typeof handlers];
    const isUnary = method.methodKind === "unary";
    const path = `/${service.typeName}/${method.name}`;
    const entry = {
      path,
      method,
      stats: new RequestStats(),
      unary: isUnary ? (handler as BoundMethod["unary"]) : null,
      stream: isUnary ? null : (handler as BoundMethod["stream"]),
    };
    return [path, entry] as const;
  });
}
