/** Finds the requests of a call in what its stream delivers, and checks how many there are. */
import { type DescMethod, fromBinary } from "@bufbuild/protobuf";
import { checkFieldCount } from "./field-count.ts";
import { type Decompress, FrameReader } from "./frames.ts";
import { Code, RpcError } from "./status.ts";

export class Requests {
  readonly #method: DescMethod;
  readonly #onMessage: (message: never, bytes: number) => unknown;
  readonly #frames: FrameReader;
  /** The only request of a call that may have one. It waits until it is certain that it is. */
  #only: { readonly message: never; readonly bytes: number } | null = null;

  /** Without `decompress`, compressed messages are refused. */
  constructor(
    method: DescMethod,
    onMessage: (message: never, bytes: number) => unknown,
    decompress?: Decompress,
  ) {
    this.#method = method;
    this.#onMessage = onMessage;
    this.#frames = new FrameReader({ decompress });
  }

  /** What waits for more to come. */
  get waitingBytes(): number {
    return this.#frames.pendingBytes + (this.#only?.bytes ?? 0);
  }

  /** Calls `onMessage` with each request and its size, and returns the results. Throws RpcError. */
  read(chunk: Buffer): readonly unknown[] {
    const begun: unknown[] = [];
    for (const bytes of this.#frames.read(chunk)) {
      const message = decoded(this.#method, bytes);
      if (this.#method.methodKind === "bidi_streaming")
        begun.push(this.#onMessage(message, bytes.length));
      else if (this.#only === null) this.#only = { message, bytes: bytes.length };
      else throw new RpcError(Code.internal, "grpc: more than one request for this method");
    }
    return begun;
  }

  /** Nothing more comes. Throws RpcError. */
  end(): void {
    if (this.#frames.pendingBytes > 0) throw new RpcError(Code.internal, "grpc: unexpected EOF");
    if (this.#method.methodKind === "bidi_streaming") return;
    if (this.#only === null) throw new RpcError(Code.internal, "grpc: no request");
    this.#onMessage(this.#only.message, this.#only.bytes);
    this.#only = null;
  }
}

function decoded({ input }: DescMethod, bytes: Uint8Array): never {
  try {
    checkFieldCount(input, bytes);
    // Unknown fields would take a hundred times their size.
    return fromBinary(input, bytes, { readUnknownFields: false }) as never;
  } catch (error) {
    const text = error instanceof Error ? error.message : String(error);
    throw new RpcError(Code.internal, `grpc: error unmarshalling request: ${text}`);
  }
}
