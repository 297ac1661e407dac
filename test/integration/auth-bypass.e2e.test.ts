/** Unusual spellings of paths and credentials do not bypass authentication. */
import { request as httpRequest } from "node:http";
import { text as readAll } from "node:stream/consumers";
import { afterAll, beforeAll, expect, test } from "vitest";
import { AuthRoleListRequestSchema, Auth, KV } from "../../src/etcd/proto/etcd_pb.ts";
import { create } from "@bufbuild/protobuf";
import { RpcClient } from "../etcd/api/rpc-client.ts";
import { call } from "../support/client.ts";
import { Cluster } from "../support/cluster.ts";

const SECRET = "canary-51c0";
const base64 = (text: string) => Buffer.from(text).toString("base64");
const ROOT = `Basic ${base64("root:of root")}`;

let cluster: Cluster;
let url: string;
let token: string;
beforeAll(async () => {
  cluster = await Cluster.start({ size: 1 });
  url = cluster.members[0]?.url ?? "";
  await call(`${url}/keys/a/`, { method: "PUT", body: { value: SECRET } });
  const body = { enabled: true, password: "of root" };
  await call(`${url}/v1/auth`, { method: "PUT", body });
  const headers = { authorization: ROOT };
  const made = await call(`${url}/v1/tokens`, { method: "POST", body: {}, headers });
  token = String(made.body["token"]);
});
afterAll(async () => {
  expect(cluster.members[0]?.process.exit).toBeNull();
  await cluster[Symbol.asyncDispose]();
});

type Headers = Readonly<Record<string, string | string[]>>;

/** Sends the path without normalizing it. */
async function ask(path: string, headers: Headers = {}, method = "GET") {
  const { hostname, port } = new URL(url);
  const options = { hostname, port, path, method, headers, agent: false };
  const outgoing = httpRequest(options).end();
  const incoming = await new Promise<Parameters<typeof readAll>[0] & { statusCode?: number }>(
    (resolve, reject) => void outgoing.once("response", resolve).once("error", reject),
  );
  return { status: incoming.statusCode, text: await readAll(incoming) };
}

const PATHS = String.raw`
  /keys/a /keys/a/ //keys/a/ /keys//a/ /./keys/a/ /KEYS/a/ /keys/a// /%6beys/a/ /keys/%61/
  /docs/../keys/a/ /docs/%2e%2e/keys/a/ /keys/a/;x /docs/..%2fkeys/a /livez/../keys/a/
  /livez?/keys/a/ \keys\a /v1/kv/a/?raw /v1//kv/a /V1/KV/a /v1/kv/a?raw /v1/kv /v1/kv/
  /v1/kv?prefix= /v1/status/ http://localhost/keys/a/ http://localhost/v1/kv/a /metrics/
  /Metrics /v3/kv/range
`
  .trim()
  .split(/\s+/);

test.each(PATHS)("the path %s reveals nothing to an unauthenticated client", async (path) => {
  for (const method of ["GET", "HEAD", "POST", "OPTIONS", "DELETE"]) {
    const { status, text } = await ask(path, {}, method);
    expect(text).not.toContain(SECRET);
    const isOpen = path.startsWith("/livez?") || method === "OPTIONS";
    if (!isOpen) expect([400, 401, 404, 405], `${method} ${path} ${text}`).toContain(status);
  }
  const { text } = await ask("/keys/a/", { authorization: ROOT });
  expect(text).toContain(SECRET);
});

test("malformed credentials are refused, and a second auth header is ignored", async () => {
  const wrong = `Bearer ${token}x`;
  const all: readonly (readonly [string | string[], number])[] = [
    ...["", "Basic", "Bearer", "Bearer ", wrong, `Token ${token}`, token.toUpperCase()].map(
      (each) => [each, 401] as const,
    ),
    ...["Basic !", `Basic ${base64("root")}`, `Basic ${base64(":")}`].map(
      (each) => [each, 401] as const,
    ),
    ...[ROOT, ROOT.replace("Basic", "bASIC"), `Bearer ${token}`, `bearer  ${token}`, token].map(
      (each) => [each, 200] as const,
    ),
    [[wrong, ROOT], 401],
    [[ROOT, wrong], 200],
  ];
  for (const [authorization, wanted] of all) {
    const { status } = await ask("/keys/a/", { authorization });
    expect({ authorization, status }).toEqual({ authorization, status: wanted });
  }
  expect((await ask("/keys/a/", { token })).status).toBe(401);
});

test("gRPC accepts a `token` or `authorization` header, and prefers `token`", async () => {
  const client = new RpcClient(url);
  const endOf = async (headers: Headers) => {
    const listed = client.open(Auth.method.roleList, headers);
    listed.send(create(AuthRoleListRequestSchema)).stream.end();
    return (await listed.ended()).code;
  };
  expect(await endOf({ token })).toBe(0);
  expect(await endOf({ authorization: token })).toBe(0);
  expect(await endOf({ authorization: `Bearer ${token}` })).toBe(0);
  expect(await endOf({})).toBe(3);
  for (const headers of [{ token: "" }, { token: "x", authorization: token }]) {
    expect(await endOf(headers)).toBe(16);
  }
  const paths = ["//etcdserverpb.KV/Range", "/etcdserverpb.KV/range", "/etcdserverpb.KV/Range/"];
  for (const path of [...paths, "/etcdserverpb.KV/Range?", "/grpc.health.v1.Health/../Range"]) {
    const odd = client.open(KV.method.range, { ":path": path });
    odd.send({ key: Buffer.from("a") }).stream.end();
    expect(await odd.ended()).toMatchObject({ code: 12 });
    expect(odd.received).toEqual([]);
  }
  client.close();
});
