/**
 * etcd's JSON gateway: `POST /v3/…`, following protobuf's JSON mapping and grpc-gateway. A stream
 * responds with one line of JSON per message.
 */
import type { IncomingMessage } from "node:http";
import type { FastifyInstance, FastifyReply, FastifyRequest } from "fastify";
import type { Traffic } from "../../net/grpc/call.ts";
import { parseGrpcTimeout } from "../../net/grpc/metadata.ts";
import type { RpcCaller } from "../../net/grpc/rpc.ts";
import { Code, RpcError } from "../../net/grpc/status.ts";
import { commonNameOf } from "../../lib/tls.nodejs.ts";
import { Client } from "../../net/listener/client.ts";
import { hasBodyWithin } from "../../net/listener/http-message.ts";
import { INLINE_WORK_BYTES } from "../../net/request/limits.ts";
import type { RequestScope } from "../../net/request/scope.ts";
import type { CallDeps, CallTarget } from "./call.ts";
import { etcdError } from "./errors.ts";
import type { BoundMethod } from "./exchange.ts";
import { maxFieldCount } from "./field-count.ts";
import { parseRequest } from "./json-requests.ts";
import { errorBody, largeBodyToJson, JsonTransport } from "./json-transport.ts";
import type { MessageFormat } from "./message-format.ts";
import { addMonitoringRoutes, type MonitoringRoutesOptions } from "./monitoring-routes.ts";

export interface GatewayOptions extends CallDeps, MonitoringRoutesOptions {
  readonly methods: ReadonlyMap<string, BoundMethod>;
  /** The maximum size of a gRPC request. */
  readonly messageBytesMax: number;
  /**
   * Whether to enforce `messageBytesMax`, as etcd does, on bodies that are small enough to receive.
   */
  readonly limitsRequests: boolean;
  /** Shared with gRPC, because etcd counts gateway traffic as gRPC traffic. */
  readonly traffic: Traffic;
  /** Resolves to the body, or to the reason why it was not received. */
  readonly receiveBody: (
    request: IncomingMessage,
    scope: RequestScope,
    bytesMax: number,
  ) => Promise<Buffer | (Error & { readonly code: string })>;
}

type PathsOfMethods = Readonly<Record<string, readonly string[]>>;

/** The URL paths below `/v3/`, by service and method. */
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

const MIB = 1024 * 1024;
/** The body limit is never lower than this. */
const BODY_BYTES_MIN = 8 * MIB;

/** Adds the gateway's routes. The HTTP server's hooks check each request first. */
export function addGateway(app: FastifyInstance, options: GatewayOptions): void {
  const bytesMax = options.limitsRequests ? options.messageBytesMax : Number.POSITIVE_INFINITY;
  const limits = { messageBytesMax: bytesMax, fieldsMax: maxFieldCount(options.maxTxnOps) };
  const format: MessageFormat = {
    decode: (schema, bytes) => parseRequest(schema, bytes, limits),
    convert: largeBodyToJson,
  };
  for (const [service, methods] of Object.entries(GATEWAY_PATHS)) {
    for (const [name, paths] of Object.entries(methods)) {
      const served = options.methods.get(`/${service}/${name}`);
      if (served === undefined) throw new Error(`there is no ${service}.${name}`);
      const target = { ...options, served, format };
      for (const path of paths) {
        app.post(`/v3/${path}`, { config: { needs: "rpc" } }, (request, reply) =>
          handle(request, reply, target),
        );
      }
    }
  }
  app.post("/v3/*", async (_request, reply) => {
    return reply.code(404).type("application/json").send(errorBody(Code.notFound, "Not Found"));
  });
  addMonitoringRoutes(app, options);
}

function handle(
  { raw: request }: FastifyRequest,
  reply: FastifyReply,
  target: CallTarget & GatewayOptions,
): RequestScope {
  const { raw: response } = reply.hijack();
  const { call, requests } = new JsonTransport(response, callerOf(request), target);
  const { scope } = call;
  // Base64 encodes three bytes as four.
  const bytesMax = Math.max(BODY_BYTES_MIN, Math.ceil((4 * target.messageBytesMax) / 3) + MIB);
  scope.run(async () => {
    const timeout = headerOf(request, "grpc-timeout");
    if (timeout !== undefined && parseGrpcTimeout(timeout) === null) {
      throw new RpcError(Code.invalidArgument, `invalid grpc-timeout: ${timeout}`);
    }
    call.endAtDeadline();
    if (requests !== null && !hasBodyWithin(request, INLINE_WORK_BYTES))
      return requests.read(request, bytesMax);
    const body = await target.receiveBody(request, scope, bytesMax);
    if (body instanceof Error) throw bodyError(body);
    if (requests !== null) return requests.readWhole(body);
    target.traffic.received += body.length;
    call.message(body);
    call.endOfRequests();
  });
  return scope;
}

/** As in grpc-gateway, headers with the prefix `Grpc-Metadata-` carry gRPC metadata. */
function callerOf(request: IncomingMessage): RpcCaller {
  const { socket, headers } = request;
  return {
    client: Client.of(socket).address,
    certificate: commonNameOf(socket),
    token: headerOf(request, "grpc-metadata-token"),
    authorization: headers.authorization ?? headerOf(request, "grpc-metadata-authorization"),
    timeoutMs: parseGrpcTimeout(headerOf(request, "grpc-timeout") ?? ""),
    needsLeader: headerOf(request, "grpc-metadata-hasleader") === "true",
  };
}

function headerOf({ headers }: IncomingMessage, name: string): string | undefined {
  const value = headers[name];
  return Array.isArray(value) ? value[0] : value;
}

function bodyError({ code, message }: Error & { readonly code: string }): RpcError {
  if (code === "OVERLOADED") return etcdError("tooManyRequests");
  if (code === "VALUE_TOO_LARGE") return etcdError("requestTooLarge");
  return new RpcError(Code.invalidArgument, message);
}
