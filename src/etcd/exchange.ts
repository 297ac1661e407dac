/** One call: what its handler gets, whether it came by gRPC or as JSON. */
import type {
  DescMessage,
  DescMethod,
  DescService,
  MessageInitShape,
  MessageShape,
} from "@bufbuild/protobuf";
import { RequestStats } from "../lib/request-stats.ts";
import type { Call } from "../request/call.ts";
import type { RpcError } from "../grpc/status.ts";
import type { RequestScope } from "../request/scope.ts";
import type { Encoding } from "./encoding.ts";

/** What every handler gets. */
export interface CallContext {
  /** With a deadline that begins when this is read, as a call may wait or go on for long. */
  readonly call: Call;
  /** The client wants to be told when this node knows no leader. */
  readonly needsLeader: boolean;
  readonly scope: RequestScope;
  /** Calls `run` once when the call is over, however that came. */
  onClose(run: () => void): void;
  /** Waits for another client. The metrics do not count that as handling time. */
  untimed(wait: Promise<void>): Promise<void>;
}

/** The messages of a stream. */
export interface Exchange<In extends DescMessage> extends CallContext {
  /**
   * Calls `onMessage` for each request, in order, and `onEnd` after the last one. Call it once. If
   * one of them throws, or returns a promise that rejects, the call fails.
   */
  receive(onMessage: (message: MessageShape<In>) => unknown, onEnd?: () => unknown): void;
  /**
   * Sends an encoded response, which can come in parts. Large ones are not copied, so that several
   * calls can share them. Returns whether the client takes more now: if not, wait for
   * `scope.response.drained()`.
   */
  send(...parts: readonly Uint8Array[]): boolean;
  /** Sends a response of any size. Resolves when the client takes more. */
  sendInSlices(encoding: Encoding): Promise<void>;
  /** The client has its answer, or wants none any more. */
  readonly isOver: boolean;
  /** Ends the call; null: without an error. */
  end(error: RpcError | null): void;
  /** Ends the call at once, as its client reads nothing. */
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

/** A method with its handler, for the front ends, which do not know its types. */
export interface Served {
  readonly path: string;
  readonly method: DescMethod;
  readonly stats: RequestStats;
  readonly unary: ((request: unknown, context: CallContext) => Promise<object>) | null;
  readonly stream: ((exchange: Exchange<DescMessage>) => void) | null;
}

/** The methods of a service, by their gRPC paths. */
export function served<Service extends DescService>(
  service: Service,
  handlers: Handlers<Service>,
): readonly (readonly [string, Served])[] {
  return service.methods.map((method) => {
    const handler: unknown = handlers[method.localName as keyof typeof handlers];
    const isUnary = method.methodKind === "unary";
    const path = `/${service.typeName}/${method.name}`;
    const entry = {
      path,
      method,
      stats: new RequestStats(),
      unary: isUnary ? (handler as Served["unary"]) : null,
      stream: isUnary ? null : (handler as Served["stream"]),
    };
    return [path, entry] as const;
  });
}
