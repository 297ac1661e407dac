/** The requests of the JSON gateway: one JSON object, or for a stream, one after the other. */
import type { IncomingMessage } from "node:http";
import { type DescMessage, toBinary } from "@bufbuild/protobuf";
import type { Traffic } from "../grpc/call.ts";
import { Code, RpcError } from "../grpc/status.ts";
import { InputBuffer } from "../lib/input-buffer.ts";
import { checkJsonLimits, QUOTE } from "../lib/json-limits.ts";
import { bufferOf, toUtf8 } from "../lib/node-text.ts";
import type { EtcdCall } from "./call.ts";
import { failure } from "./errors.ts";
import { messageFromJson } from "./json-mapping.ts";

/** Enough for the largest transaction that gRPC takes, and for the deepest. */
const PARTS_PER_FIELD = 2;
const OUTLINE_MAX = { depth: 160, outside: 1024 * 1024 };
const BACKSLASH = 0x5c;
const OPEN = 0x7b;
const CLOSE = 0x7d;
const SPACE = 0x20;
const BOM = [0xef, 0xbb, 0xbf];

/** The limits of gRPC, which counts the bytes and fields of protobuf. */
interface RequestLimits {
  readonly messageBytesMax: number;
  readonly fieldsMax: number;
}

/** Reads the first object of a body, and ignores the rest as etcd does. Throws RpcError. */
export function requestIn(
  schema: DescMessage,
  body: Uint8Array,
  { messageBytesMax, fieldsMax }: RequestLimits,
): unknown {
  const message = refusingInvalid(() => {
    const bytes = toUtf8(body, "the body");
    const excess = checkJsonLimits(bytes, { ...OUTLINE_MAX, parts: PARTS_PER_FIELD * fieldsMax });
    if (excess !== null) throw new Error(excess);
    const splitter = new ObjectSplitter();
    const [first] = splitter.push(bytes);
    if (first === undefined) splitter.end();
    return messageFromJson(schema, first?.toString() ?? "{}");
  });
  const length = body.length > messageBytesMax ? toBinary(schema, message).length : 0;
  if (length <= messageBytesMax) return message;
  const text = `grpc: received message larger than max (${length} vs. ${messageBytesMax})`;
  throw new RpcError(Code.resourceExhausted, text);
}

function refusingInvalid<Result>(read: () => Result): Result {
  try {
    return read();
  } catch (error) {
    throw new RpcError(Code.invalidArgument, error instanceof Error ? error.message : "no JSON");
  }
}

/** Finds where JSON objects end, in a text that may be cut anywhere. It does not validate them. */
export class ObjectSplitter {
  /** The start of an incomplete object. The caller enforces its limit through `heldBytes`. */
  #held: InputBuffer | null = null;
  #offset = 0;
  #depth = 0;
  #isInString = false;
  #isEscaped = false;

  get heldBytes(): number {
    return this.#held?.length ?? 0;
  }

  /** Yields the objects that end in this chunk. Throws when it reaches other text. */
  *push(chunk: Buffer): Generator<Buffer, void> {
    let start = 0;
    for (let at = 0; at < chunk.length; at++) {
      if (this.#isInString) {
        at = this.#skipString(chunk, at);
        continue;
      }
      const byte = chunk[at] ?? 0;
      if (this.#depth === 0 && byte !== OPEN) {
        if (byte > SPACE && byte !== BOM[this.#offset + at]) throw notJson();
      } else if (byte === QUOTE) this.#isInString = true;
      else if (byte === OPEN && this.#depth++ === 0) start = at;
      else if (byte === CLOSE && --this.#depth === 0) {
        yield this.#completed(chunk.subarray(start, at + 1));
      }
    }
    this.#offset += chunk.length;
    if (this.#depth > 0) (this.#held ??= new InputBuffer(Infinity)).append(chunk.subarray(start));
  }

  /** Throws if the last object is incomplete. */
  end(): void {
    if (this.#depth > 0) throw notJson();
  }

  /** Returns the offset of the closing quote, or the end of the chunk. */
  #skipString(chunk: Buffer, from: number): number {
    const quote = chunk.indexOf(QUOTE, from);
    const isPlain = quote !== -1 && !this.#isEscaped && chunk[quote - 1] !== BACKSLASH;
    for (let at = isPlain ? quote : from; at < chunk.length; at++) {
      this.#isInString = this.#isEscaped || chunk[at] !== QUOTE;
      if (!this.#isInString) return at;
      this.#isEscaped = !this.#isEscaped && chunk[at] === BACKSLASH;
    }
    return chunk.length;
  }

  #completed(last: Buffer): Buffer {
    const held = this.#held;
    this.#held = null;
    held?.append(last);
    return held === null ? last : bufferOf(held.bytes);
  }
}

function notJson(): Error {
  return new Error("the body is not a JSON object");
}

/** Gives a call the requests of a stream as they arrive, so that they can depend on responses. */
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
    this.#push(refusingInvalid(() => toUtf8(body, "the body")));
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
          if (this.#splitter.heldBytes > bytesMax) throw failure("requestTooLarge");
        }
      }
      if (!call.isOver) this.#end();
    } finally {
      // The rest is dropped, so that the client can read the response.
      request.off("readable", wake).resume();
    }
  }

  #push(chunk: Buffer): void {
    this.#traffic.received += chunk.length;
    const objects = refusingInvalid(() => [...this.#splitter.push(chunk)]);
    // A waiting request must not keep the whole chunk in memory.
    for (const object of objects) this.#call.message(new Uint8Array(object));
    this.#call.buffered(this.#splitter.heldBytes);
  }

  #end(): void {
    refusingInvalid(() => this.#splitter.end());
    this.#call.endOfRequests();
  }
}
