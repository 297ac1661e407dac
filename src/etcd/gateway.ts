/**
 * The JSON gateway of etcd: `POST /v3/…` with the messages as JSON (the rules of protobuf's JSON
 * mapping, and of grpc-gateway). Streams answer a line of JSON for each message.
 */
import {
  create,
  type DescMessage,
  fromBinary,
  fromJson,
  type JsonValue,
  type MessageShape,
  toJson,
  toJsonString,
} from "@bufbuild/protobuf";
import type { FastifyInstance, FastifyReply, FastifyRequest } from "fastify";
import { endOfString, excessOf, QUOTE } from "../lib/json-outline.ts";
import { addressOf, networkOf } from "../lib/node-network.ts";
import { toUtf8 } from "../lib/node-text.ts";
import { commonNameOf } from "../lib/node-tls.ts";
import { type AuthRequest, credentialsIn } from "../service/auth/credentials.ts";
import { callWithin, TIMEOUT_DEFAULT_MS } from "../request/call.ts";
import { type ClientMemory, UNCOUNTED_BYTES } from "../request/memory.ts";
import type { Gate } from "../service/gate.ts";
import type { CallAccess } from "./access.ts";
import type { CallContext, Exchange, Served } from "../grpc/exchange.ts";
import { encoded } from "./messages.ts";
import { asRpcError, Code, RpcError } from "../grpc/status.ts";
import { checkRoom, Unread } from "../grpc/unread.ts";

export interface GatewayOptions {
  readonly methods: ReadonlyMap<string, Served>;
  readonly access: CallAccess;
  readonly gate: Gate;
  /** The text for Prometheus. */
  readonly metrics: () => Promise<Uint8Array>;
  /** Counts responses that were not read. */
  readonly memory: ClientMemory;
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

/**
 * Of one response, as protobuf. Its JSON is one string, which can be six times as long, and a
 * string has less than 512 MiB.
 */
const RESPONSE_BYTES_MAX = 64 * 1024 * 1024;

const NAMES = { useProtoFieldName: true } as const;

/** Adds the routes to the HTTP server, whose hooks have received and checked the requests. */
export function addGateway(app: FastifyInstance, options: GatewayOptions): void {
  for (const [service, methods] of Object.entries(GATEWAY_PATHS)) {
    for (const [name, paths] of Object.entries(methods)) {
      const served = options.methods.get(`/${service}/${name}`);
      if (served === undefined) throw new Error(`there is no ${service}.${name}`);
      for (const path of paths) {
        app.post(`/v3/${path}`, (request, reply) => handle(request, reply, { served, options }));
      }
    }
  }
  app.post("/v3/*", async (_request, reply) => {
    return reply.code(404).type("application/json").send(bodyOf(Code.notFound, "Not Found"));
  });
  app.get("/metrics", async (_request, reply) => {
    return reply.type("text/plain; version=0.0.4").send(await options.metrics());
  });
  app.get("/health", async (_request, reply) => {
    const failed = options.gate.checks().find(({ ok }) => !ok);
    const body = { health: String(failed === undefined), reason: failed?.name ?? "" };
    void reply.code(failed === undefined ? 200 : 503).type("application/json");
    return reply.send(JSON.stringify(body));
  });
}

interface Target {
  readonly served: Served;
  readonly options: GatewayOptions;
}

async function handle(
  request: FastifyRequest,
  reply: FastifyReply,
  { served, options }: Target,
): Promise<FastifyReply> {
  const { method, unary, stream } = served;
  const { memory } = options;
  const { socket } = request.raw;
  const credentials = credentialsIn(request.headers.authorization, commonNameOf(socket));
  const client = networkOf(addressOf(socket));
  const context = contextOf(reply, { credentials, client }, { served, options });
  try {
    await options.access.admit(method, { credentials, client });
    const bytes = Buffer.isBuffer(request.body) ? request.body.length : 0;
    options.access.take(method, { credentials, client, bytes }, context);
    const all = messagesIn(request.body, method.input);
    const messages = method.methodKind === "bidi_streaming" ? all : all.slice(0, 1);
    // Each message is a request, as in gRPC. The first one was counted with all bytes.
    for (let at = 1; at < messages.length; at++) {
      options.access.take(method, { credentials, client, bytes: 0 }, context);
    }
    if (unary !== null) {
      const response = (await unary(messages[0], context)) as Record<string, unknown>;
      const message = create(method.output, response);
      if (encoded(method.output, message).length > RESPONSE_BYTES_MAX) throw tooLarge();
      const text = toJsonString(method.output, message, NAMES);
      if (text.length <= UNCOUNTED_BYTES) return reply.type("application/json").send(text);
      const { raw } = reply.hijack();
      const giveUp = () => raw.destroy();
      const body = Buffer.from(text);
      raw.writeHead(200, { "content-type": "application/json", "content-length": body.length });
      new Unread(raw, { memory, client, giveUp }).write(body);
      raw.end();
      return reply;
    }
    stream?.(new JsonExchange(reply, context, { messages, output: method.output, memory, client }));
    return reply;
  } catch (error) {
    const known = asRpcError(error);
    if (known === null) throw error;
    const { code, message } = known;
    void reply.code(STATUSES[code]).type("application/json");
    return reply.send(bodyOf(code, message));
  }
}

function tooLarge(): RpcError {
  const text = `the response is too large for JSON, at more than ${RESPONSE_BYTES_MAX} bytes`;
  return new RpcError(Code.resourceExhausted, `${text}: ask for less at once, or use gRPC`);
}

function bodyOf(code: Code, message: string): string {
  return JSON.stringify({ code, message });
}

function contextOf(
  reply: FastifyReply,
  { credentials, client }: AuthRequest,
  { served, options: { memory, access } }: Target,
): CallContext {
  return {
    get call() {
      const author = access.authorOf(served.method, { credentials, client });
      return { ...callWithin(TIMEOUT_DEFAULT_MS), author, client };
    },
    needsLeader: false,
    checkRoom: (bytes) => checkRoom(memory, client, bytes),
    onClose(run) {
      // The client may have gone while its request waited.
      if (reply.raw.destroyed) queueMicrotask(run);
      else reply.raw.once("close", run);
    },
  };
}

/**
 * The messages of a body: one, or several of a stream, one after the other. Limited, as anybody may
 * send them, and they are all handled at once.
 */
function messagesIn(body: unknown, schema: DescMessage): MessageShape<DescMessage>[] {
  if (body instanceof Error) throw new RpcError(Code.invalidArgument, body.message);
  try {
    const bytes = Buffer.isBuffer(body) ? toUtf8(body, "the body") : Buffer.alloc(0);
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

interface JsonStream {
  readonly messages: readonly unknown[];
  readonly output: DescMessage;
  readonly memory: ClientMemory;
  readonly client: string;
}

/** A stream whose requests have all come with the body. */
class JsonExchange implements Exchange<DescMessage> {
  readonly #reply: FastifyReply;
  readonly #context: CallContext;
  readonly #about: JsonStream;
  readonly unread: Unread;
  #hasBegun = false;

  constructor(reply: FastifyReply, context: CallContext, about: JsonStream) {
    const { memory, client } = about;
    this.#reply = reply.hijack();
    this.#context = context;
    this.#about = about;
    this.unread = new Unread(reply.raw, { memory, client, giveUp: () => this.abort() });
  }

  get call() {
    return this.#context.call;
  }

  get needsLeader(): boolean {
    return false;
  }

  receive(onMessage: (message: never) => unknown, onEnd = () => {}): void {
    try {
      for (const message of this.#about.messages) onMessage(message as never);
      onEnd();
    } catch (error) {
      // Nobody else can answer any more.
      this.fail(error);
    }
  }

  send(...parts: readonly Uint8Array[]): boolean {
    if (parts.reduce((sum, { length }) => sum + length, 0) > RESPONSE_BYTES_MAX) {
      this.end(tooLarge());
      return true;
    }
    const { output } = this.#about;
    const response = fromBinary(output, Buffer.concat(parts));
    return this.#write({ result: toJson(output, response, NAMES) });
  }

  checkRoom(bytes: number): void {
    this.#context.checkRoom(bytes);
  }

  onClose(run: () => void): void {
    this.#context.onClose(run);
  }

  get isOver(): boolean {
    return this.#reply.raw.writableEnded || this.#reply.raw.destroyed;
  }

  end(error: RpcError | null): void {
    if (error !== null) {
      const { code, message } = error;
      this.#write({ error: { code, message } }, STATUSES[code]);
    }
    this.#reply.raw.end();
  }

  fail(error: unknown): void {
    const known = asRpcError(error);
    if (known === null) throw error;
    this.end(known);
  }

  abort(): void {
    this.#reply.raw.destroy();
  }

  #write(line: JsonValue, status = 200): boolean {
    // Other requests of the stream may be answered after one has ended it.
    if (this.isOver) return true;
    const { raw } = this.#reply;
    if (!this.#hasBegun) raw.writeHead(status, { "content-type": "application/json" });
    this.#hasBegun = true;
    return this.unread.write(Buffer.from(`${JSON.stringify(line)}\n`));
  }
}
