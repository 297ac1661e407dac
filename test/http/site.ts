/** A test HTTP server for a real node, with in-process and TCP clients. */
import { once } from "node:events";
import { request as httpRequest } from "node:http";
import { connect, type Server, type Socket } from "node:net";
import { text as readAll } from "node:stream/consumers";
import { promisify } from "node:util";
import type { FastifyInstance } from "fastify";
import { expect, vi } from "vitest";
import { GrpcServer } from "../../src/net/grpc/server.ts";
import { must } from "../../src/lib/assert.ts";
import type { AccessRules } from "../../src/http/access.ts";
import { type ClientServerLimits, clientServerLimits } from "../../src/http/limits.ts";
import { DEFAULT_CONNECTIONS_MAX } from "../../src/server/config/memory.ts";
import { createClientServer } from "../../src/http/server.ts";
import { RequestStats } from "../../src/lib/request-stats.ts";
import type { Listener } from "../../src/net/listener/listener.ts";
import { Gate } from "../../src/service/gate.ts";
import type { OverviewCollector } from "../../src/service/statistics/overview.ts";
import { Lab, type LabNode, type LabOptions } from "../service/lab.ts";
import { createOverviews } from "../service/overviews.ts";
import { closed, eventually } from "../support/until.ts";
import { Histogram } from "../../src/lib/histogram.ts";
import { testLayer } from "../net/request/layer.ts";

export interface RequestOptions {
  readonly method?: "GET" | "HEAD" | "PUT" | "POST" | "DELETE" | "PATCH" | "OPTIONS";
  readonly headers?: Readonly<Record<string, string>>;
  /** An object is sent as JSON. */
  readonly body?: string | Uint8Array | Readonly<Record<string, unknown>>;
}

export interface Reply {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
  readonly text: string;
  readonly bytes: Uint8Array;
}

/** The client-facing server of one node. */
export class Site {
  readonly app: FastifyInstance;
  readonly listener: Listener;
  #port: Promise<number> | null = null;
  readonly gate = new Gate();
  #overviews: OverviewCollector | null = null;
  readonly requests;
  /** All registered routes. */
  readonly routes: { method: string; url: string }[] = [];
  /** Serves the gRPC calls of new connections. */
  grpc: GrpcServer;
  readonly receiveBody;
  /** Called with each contained exception. `close` fails if there was one. */
  readonly fatal = vi.fn<(error: unknown) => void>();

  constructor(
    name: string,
    {
      memoryBytesMax: bytesMax = 512 * 1024 * 1024,
      isMemoryFree: isFree,
      ...limits
    }: SiteLimits = {},
    { isEtcd = false, ...access }: Partial<AccessRules> & { readonly isEtcd?: boolean } = {},
  ) {
    const { stallTimeoutMs } = { ...clientServerLimits, ...limits };
    this.requests = testLayer({ bytesMax, stallTimeoutMs, isFree, onError: this.fatal });
    const { scheduler } = this.requests;
    this.grpc = new GrpcServer({ methods: new Map(), messageBytesMax: 0, scheduler });
    const server = createClientServer({
      about: {
        name,
        clientUrl: `http://${name}.test:4001`,
        version: "1.2.3",
        cluster: () => "test",
        longTurn: () => null,
        loopDelay: new Histogram(1),
        overview: () => this.#overviews?.read() ?? null,
        etcdVersion: "3.7.4",
        hasEtcdProbes: isEtcd,
        hasEtcdVersionFields: isEtcd,
      },
      statsOf: (method, url) => {
        this.routes.push({ method, url });
        return new RequestStats();
      },
      gate: this.gate,
      explainRefusal: (why) => why,
      limits: { ...clientServerLimits, connectionsMax: DEFAULT_CONNECTIONS_MAX, ...limits },
      requests: this.requests,
      grpc: { grpcOf: (socket) => this.grpc.accept(socket), onRefused() {} },
      access: { hosts: [], allowPrivateHosts: true, origins: [], ...access },
    });
    this.app = server.app;
    this.receiveBody = server.receiveBody;
    this.listener = server.listener;
  }

  /** Starts a single-node cluster and a server for it. */
  static async singleNode(
    options: SiteOptions = {},
  ): Promise<{ site: Site; lab: Lab; node: LabNode }> {
    const lab = await Lab.start(["n1"], options.lab);
    const site = new Site("n1", options.limits, options.access);
    const node = await lab.leader();
    site.gate.serve(node.service);
    site.#overviews = createOverviews([node]).get(node.id) ?? null;
    return { site, lab, node };
  }

  /** Sends a request in process. The URL is normalized, as in a browser. */
  async send(url: string, options: RequestOptions = {}): Promise<Reply> {
    const { method = "GET", headers = {} } = options;
    const { payload, type } = encode(options);
    const reply = await this.app.inject({
      method,
      url,
      headers: { ...(type !== null && { "content-type": type }), ...headers },
      ...(payload !== null && { payload }),
    });
    return {
      status: reply.statusCode,
      headers: reply.headers as Record<string, string>,
      text: reply.payload,
      bytes: new Uint8Array(reply.rawPayload),
    };
  }

  listen(port = 0): Promise<number> {
    this.#port ??= this.listener.listen({ host: "127.0.0.1", port });
    return this.#port;
  }

  /** Sends a request over TCP, without normalizing the path. */
  async sendOverTcp(path: string, options: RequestOptions = {}): Promise<Reply> {
    const port = await this.listen();
    const { method = "GET", headers = {} } = options;
    const { payload, type } = encode(options);
    const outgoing = httpRequest({ host: "127.0.0.1", port, method, path, agent: false });
    for (const [name, value] of Object.entries(headers)) outgoing.setHeader(name, value);
    if (type !== null && headers["content-type"] === undefined) {
      outgoing.setHeader("content-type", type);
    }
    outgoing.end(payload ?? undefined);
    const [incoming] = await once(outgoing, "response");
    const text = await readAll(incoming);
    const received = incoming.headers as Record<string, string>;
    return { status: incoming.statusCode, headers: received, text, bytes: Buffer.from(text) };
  }

  /** Opens a TCP connection for sending raw bytes. */
  async connect(localAddress = "127.0.0.1"): Promise<RawConnection> {
    const socket = connect({ port: await this.listen(), host: "127.0.0.1", localAddress });
    await once(socket, "connect");
    return new RawConnection(socket);
  }

  async close(): Promise<void> {
    this.listener.destroyConnections();
    await this.app.close();
    expect(this.fatal).not.toHaveBeenCalled();
  }
}

export interface SiteLimits extends Partial<ClientServerLimits> {
  /** The memory budget for requests. */
  readonly memoryBytesMax?: number;
  /** Whether the process has this much free memory. */
  readonly isMemoryFree?: (bytes: number) => boolean;
}

export interface SiteOptions {
  readonly limits?: SiteLimits;
  readonly access?: Partial<AccessRules>;
  readonly lab?: LabOptions;
}

/** Counts the server's connections. One that a test has destroyed is still counted briefly. */
export function connectionsOf(server: Server | Listener): Promise<number> {
  if ("connectionCount" in server) return Promise.resolve(server.connectionCount);
  return promisify(server.getConnections.bind(server))();
}

/** A TCP connection that records everything it receives. */
export class RawConnection {
  readonly #socket: Socket;
  readonly #ended: Promise<void>;
  #received = "";

  constructor(socket: Socket) {
    this.#socket = socket;
    socket.setEncoding("latin1");
    socket.on("data", (text: string) => {
      this.#received += text;
    });
    this.#ended = closed(socket);
  }

  send(text: string | Uint8Array): void {
    this.#socket.write(text);
  }

  /** Half-closes the connection. */
  end(): void {
    this.#socket.end();
  }

  /** Waits for the connection to close, and returns everything received. */
  async untilClosed(): Promise<string> {
    await this.#ended;
    return this.#received;
  }

  /** Waits until the received text matches `pattern`, and returns it. */
  async until(pattern: RegExp): Promise<string> {
    await eventually(() => expect(this.#received).toMatch(pattern));
    return this.#received;
  }

  destroy(): void {
    this.#socket.destroy();
  }
}

/** Parses a raw HTTP response into its status, head and body. */
export function parseRaw(text: string) {
  const [head = "", body = ""] = text.split("\r\n\r\n");
  const [, status] = must(/^HTTP\/1\.1 (\d{3})/.exec(head), `no response: ${text}`);
  return { status: Number(status), head, body };
}

function encode({ body }: RequestOptions): {
  payload: string | Buffer | null;
  type: string | null;
} {
  if (body === undefined) return { payload: null, type: null };
  if (typeof body === "string") return { payload: body, type: null };
  if (body instanceof Uint8Array) return { payload: Buffer.from(body), type: null };
  return { payload: JSON.stringify(body), type: "application/json" };
}

/** Parses an error body, and asserts that it has all fields. */
export function errorIn(reply: Reply) {
  expect(reply.headers["content-type"]).toBe("application/json; charset=utf-8");
  const error = JSON.parse(reply.text) as {
    readonly code: string;
    readonly error: string;
    readonly retryable: boolean;
    readonly outcome: string;
    readonly leader: string | null;
    readonly term: number;
    readonly request_id: string;
    readonly details: Readonly<Record<string, unknown>>;
  };
  expect(Object.keys(error)).toEqual([
    "code",
    "error",
    "retryable",
    "outcome",
    "leader",
    "term",
    "request_id",
    "details",
  ]);
  expect(error.request_id).toBe(reply.headers["request-id"]);
  expect(error.error).toMatch(/^.{10,}$/);
  return error;
}

/** Returns the status, code and outcome of an error response. */
export function failureIn(reply: Reply) {
  const { code, outcome } = errorIn(reply);
  return { status: reply.status, code, outcome };
}
