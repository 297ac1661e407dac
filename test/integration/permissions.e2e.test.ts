/** Runs every operation of every API as every user, against `permission-matrix.ts`. */
import { request as httpRequest } from "node:http";
import { type DescMessage, fromJson, type JsonValue, toJsonString } from "@bufbuild/protobuf";
import type { FastifyInstance } from "fastify";
import { afterAll, beforeAll, expect, test } from "vitest";
import { OPERATIONS } from "../../dev/openapi/document.ts";
import { etcdApi } from "../../src/etcd/api/api.ts";
import { Backend } from "../../src/etcd/api/backend.ts";
import { addGateway, GATEWAY_PATHS, type GatewayOptions } from "../../src/etcd/api/gateway.ts";
import { must } from "../../src/lib/assert.ts";
import { Gate } from "../../src/service/gate.ts";
import { RpcClient } from "../etcd/api/rpc-client.ts";
import { basic } from "../support/client.ts";
import { Cluster } from "../support/cluster.ts";
import {
  httpRows,
  LEASE,
  OPEN,
  plainRows,
  PREFIXES,
  rpcRows,
  SECRET,
  USERS,
  type User,
} from "./permission-matrix.ts";

const methods = etcdApi(new Backend({ gate: new Gate(), cluster: () => null }), {
  progressMs: 1,
  stableLeaderMs: 0,
});
type Caller = User | "anonymous";
const CALLERS: readonly Caller[] = ["anonymous", ...USERS];

interface RawResponse {
  readonly status: number;
  readonly headers: Readonly<Record<string, unknown>>;
  /** The body, or the first chunk of a stream. */
  readonly text: string;
}

let cluster: Cluster;
let client: RpcClient;
let url: string;
/** The values of the placeholders in the rows. */
const made: Record<string, string> = {};

function headersOf(caller: Caller): Record<string, string> {
  return caller === "anonymous" ? {} : basic(caller, caller);
}

/** Sends the path without normalizing it. Reads only the first chunk of a stream. */
function sendRaw(
  [method, path]: readonly [string, string],
  body: unknown,
  headers: Record<string, string | string[]>,
): Promise<RawResponse> {
  const type = body === undefined ? {} : { "content-type": "application/json" };
  return new Promise((resolve, reject) => {
    const { hostname, port } = new URL(url);
    const options = { hostname, port, method, path, headers: { ...type, ...headers } };
    const outgoing = httpRequest(options, (incoming) => {
      let text = "";
      const finish = () => {
        if (isStream) outgoing.destroy();
        resolve({ status: incoming.statusCode ?? 0, headers: incoming.headers, text });
      };
      const isStream = incoming.headers["content-length"] === undefined;
      incoming.on("data", (chunk: Buffer) => {
        text += chunk.toString("latin1");
        if (isStream) finish();
      });
      incoming.on("end", finish);
      incoming.on("error", () => {});
    });
    outgoing.on("error", reject);
    outgoing.end(body === undefined ? undefined : JSON.stringify(body));
  });
}

/** On a busy machine, hashing a password can take longer than the default timeout. */
const LONG_TIMEOUT = { "quorate-timeout-ms": "60000" };

async function asRoot(method: string, path: string, body?: unknown): Promise<string> {
  const { status, text } = await sendRaw([method, path], body, {
    ...LONG_TIMEOUT,
    ...headersOf("root"),
  });
  expect(status, `${method} ${path} ${text}`).toBeLessThan(300);
  return text;
}

beforeAll(async () => {
  cluster = await Cluster.start({ size: 1 });
  url = must(cluster.members[0], "a member").url;
  client = new RpcClient(url);
  await sendRaw(["PUT", "/v1/auth"], { enabled: true, password: "root" }, LONG_TIMEOUT);
  const permissions = (right: string) => PREFIXES.map((prefix) => ({ right, prefix }));
  await asRoot("PUT", "/v1/roles/reading", { permissions: permissions("read") });
  await asRoot("PUT", "/v1/roles/writing", { permissions: permissions("write") });
  await asRoot("PUT", "/v1/roles/operating", { operator: true });
  const roles = { none: [], reader: ["reading"], writer: ["writing"], operator: ["operating"] };
  for (const [user, given] of Object.entries(roles)) {
    await asRoot("PUT", `/v1/users/${user}`, { password: user, roles: given });
  }
  await asRoot("PUT", `/v1/kv/s/${SECRET}`, { value: SECRET });
  for (const id of [LEASE, 902, 903, 904]) {
    await asRoot("POST", "/v1/leases", { id, ttl: 600 });
    await asRoot("PUT", `/v1/kv/s/${SECRET}-${id}`, { value: SECRET, lease: id });
  }
  const lock = JSON.parse(await asRoot("POST", "/v1/locks/l", { owner: SECRET, ttl: 600 }));
  made["$TOKEN"] = String(lock.token);
  made["$ID"] = JSON.parse(await asRoot("POST", "/v1/tokens", { user: "reader" })).id;
});

afterAll(async () => {
  client.close();
  expect(cluster.members[0]?.process.exit).toBeNull();
  await cluster[Symbol.asyncDispose]();
});

/** Fails if the client learns what only readers may know. */
function expectNoSecret(caller: Caller, text: string, what: string): void {
  if (caller === "reader" || caller === "root") return;
  expect(text, what).not.toContain(SECRET);
  expect(text, what).not.toContain(Buffer.from(SECRET).toString("base64").slice(0, -4));
}

/** Replaces the placeholders with the values from `beforeAll`. */
function filled<Value>(value: Value): Value {
  const text = JSON.stringify(value ?? null)
    .replace('"$TOKEN"', made["$TOKEN"] ?? "")
    .replace("$TOKEN", made["$TOKEN"] ?? "")
    .replace("$ID", made["$ID"] ?? "");
  return (value === undefined ? undefined : JSON.parse(text)) as Value;
}

/** The error codes for unauthorized clients. */
const REFUSALS = { 401: "AUTH_REQUIRED", 403: "PERMISSION_DENIED" } as const;
/** The headers that any response may have, even for an unauthenticated client. */
const PLAIN_HEADERS = `
  connection content-type content-length date keep-alive cache-control www-authenticate
  request-id quorate-node quorate-leader quorate-term
`.split(/\s+/);

function checkHttp(caller: Caller, isAllowed: boolean, answer: RawResponse, what: string): void {
  const { status, headers, text } = answer;
  expectNoSecret(caller, `${text} ${JSON.stringify(headers)}`, what);
  const refused = caller === "anonymous" ? 401 : 403;
  if (isAllowed) return expect([401, 403], `${what}: ${text}`).not.toContain(status);
  expect(status, `${what}: ${text}`).toBe(refused);
  const extraHeaders = Object.keys(headers).filter((name) => !PLAIN_HEADERS.includes(name));
  expect(extraHeaders, what).toEqual([]);
  if (text === "") return;
  expect(JSON.parse(text), what).toMatchObject({ code: REFUSALS[refused], details: {} });
}

/** Denied users go first, because allowed users may delete the target of the request. */
function deniedFirst(who: typeof OPEN | readonly User[]): readonly Caller[] {
  return CALLERS.toSorted((a, b) => Number(isPermitted(who, a)) - Number(isPermitted(who, b)));
}

function isPermitted(who: typeof OPEN | readonly User[], caller: Caller): boolean {
  return who === OPEN || (caller !== "anonymous" && who.includes(caller));
}

test("every operation and gateway route has a row in the permission matrix", () => {
  expect(Object.keys(httpRows).toSorted()).toEqual(OPERATIONS.map(({ id }) => id).toSorted());
  expect(Object.keys(rpcRows).map((name) => `/${name}`)).toEqual([...methods.keys()]);
  const paths: string[] = [];
  const add = (path: string) => void paths.push(path);
  const app = { get: add, post: add } as unknown as FastifyInstance;
  addGateway(app, { methods } as unknown as GatewayOptions);
  const known = Object.values(GATEWAY_PATHS).flatMap((each) => Object.values(each).flat());
  const all = [...known.map((path) => `/v3/${path}`), "/v3/*", ...Object.keys(plainRows)];
  expect(paths.toSorted()).toEqual(all.toSorted());
});

const operationsById = OPERATIONS.map((each) => [each.id, each] as const);
test.each(operationsById)("%s enforces permissions", async (id, operation) => {
  for (const [who, path, body] of httpRows[id] ?? []) {
    const heads = operation.methods.includes("get") && operation.isStream === undefined;
    for (const method of [...(heads ? ["head"] : []), ...operation.methods]) {
      for (const caller of deniedFirst(who)) {
        const line = [method.toUpperCase(), filled(path)] as const;
        let answer = await sendRaw(line, filled(body), headersOf(caller));
        // A denial may repeat a key that the request has named.
        if (answer.status === 403 && JSON.stringify([path, body]).includes(SECRET)) {
          answer = { ...answer, text: answer.text.replace(`the key \\"s/${SECRET}\\"`, "the key") };
        }
        checkHttp(caller, isPermitted(who, caller), answer, `${caller}: ${line.join(" ")}`);
      }
    }
  }
});

test.each(Object.entries(plainRows))("GET %s enforces permissions", async (path, who) => {
  for (const caller of CALLERS) {
    const { status } = await sendRaw(["GET", path], undefined, headersOf(caller));
    expect(status === 200, caller).toBe(isPermitted(who, caller));
  }
});

/** etcd's error messages for unauthorized clients. */
const DENIED = {
  anonymous: "etcdserver: user name is empty",
  user: "etcdserver: permission denied",
};

function checkRpc(caller: Caller, isAllowed: boolean, text: string, what: string): void {
  expectNoSecret(caller, text, what);
  const denied = DENIED[caller === "anonymous" ? caller : "user"];
  if (isAllowed) for (const each of Object.values(DENIED)) expect(text, what).not.toContain(each);
  else expect(text, what).toContain(denied);
}

/** The first response of a call and its status, as text. */
async function firstOf(name: string, request: unknown, caller: Caller): Promise<string> {
  const { method } = must(methods.get(`/${name}`), `no ${name}`);
  const call = client.open<DescMessage, DescMessage>(method as never, headersOf(caller));
  call.send(fromJson(method.input, request as JsonValue) as never);
  if (/^(unary|server_streaming)$/.test(method.methodKind)) call.stream.end();
  await new Promise((resolve) => call.stream.once("data", resolve).once("end", resolve));
  call.stream.close();
  const [response] = call.received;
  const text = response === undefined ? "" : toJsonString(method.output, response);
  return `${text} ${JSON.stringify(call.status)}`;
}

test.each(Object.entries(rpcRows))("gRPC %s enforces permissions", async (name, rows) => {
  const [service = "", method = ""] = name.split("/");
  for (const [who, request] of rows) {
    for (const caller of deniedFirst(who)) {
      if (name.endsWith("AuthDisable") && caller === "root") continue;
      const isAllowed = isPermitted(who, caller);
      const what = `${caller}: ${name} ${JSON.stringify(request)}`;
      checkRpc(caller, isAllowed, await firstOf(name, request, caller), what);
      for (const path of GATEWAY_PATHS[service]?.[method] ?? []) {
        const { text } = await sendRaw(["POST", `/v3/${path}`], request, headersOf(caller));
        checkRpc(caller, isAllowed, text, `${what} as JSON`);
      }
    }
  }
});
