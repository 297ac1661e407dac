/**
 * The interface between a transport, such as gRPC or the JSON gateway, and the methods it serves.
 */
import type { RequestStats } from "../../lib/request-stats.ts";
import type { ResponseSink } from "../request/response-stream.ts";
import type { RequestScope } from "../request/scope.ts";
import type { RpcError } from "./status.ts";

export interface RpcMethod {
  /** The full name, such as `etcdserverpb.KV`. */
  readonly service: string;
  readonly name: string;
  readonly hasRequestStream: boolean;
  readonly hasResponseStream: boolean;
  /** Updated by the transport. */
  readonly stats: RequestStats;
  /** Begins a call. The transport may be called before this returns. */
  open(caller: RpcCaller, transport: RpcTransport): RpcCall;
}

/** The connection and the metadata of a call. */
export interface RpcCaller {
  /** The address of the client. */
  readonly client: string;
  /** The common name of the client's certificate. */
  readonly certificate: string | undefined;
  readonly token: string | undefined;
  readonly authorization: string | undefined;
  /** Null if the client set no timeout. */
  readonly timeoutMs: number | null;
  /** Whether the client requested an error when this node has no leader. */
  readonly needsLeader: boolean;
}

/** Only `abort` is called after `respond` or `end`, and nothing after the call is closed. */
export interface RpcTransport extends ResponseSink {
  /** Whether the client accepts gzip-compressed messages. */
  readonly acceptsGzip?: boolean;
  /** Sends a whole, small response with the status OK. Its bytes are not reported by `sent`. */
  respond(message: Uint8Array, isCompressed?: boolean): void;
  /** Starts a message. `write` then supplies its bytes. */
  beginMessage(length: number, isCompressed?: boolean): void;
  /** Ends the call after the pending output. Null means the status OK. */
  end(error: RpcError | null): void;
  /** Asks the client to stop sending. Messages in flight may still be delivered. */
  pause(): void;
  resume(): void;
}

/** A request that needs memory and time to be decompressed. */
export interface CompressedMessage {
  /** The compressed size. */
  readonly length: number;
  /** Waits for memory and for a slice, in which it calls `decode`. */
  decompress(scope: RequestScope, decode: (bytes: Uint8Array) => void): Promise<void>;
}

/** The method's side of a call. Its functions never throw. */
export interface RpcCall {
  /** The time spent blocked by design, such as on a lock. Metrics exclude it from handling time. */
  readonly waitedMs: number;
  /** Announces a message above INLINE_WORK_BYTES. May pause the transport until there is memory. */
  expect(length: number): void;
  /** Reports the size of the transport's incomplete input that `expect` has not reserved. */
  buffered(bytes: number): void;
  /** Reports that `bytes` more of the expected message have arrived. */
  received(bytes: number): void;
  /** Delivers a complete message. The call takes ownership of the bytes. */
  message(bytes: Uint8Array | CompressedMessage): void;
  endOfRequests(): void;
  /**
   * Reports that `count` more bytes have left the process. Must not be called from within `write`.
   */
  sent(count: number): void;
  fail(error: unknown): void;
  /** Must be called once the response is sent or the call is reset. */
  close(): void;
}
