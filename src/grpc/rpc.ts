/**
 * The interface between a transport, such as gRPC or the JSON gateway, and the methods it serves.
 */
import type { RequestStats } from "../lib/request-stats.ts";
import type { Sink } from "../request/response-stream.ts";
import type { RequestScope } from "../request/scope.ts";
import type { RpcError } from "./status.ts";

export interface RpcMethod {
  /** The full name, such as `etcdserverpb.KV`. */
  readonly service: string;
  readonly name: string;
  readonly hasRequestStream: boolean;
  readonly hasResponseStream: boolean;
  /** The transport counts the calls. */
  readonly stats: RequestStats;
  /** Begins a call. The transport may be called before this returns. */
  open(caller: RpcCaller, transport: RpcTransport): RpcCall;
}

/** The connection and the metadata of a call. */
export interface RpcCaller {
  /** The address of the client. */
  readonly client: string;
  /** The common name of its certificate. */
  readonly certificate: string | undefined;
  readonly token: string | undefined;
  readonly authorization: string | undefined;
  /** Null: the client has set none. */
  readonly timeoutMs: number | null;
  /** The client wants an error when this node knows no leader. */
  readonly needsLeader: boolean;
}

/** Only `abort` is called after `respond` or `end`, and nothing after the call is closed. */
export interface RpcTransport extends Sink {
  /** Whether the client takes messages that are compressed with gzip. */
  readonly acceptsGzip?: boolean;
  /** Sends a whole, small response with the status OK. Its bytes are not reported by `sent`. */
  respond(message: Uint8Array, isCompressed?: boolean): void;
  /** Begins a message. Its bytes follow by `write`. */
  beginMessage(length: number, isCompressed?: boolean): void;
  /** Ends the call after all that was written; null: with the status OK. */
  end(error: RpcError | null): void;
  /** Asks the client to stop sending. Messages that are on their way may still be delivered. */
  pause(): void;
  resume(): void;
}

/** A request that needs memory and time to be decompressed. */
export interface CompressedMessage {
  /** Its compressed size. */
  readonly length: number;
  /** Waits for memory and for a slice, in which it calls `decode`. */
  decompress(scope: RequestScope, decode: (bytes: Uint8Array) => void): Promise<void>;
}

/** None of these throws. */
export interface RpcCall {
  /** How long the call has waited by design, as for a lock. That is no handling time. */
  readonly waitedMs: number;
  /** A message of more than SMALL_BYTES is announced. May pause until there is memory for it. */
  expect(length: number): void;
  /** Sets how much incomplete input the transport holds that `expect` has not granted. */
  buffered(bytes: number): void;
  /** So many more bytes of the expected message have arrived. */
  received(bytes: number): void;
  /** A whole message. The call keeps the bytes. */
  message(bytes: Uint8Array | CompressedMessage): void;
  endOfRequests(): void;
  /** So many more written bytes have left the process. Must not be called from within `write`. */
  sent(count: number): void;
  fail(error: unknown): void;
  /** Must be called when the call is gone: its response was sent, or it was reset. */
  close(): void;
}
