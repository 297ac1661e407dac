/** gRPC over HTTP/2 (gRPC's `PROTOCOL-HTTP2.md`): routes each call to its method. */
import type { Socket } from "node:net";
import type { Stream } from "../http2/stream.ts";
import { addressOf, clientSubnet } from "../../lib/network.nodejs.ts";
import { commonNameOf } from "../../lib/tls.nodejs.ts";
import { printable } from "../../lib/text.ts";
import { type CallOptions, GrpcCall, type Traffic } from "./call.ts";
import { Decompressor } from "./decompressor.ts";
import { parseMetadata, trailersOnly } from "./metadata.ts";
import type { RpcMethod } from "./rpc.ts";
import { Code, RpcError } from "./status.ts";

export interface GrpcOptions extends Pick<CallOptions, "scheduler"> {
  /** Keyed by path. */
  readonly methods: ReadonlyMap<string, RpcMethod>;
  /** The maximum size of a request. */
  readonly messageBytesMax: number;
}

const MIB = 1024 * 1024;
/** The limit for a name that is echoed in an error. With HPACK, a few bytes can refer to 4 KiB. */
const NAME_CHARS_MAX = 128;

/** As in etcd: the request limit, 1.5 MiB by default, plus 512 KiB of overhead. */
export function messageBytesFor(valueBytesMax: number): number {
  return Math.max(valueBytesMax, 1.5 * MIB) + MIB / 2;
}

export class GrpcServer {
  /** The bytes of all messages since the start. */
  readonly traffic: Traffic = { received: 0, sent: 0 };
  readonly #options: GrpcOptions;
  readonly #decompressor: Decompressor;

  constructor(options: GrpcOptions) {
    this.#options = options;
    this.#decompressor = new Decompressor(options.messageBytesMax);
  }

  /** Returns the stream handler for a new connection. */
  accept(socket: Socket): (stream: Stream) => void {
    const { methods, messageBytesMax, scheduler } = this.#options;
    const { traffic } = this;
    const client = clientSubnet(addressOf(socket));
    const peer = { client, certificate: commonNameOf(socket) };
    const identity: CallOptions = { messageBytesMax, scheduler, traffic, decompress: null };
    const gzip: CallOptions = {
      ...identity,
      decompress: (message) => this.#decompressor.open(message, client),
    };
    return (stream) => {
      const method = methods.get(stream.head.path);
      if (method === undefined) return stream.end(trailersOnly(this.#unknown(stream.head.path)));
      const metadata = parseMetadata(stream.head, peer);
      const { encoding } = metadata;
      const call = new GrpcCall(stream, method, encoding === "gzip" ? gzip : identity);
      if (encoding === "identity" || encoding === "gzip") return call.open(metadata);
      const name = sanitizeName(encoding);
      const text = `grpc: Decompressor is not installed for grpc-encoding "${name}"`;
      call.end(new RpcError(Code.unimplemented, text));
    };
  }

  #unknown(path: string): RpcError {
    const [, service = "", name = ""] = path.split("/", 3).map(sanitizeName);
    const isKnown = [...this.#options.methods.values()].some((each) => each.service === service);
    const text = isKnown
      ? `unknown method ${name} for service ${service}`
      : `unknown service ${service}`;
    return new RpcError(Code.unimplemented, text);
  }
}

function sanitizeName(name: string): string {
  return printable(name.slice(0, NAME_CHARS_MAX), NAME_CHARS_MAX);
}
