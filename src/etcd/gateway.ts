/**
 * The JSON gateway of etcd: `POST /v3/…` with the messages as JSON (the rules of protobuf's JSON
 * mapping, and of grpc-gateway). Streams answer a line of JSON for each message.
 */
import type { IncomingMessage, ServerResponse } from "node:http";
import { type DescMessage, fromJson, type JsonValue } from "@bufbuild/protobuf";
import type { FastifyInstance, FastifyReply, FastifyRequest } from "fastify";
import type { RpcTransport } from "../grpc/rpc.ts";
import { Code, RpcError } from "../grpc/status.ts";
import { endOfString, excessOf, QUOTE } from "../lib/json-outline.ts";
import { toUtf8 } from "../lib/node-text.ts";
import { commonNameOf } from "../lib/node-tls.ts";
import { abortResponse, Client, onResponseClosed } from "../net/client.ts";
import { UNCOUNTED_BYTES, WINDOW_BYTES, workBytes } from "../request/limits.ts";
import type { RequestScope } from "../request/scope.ts";
import type { Gate } from "../service/gate.ts";
import { type CallDeps, type CallTarget, EtcdCall, type MessageFormat } from "./call.ts";
import { failure } from "./errors.ts";
import type { Served } from "./exchange.ts";
import { JsonEncoder } from "./json.ts";

export interface GatewayOptions extends CallDeps {
  readonly methods: ReadonlyMap<string, Served>;
  readonly gate: Gate;
  /** The text for Prometheus. */
  readonly metrics: () => Promise<Uint8Array>;
  /** Resolves to the body, or to the reason why it was not received. */
  readonly receiveBody: (
    request: IncomingMessage,
    scope: RequestScope,
  ) => Promise<Buffer | (Error & { readonly code: string })>;
}

type PathsOfMethods = Readonly<Record<string, readonly string[]>>;

/** The paths of each service, and what follows for its methods. */
export const GATEWAY_PATHS: Readonly<Record<string, PathsOfMethods>> = {
  "etcdserverpb.KV": {
    Range: ["kv/range"],
    Put: ["kv/put"],
    DeleteRange: ["kv/deleterange"],
    Txn: ["kv/txn"],
    Compact: ["kv/compaction"],
  },
  "etcdserverpb.Watch": { Watch: ["watch"] },
  "etcdserverpb.Lease": {
    LeaseGrant: ["lease/grant"],
    LeaseRevoke: ["lease/revoke", "kv/lease/revoke"],
    LeaseKeepAlive: ["lease/keepalive"],
    LeaseTimeToLive: ["lease/timetolive", "kv/lease/timetolive"],
    LeaseLeases: ["lease/leases", "kv/lease/leases"],
  },
  "etcdserverpb.Cluster": {
    MemberAdd: ["cluster/member/add"],
    MemberRemove: ["cluster/member/remove"],
    MemberUpdate: ["cluster/member/update"],
    MemberList: ["cluster/member/list"],
    MemberPromote: ["cluster/member/promote"],
  },
  "etcdserverpb.Maintenance": {
    Alarm: ["maintenance/alarm"],
    Status: ["maintenance/status"],
    Defragment: ["maintenance/defragment"],
    Hash: ["maintenance/hash"],
    HashKV: ["maintenance/hashkv"],
    Snapshot: ["maintenance/snapshot"],
    MoveLeader: ["maintenance/transfer-leadership"],
    Downgrade: ["maintenance/downgrade"],
  },
  "etcdserverpb.Auth": {
    AuthEnable: ["auth/enable"],
    AuthDisable: ["auth/disable"],
    AuthStatus: ["auth/status"],
    Authenticate: ["auth/authenticate"],
    UserAdd: ["auth/user/add"],
    UserGet: ["auth/user/get"],
    UserList: ["auth/user/list"],
    UserDelete: ["auth/user/delete"],
    UserChangePassword: ["auth/user/changepw"],
    UserGrantRole: ["auth/user/grant"],
    UserRevokeRole: ["auth/user/revoke"],
    RoleAdd: ["auth/role/add"],
    RoleGet: ["auth/role/get"],
    RoleList: ["auth/role/list"],
    RoleDelete: ["auth/role/delete"],
    RoleGrantPermission: ["auth/role/grant"],
    RoleRevokePermission: ["auth/role/revoke"],
  },
  "v3lockpb.Lock": { Lock: ["lock/lock"], Unlock: ["lock/unlock"] },
  "v3electionpb.Election": {
    Campaign: ["election/campaign"],
    Proclaim: ["election/proclaim"],
    Leader: ["election/leader"],
    Observe: ["election/observe"],
    Resign: ["election/resign"],
  },
};

/** The HTTP status of each code. */
const STATUSES: Readonly<Record<Code, number>> = {
  [Code.ok]: 200,
  [Code.canceled]: 499,
  [Code.unknown]: 500,
  [Code.invalidArgument]: 400,
  [Code.deadlineExceeded]: 504,
  [Code.notFound]: 404,
  [Code.permissionDenied]: 403,
  [Code.resourceExhausted]: 429,
  [Code.failedPrecondition]: 400,
  [Code.outOfRange]: 400,
  [Code.unimplemented]: 501,
  [Code.internal]: 500,
  [Code.unavailable]: 503,
  [Code.dataLoss]: 500,
  [Code.unauthenticated]: 401,
};

/** Of a stream, whose requests all come with the body. */
const MESSAGES_MAX = 100;

/** Up to about this size, a response is encoded only once, and a line is sent as one chunk. */
const WHOLE_BYTES = 4 * 1024 * 1024;

const JSON_FORMAT: MessageFormat = {
  decode: messagesIn,
  convert: (schema, body) => ({
    length: null,
    memoryBytes:
      body.memoryBytes + workBytes(Math.min(body.length ?? 0, WHOLE_BYTES)) + WINDOW_BYTES,
    *pieces() {
      const json = new JsonEncoder(schema, body.length ?? 0);
      for (const piece of body.pieces()) yield json.push(piece as Uint8Array);
    },
  }),
};

/** Adds the routes to the HTTP server, whose hooks have checked the requests. */
export function addGateway(app: FastifyInstance, options: GatewayOptions): void {
  for (const [service, methods] of Object.entries(GATEWAY_PATHS)) {
    for (const [name, paths] of Object.entries(methods)) {
      const served = options.methods.get(`/${service}/${name}`);
      if (served === undefined) throw new Error(`there is no ${service}.${name}`);
      const target = { ...options, served, format: JSON_FORMAT };
      for (const path of paths) {
        app.post(`/v3/${path}`, { config: { needs: "rpc" } }, (request, reply) =>
          handle(request, reply, target),
        );
      }
    }
  }
  app.post("/v3/*", async (_request, reply) => {
    return reply.code(404).type("application/json").send(bodyOf(Code.notFound, "Not Found"));
  });
  app.get("/metrics", async (_request, reply) => {
    return reply.type("text/plain; version=0.0.4").send(await options.metrics());
  });
  app.get<{ Querystring: { serializable?: unknown } }>("/health", async ({ query }, reply) => {
    // Liveness probes ask so, as restarting a node does not bring back a quorum.
    const skipped = query.serializable === "true" ? ["leader", "caught-up"] : [];
    const failed = options.gate.checks().find(({ name, ok }) => !ok && !skipped.includes(name));
    const body = { health: String(failed === undefined), reason: failed?.name ?? "" };
    void reply.code(failed === undefined ? 200 : 503).type("application/json");
    return reply.send(JSON.stringify(body));
  });
}

function handle(
  { raw: request }: FastifyRequest,
  reply: FastifyReply,
  target: CallTarget & GatewayOptions,
): void {
  const { call } = new JsonTransport(request, reply.hijack().raw, target);
  const { scope } = call.start();
  onResponseClosed(reply.raw, () => call.close());
  scope.run(async () => {
    const body = await target.receiveBody(request, scope);
    if (body instanceof Error) {
      throw body.code === "OVERLOADED"
        ? failure("tooManyRequests")
        : new RpcError(Code.invalidArgument, body.message);
    }
    call.message(body);
    call.endOfRequests();
  });
}

function bodyOf(code: Code, message: string): string {
  return JSON.stringify({ code, message });
}

/**
 * The messages of a body: one, or several of a stream, one after the other. Limited, as anybody may
 * send them, and they are all handled at once.
 */
function messagesIn(schema: DescMessage, body: Uint8Array): unknown[] {
  try {
    const bytes = toUtf8(Buffer.from(body.buffer, body.byteOffset, body.length), "the body");
    const excess = excessOf(bytes);
    if (excess !== null) throw new Error(excess);
    const values = isBlank(bytes) ? [{}] : documentsIn(bytes);
    return values.map((value) => fromJson(schema, value, { ignoreUnknownFields: true }));
  } catch (error) {
    throw new RpcError(Code.invalidArgument, error instanceof Error ? error.message : "no JSON");
  }
}

function isBlank(bytes: Buffer): boolean {
  return bytes.toString().trim() === "";
}

/** Reads JSON documents that follow each other. Strings are passed at once, as they may be long. */
function documentsIn(bytes: Buffer): JsonValue[] {
  const documents: JsonValue[] = [];
  let start = 0;
  let depth = 0;
  for (let at = 0; at < bytes.length; at++) {
    if (bytes[at] === QUOTE) at = endOfString(bytes, at + 1);
    const character = String.fromCharCode(bytes[at] ?? 0);
    if (character === "{" || character === "[") depth += 1;
    if (character !== "}" && character !== "]") continue;
    depth -= 1;
    if (depth > 0) continue;
    if (documents.length === MESSAGES_MAX) throw new Error(`more than ${MESSAGES_MAX} messages`);
    documents.push(JSON.parse(bytes.toString("utf8", start, at + 1)) as JsonValue);
    start = at + 1;
  }
  if (!isBlank(bytes.subarray(start))) throw new Error("the body is not JSON");
  return documents;
}

/** Sends the responses of a call as JSON. Those of a stream are converted here, in their order. */
class JsonTransport implements RpcTransport {
  readonly call: EtcdCall;
  readonly #response: ServerResponse;
  readonly #served: Served;
  /** What a stream has to do after the large part that is being converted or sent. */
  readonly #steps: (() => void)[] = [];
  #isBusy = false;
  #json: JsonEncoder | null = null;
  #line = "";

  constructor({ socket, headers }: IncomingMessage, response: ServerResponse, target: CallTarget) {
    const caller = {
      client: Client.of(socket).address,
      certificate: commonNameOf(socket),
      token: undefined,
      authorization: headers.authorization,
      timeoutMs: null,
      needsLeader: false,
    };
    this.call = new EtcdCall(target, caller, this);
    this.#response = response;
    this.#served = target.served;
  }

  respond(message: Uint8Array): void {
    this.#send(200, new JsonEncoder(this.#served.method.output, message.length).push(message));
  }

  beginMessage(length: number): void {
    if (this.#served.unary !== null) return this.#begin(200, length);
    this.#inOrder(() => {
      this.#json = new JsonEncoder(this.#served.method.output, length);
      this.#line = '{"result":';
      if (length === 0) this.#convert(new Uint8Array(0), () => {});
    });
  }

  write(bytes: Uint8Array): void {
    const { scope } = this.call;
    const sent = () => this.call.sent(bytes.length);
    if (this.#served.unary !== null) return void this.#response.write(bytes, sent);
    this.#inOrder(() => {
      if (bytes.length <= UNCOUNTED_BYTES) return this.#convert(bytes, sent);
      this.#isBusy = true;
      scope.run(async () => {
        await scope.nextSlice("a large response");
        this.#convert(bytes, () => {
          sent();
          this.#isBusy = false;
          scope.run(() => this.#goOn());
        });
      });
    });
  }

  end(error: RpcError | null): void {
    // A bug in a step leaves a part of a line, after which the client cannot read an error.
    if (error?.code === Code.internal && this.#json?.isComplete === false) return this.abort();
    this.#inOrder(() => {
      if (error === null) return void this.#response.end();
      const { code, message } = error;
      const isStream = this.#served.unary === null && this.call.isServing;
      if (!isStream) return this.#send(STATUSES[code], bodyOf(code, message));
      this.#begin(STATUSES[code]);
      this.#response.end(`${JSON.stringify({ error: { code, message } })}\n`);
    });
  }

  abort(): void {
    abortResponse(this.#response);
  }

  /** All requests have come with the body. */
  pause(): void {}

  resume(): void {}

  #inOrder(step: () => void): void {
    this.#steps.push(step);
    this.#goOn();
  }

  #goOn(): void {
    while (!this.#isBusy && this.#steps.length > 0) this.#steps.shift()?.();
  }

  /** Some clients take each chunk for a line. */
  #convert(bytes: Uint8Array, onSent: () => void): void {
    this.#line += this.#json?.push(bytes);
    const isComplete = this.#json?.isComplete === true;
    if (!isComplete && this.#line.length < WHOLE_BYTES) return queueMicrotask(onSent);
    this.#begin(200);
    this.#response.write(Buffer.from(isComplete ? `${this.#line}}\n` : this.#line), onSent);
    this.#line = "";
  }

  #send(status: number, body: string): void {
    this.#begin(status, Buffer.byteLength(body), "application/json; charset=utf-8");
    this.#response.end(body);
  }

  #begin(status: number, length?: number, type = "application/json"): void {
    if (this.#response.headersSent) return;
    const sized = length === undefined ? {} : { "content-length": length };
    this.#response.writeHead(status, { "content-type": type, ...sized });
  }
}
