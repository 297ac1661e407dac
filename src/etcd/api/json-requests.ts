/**
 * Reads JSON gateway requests: one object, or a sequence of objects for a stream.
 *
 * A body may have twice as many elements as a gRPC request may have fields.
 */
import type { IncomingMessage } from "node:http";
import { type DescMessage, toBinary } from "@bufbuild/protobuf";
import type { Traffic } from "../../net/grpc/call.ts";
import { Code, RpcError } from "../../net/grpc/status.ts";
import { ObjectSplitter, scanJson } from "../../lib/json-scanner.ts";
import { bufferOf } from "../../lib/buffer.nodejs.ts";
import { toUtf8 } from "../../lib/text.nodejs.ts";
import type { EtcdCall } from "./call.ts";
import { etcdError } from "./errors.ts";
import { messageFromJson } from "./json-mapping.ts";

/** These limits allow the largest and the deepest transaction that gRPC accepts. */
const PARTS_PER_FIELD = 2;
const OUTLINE_MAX = { depth: 160, outside: 1024 * 1024 };

/** gRPC's limits, which apply to the protobuf encoding. */
interface RequestLimits {
  readonly messageBytesMax: number;
  readonly fieldsMax: number;
}

/** Reads the first object of a body, and ignores the rest as etcd does. Throws RpcError. */
export function parseRequest(
  schema: DescMessage,
  body: Uint8Array,
  { messageBytesMax, fieldsMax }: RequestLimits,
): unknown {
  const message = asInvalidArgument(() => {
    const bytes = toUtf8(body, "the body");
    const limits = { ...OUTLINE_MAX, parts: PARTS_PER_FIELD * fieldsMax };
    const { excess, fields } = scanJson(bytes, limits);
    if (excess !== null) throw new Error(excess);
    const splitter = new ObjectSplitter();
    const [first] = splitter.push(bytes);
    if (first === undefined) splitter.end();
    return messageFromJson(schema, first === undefined ? "{}" : bufferOf(first).toString(), fields);
  });
  const length = body.length > messageBytesMax ? toBinary(schema, message).length : 0;
  if (length <= messageBytesMax) return message;
  const text = `grpc: received message larger than max (${length} vs. ${messageBytesMax})`;
  throw new RpcError(Code.resourceExhausted, text);
}

function asInvalidArgument<Result>(read: () => Result): Result {
  try {
    return read();
  } catch (error) {
    throw new RpcError(Code.invalidArgument, error instanceof Error ? error.message : "no JSON");
  }
}

/**
 * Passes a stream's requests to the call as they arrive, so that they can depend on earlier
 * responses.
 */
export class RequestStream {
  readonly #call: EtcdCall;
  readonly #traffic: Traffic;
  readonly #splitter = new ObjectSplitter();
  #isPaused = false;
  #wake = () => {};

  constructor(call: EtcdCall, traffic: Traffic) {
    this.#traffic = traffic;
    this.#call = call;
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    this.#wake();
  }

  /** Reads a small body that has arrived. Throws RpcError. */
  readWhole(body: Buffer): void {
    this.#push(asInvalidArgument(() => toUtf8(body, "the body")));
    this.#end();
  }

  /** Reads until the body or the call ends. Rejects if one request has more than `bytesMax`. */
  async read(request: IncomingMessage, bytesMax: number): Promise<void> {
    const call = this.#call;
    const wake = () => this.#wake();
    request.on("readable", wake).on("end", wake);
    call.onClose(wake);
    try {
      while (!call.isOver && !request.readableEnded) {
        const chunk = this.#isPaused ? null : (request.read() as Buffer | null);
        if (chunk === null) await new Promise<void>((resolve) => (this.#wake = resolve));
        else {
          await call.scope.nextSlice("a stream of requests");
          this.#push(chunk);
          if (this.#splitter.heldBytes > bytesMax) throw etcdError("requestTooLarge");
        }
      }
      if (!call.isOver) this.#end();
    } finally {
      // Discard the rest of the body, so that the client can read the response.
      request.off("readable", wake).resume();
    }
  }

  #push(chunk: Buffer): void {
    this.#traffic.received += chunk.length;
    const objects = asInvalidArgument(() => [...this.#splitter.push(chunk)]);
    // Copy each object, so that a queued request does not retain the whole chunk.
    for (const object of objects) this.#call.message(new Uint8Array(object));
    this.#call.buffered(this.#splitter.heldBytes);
  }

  #end(): void {
    asInvalidArgument(() => this.#splitter.end());
    this.#call.endOfRequests();
  }
}
