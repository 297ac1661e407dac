/** A gRPC client for tests, which can also send invalid input. */
import {
  type ClientHttp2Session,
  type ClientHttp2Stream,
  connect,
  type IncomingHttpHeaders,
} from "node:http2";
import { connect as connectTcp } from "node:net";
import {
  create,
  type DescMessage,
  fromBinary,
  type MessageInitShape,
  type MessageShape,
  toBinary,
} from "@bufbuild/protobuf";
import { FrameReader, frameOf } from "../../net/grpc/frames.ts";
import { until } from "../../support/until.ts";

/** The status from a call's trailers. */
export interface Status {
  readonly code: number;
  readonly message: string;
}

/** `path` has the form `/package.Service/Method`. */
export interface Method<In extends DescMessage, Out extends DescMessage> {
  readonly path: string;
  readonly input: In;
  readonly output: Out;
}

export function methodOf<In extends DescMessage, Out extends DescMessage>(method: {
  readonly name: string;
  readonly parent: { readonly typeName: string };
  readonly input: In;
  readonly output: Out;
}): Method<In, Out> {
  const { name, parent, input, output } = method;
  return { path: `/${parent.typeName}/${name}`, input, output };
}

/** A call whose messages are sent and read one by one. */
export class RpcStream<In extends DescMessage, Out extends DescMessage> {
  readonly received: MessageShape<Out>[] = [];
  readonly stream: ClientHttp2Stream;
  readonly frames = new FrameReader();
  status: Status | null = null;
  readonly #input: In;

  constructor(session: ClientHttp2Session, method: Method<In, Out>, headers = {}) {
    this.#input = method.input;
    this.stream = session.request({
      ":method": "POST",
      ":path": method.path,
      "content-type": "application/grpc",
      te: "trailers",
      ...headers,
    });
    const { frames } = this;
    this.stream.on("data", (chunk: Buffer) => {
      for (const bytes of frames.read(chunk)) this.received.push(fromBinary(method.output, bytes));
    });
    const note = (trailers: IncomingHttpHeaders) => {
      if (trailers["grpc-status"] === undefined) return;
      const message = decodeURIComponent([trailers["grpc-message"] ?? ""].flat().join());
      this.status = { code: Number(trailers["grpc-status"]), message };
    };
    this.stream.on("response", note);
    this.stream.on("trailers", note);
    this.stream.on("error", () => {});
  }

  send(message: MessageInitShape<In>): this {
    this.stream.write(frameOf(toBinary(this.#input, create(this.#input, message))));
    return this;
  }

  async ended(): Promise<Status> {
    return until("the call has ended", () => this.status);
  }

  /** Resolves to the response with this zero-based index. */
  async response(at: number): Promise<MessageShape<Out>> {
    return until(`response ${at} arrives`, () => this.received[at] ?? null);
  }
}

export class RpcClient {
  readonly session: ClientHttp2Session;

  constructor(url: string, localAddress = "127.0.0.1") {
    const { hostname: host, port } = new URL(url);
    const createConnection = () => connectTcp({ host, port: Number(port), localAddress });
    // With a lower memory limit, Node.js resets the client's own calls during large uploads.
    this.session = connect(url, { createConnection, maxSessionMemory: 1_000 });
    this.session.on("error", () => {});
  }

  open<In extends DescMessage, Out extends DescMessage>(
    method: Parameters<typeof methodOf<In, Out>>[0],
    headers = {},
  ): RpcStream<In, Out> {
    return new RpcStream(this.session, methodOf(method), headers);
  }

  /** Resolves to the response, or to the status of a call that failed. */
  async call<In extends DescMessage, Out extends DescMessage>(
    method: Parameters<typeof methodOf<In, Out>>[0],
    request: MessageInitShape<In>,
  ): Promise<MessageShape<Out> | Status> {
    const stream = this.open(method).send(request);
    stream.stream.end();
    const status = await stream.ended();
    const [response] = stream.received;
    return status.code === 0 && response !== undefined ? response : status;
  }

  close(): void {
    this.session.destroy();
  }
}
