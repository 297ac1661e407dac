/** Malformed and abusive requests to a node with authentication are handled without a crash. */
import { once } from "node:events";
import { constants } from "node:http2";
import { connect } from "node:net";
import { residentMiB } from "../../bench/cluster.ts";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { frameOf } from "../net/grpc/frames.ts";
import { Election } from "../../src/etcd/proto/election_pb.ts";
import { Watch } from "../../src/etcd/proto/etcd_pb.ts";
import { Code } from "../../src/net/grpc/status.ts";
import { RpcClient } from "../etcd/api/rpc-client.ts";
import { basic, call, type CallOptions } from "../support/client.ts";
import { Cluster } from "../support/cluster.ts";
import { until } from "../support/until.ts";

const ROOT = basic("root", "of root");
const NOBODY = basic("nobody", "of nobody");
/** Unicode normalization of this password is quadratic, and takes about a second. */
const SLOW = `a${"\u0301".repeat(20_000)}${"\u0327".repeat(20_000)}`;

let cluster: Cluster;
const ask = (path: string, options: CallOptions = {}) => {
  return call(`${cluster.members[0]?.url}${path}`, options);
};
const post = (path: string, body: unknown, headers = ROOT) => {
  return ask(path, { method: "POST", body, headers });
};

beforeAll(async () => {
  // Enables the rate limit, which also counts unauthorized requests.
  cluster = await Cluster.start({ size: 1, settings: { "client-requests": 1_000_000 } });
  await ask("/v1/auth", { method: "PUT", body: { enabled: true, password: "of root" } });
  const body = { password: "of nobody" };
  expect((await ask("/v1/users/nobody", { method: "PUT", body, headers: ROOT })).status).toBe(200);
  await post("/v3/auth/role/add", { name: "app" });
});
afterAll(async () => {
  expect(cluster.members[0]?.process.exit).toBeNull();
  await cluster[Symbol.asyncDispose]();
});

test("an idempotency key does not bypass authorization of a user update", async () => {
  const about = { method: "PUT", body: { password: "p" } } as const;
  const named = (headers: Record<string, string>) => ({ ...headers, "idempotency-key": "a" });
  const refused = await ask("/v1/users/root", { ...about, headers: named(NOBODY) });
  expect(refused.status).toBe(403);
  expect((await ask("/v1/users/ann", { ...about, headers: named(ROOT) })).status).toBe(200);
});

const long = "u".repeat(257);
const longKey = Buffer.alloc(70_000, "k").toString("base64");
const perm = { permType: 2, key: "YQ==" };

test.each([
  ["/v3/auth/user/add", { name: long, password: "p" }],
  ["/v3/auth/user/add", { name: "ü".repeat(129), password: "p" }],
  ["/v3/auth/user/add", { name: "slow", password: SLOW }],
  ["/v3/auth/role/add", { name: long }],
  ["/v3/auth/role/grant", { name: "app", perm: { permType: 7, key: "YQ==" } }],
  ["/v3/auth/role/grant", { name: "app", perm: { ...perm, key: longKey } }],
  ["/v3/auth/role/grant", { name: "app", perm: { ...perm, range_end: longKey } }],
  ["/v3/auth/role/revoke", { role: "app", key: "" }],
  ["/v3/auth/role/revoke", { role: "app", key: longKey }],
])("%s refuses the invalid body %o, even from root", async (path, body) => {
  for (const who of [NOBODY, ROOT]) {
    const { status } = await post(path, body, who);
    expect([400, 403]).toContain(status);
  }
  expect((await ask("/v1/auth", { headers: ROOT })).body).toMatchObject({ user: "root" });
});

test("a compare with an oversized key is refused, also in a nested transaction", async () => {
  const txn = { compare: [{ key: longKey }], success: [{ request_put: { key: "YQ==" } }] };
  for (const body of [txn, { failure: [{ request_txn: txn }] }]) {
    const refused = { code: Code.invalidArgument, message: "etcdserver: request is too large" };
    expect((await post("/v3/kv/txn", body, NOBODY)).body).toEqual(refused);
  }
});

test("a gateway stream returns one error even if several of its requests are refused", async () => {
  await post("/v3/lease/grant", { ID: 77, TTL: 600 });
  await post("/v3/kv/put", { key: btoa("leased"), lease: 77 });
  const url = `${cluster.members[0]?.url}/v3/lease/keepalive`;
  const reply = await fetch(url, { method: "POST", body: '{"ID":77}{"ID":77}', headers: NOBODY });
  expect(await reply.json()).toMatchObject({ error: { code: Code.permissionDenied } });
  expect((await ask("/v1/auth", { headers: NOBODY })).status).toBe(200);
});

test("an election observer that loses permission gets an error and no more values", async () => {
  const body = { permissions: [{ right: "read", prefix: "e/" }] };
  await ask("/v1/roles/watching", { method: "PUT", body, headers: ROOT });
  const eve = { password: "of eve", roles: ["watching"] };
  await ask("/v1/users/eve", { method: "PUT", body: eve, headers: ROOT });
  const name = Buffer.from("e");
  const campaign = { name: name.toString("base64"), value: "YQ==" };
  await post("/v3/election/campaign", campaign);
  const client = new RpcClient(cluster.members[0]?.url ?? "");
  const observed = client.open(Election.method.observe, basic("eve", "of eve")).send({ name });
  observed.stream.end();
  await observed.response(0);
  await ask("/v1/roles/watching", { method: "DELETE", headers: ROOT });
  await post("/v3/kv/put", { key: "ZS8=", value: "YQ==" });
  expect(await observed.ended()).toMatchObject({ code: 7 });
  expect(observed.received).toHaveLength(1);
  client.close();
});

test("values are not queued for an election observer that stops reading", async () => {
  const client = new RpcClient(cluster.members[0]?.url ?? "");
  onTestFinished(() => client.close());
  const observed = client.open(Election.method.observe, ROOT).send({ name: Buffer.from("slow") });
  observed.stream.end();
  const proclaim = () => post("/v3/kv/put", { key: btoa("slow/a"), value: "v".repeat(400_000) });
  await proclaim();
  await observed.response(0);
  observed.stream.pause();
  for (let at = 0; at < 20; at++) await proclaim();
  observed.stream.resume();
  await until("the last value arrives", () => observed.received.at(-1)?.kv?.version === 21n);
  expect(observed.received.length).toBeLessThan(10);
});

test("root's own password change succeeds, although it invalidates root's session", async () => {
  const body = { password: "of root" };
  const changed = await ask("/v1/users/root", { method: "PUT", body, headers: ROOT });
  expect(changed).toMatchObject({ status: 200, body: { name: "root", roles: ["root"] } });
});

test("a password that is expensive to normalize is refused", async () => {
  const wrong = post("/v3/auth/authenticate", { name: "root", password: SLOW }, {} as typeof ROOT);
  expect((await wrong).status).toBe(400);
});

test.each([
  ["/v3/auth/status", "{}".repeat(1_000_000)],
  ["/v3/watch", `{"create_request":{"filters":[${"0,".repeat(1_000_000)}0]}}`],
])("%s refuses an unauthenticated body with a million items", async (path, body) => {
  const url = `${cluster.members[0]?.url}${path}`;
  const reply = await fetch(url, { method: "POST", body });
  expect([reply.status, await reply.json()]).toMatchObject([400, { code: 3 }]);
});

test("each of 1,000 unauthenticated watch requests in one gateway call is canceled", async () => {
  const body = '{"create_request":{"key":"YQ=="}}'.repeat(1_000);
  const reply = await fetch(`${cluster.members[0]?.url}/v3/watch`, { method: "POST", body });
  let text = "";
  for await (const chunk of reply.body.pipeThrough(new TextDecoderStream())) {
    text += chunk;
    if (text.split("\n").length > 1_000) break;
  }
  expect(text.match(/"canceled":true/g)).toHaveLength(1_000);
});

test("a short-lived token cannot create a long-lived token", async () => {
  const about = { name: "nobody", password: "of nobody" };
  const { body } = await post("/v3/auth/authenticate", about, {} as typeof ROOT);
  const headers = { authorization: String(body["token"]) };
  expect((await ask("/v1/auth", { headers })).body).toMatchObject({ user: "nobody" });
  expect((await post("/v1/tokens", {}, headers)).status).toBe(403);
  expect((await post("/v1/tokens", {}, NOBODY)).status).toBe(201);
});

test("a client can authenticate while it still sends an expired token", async () => {
  const about = { name: "nobody", password: "of nobody" };
  const ended = { authorization: "ended" };
  expect((await post("/v3/auth/authenticate", about, ended)).status).toBe(200);
  expect((await post("/v3/auth/status", {}, ended)).status).toBe(401);
});

test("an expired token cancels each new watch, but leaves the stream open", async () => {
  const client = new RpcClient(cluster.members[0]?.url ?? "");
  const value = { key: Buffer.from("a") };
  const watch = client.open(Watch.method.watch, { token: "ended" });
  for (let at = 0; at < 2; at++) {
    watch.send({ requestUnion: { case: "createRequest", value } });
    expect(await watch.response(at)).toMatchObject({
      watchId: -1n,
      canceled: true,
      cancelReason: "rpc error: code = Unauthenticated desc = etcdserver: invalid auth token",
    });
  }
  client.close();
});

test("a gateway watch ends if its client disconnects during authentication", async () => {
  const url = new URL(cluster.members[0]?.url ?? "");
  const user = { password: "of joe", roles: ["root"] };
  await ask("/v1/users/joe", { method: "PUT", body: user, headers: ROOT });
  const headers = basic("joe", "of joe");
  const body = '{"create_request":{"key":"YQ=="}}';
  const head = `host: ${url.host}\r\nauthorization: ${headers["authorization"]}`;
  const socket = connect(Number(url.port), url.hostname).resume();
  socket.end(`POST /v3/watch HTTP/1.1\r\n${head}\r\ncontent-length: ${body.length}\r\n\r\n${body}`);
  await once(socket, "close");
  // This request waits for the same password check.
  expect((await ask("/v1/auth", { headers })).status).toBe(200);
  const metrics = async () => (await fetch(new URL("/metrics", url))).text();
  await expect.poll(metrics).toMatch(/^etcd_debugging_mvcc_watcher_total 0$/m);
});

test("watches do not retain their large requests in memory", async () => {
  const node = cluster.member("n1");
  const memoryMiB = () => residentMiB(node.process.pid);
  const client = new RpcClient(node.url);
  onTestFinished(() => client.close());
  const watch = client.open(Watch.method.watch, ROOT);
  const before = memoryMiB();
  for (let at = 0; at < 200; at++) {
    const value = { key: Buffer.from(`a${at}`), rangeEnd: Buffer.alloc(2_000_000, "b") };
    watch.send({ requestUnion: { case: "createRequest", value } });
    await once(watch.stream, "drain");
  }
  expect(await watch.response(199)).toMatchObject({ created: true, canceled: false });
  // The requests totaled 400 MB, and the garbage collector may need some time.
  await expect.poll(() => memoryMiB() - before).toBeLessThan(244);
});

test("long-running calls cannot exhaust memory with large requests", async () => {
  const client = new RpcClient(cluster.members[0]?.url ?? "");
  onTestFinished(() => client.close());
  await post("/v3/kv/put", { key: btoa("p/a") });
  const padding = Buffer.alloc(2_000_000, Buffer.of(0x7a, 98));
  const observe = async () => {
    const observed = client.open(Election.method.observe, ROOT);
    observed.stream.end(frameOf(Buffer.from("\n\x01p"), padding));
    const [headers] = (await once(observed.stream, "response")) as [Record<string, string>];
    return { stream: observed.stream, code: Number(headers["grpc-status"] ?? Code.ok) };
  };
  const calls = [];
  while (calls.length < 40 && !calls.at(-1)?.code) calls.push(await observe());
  expect([calls[0]?.code, calls.at(-1)?.code]).toEqual([Code.ok, Code.resourceExhausted]);
  for (const { stream } of calls) stream.close(constants.NGHTTP2_CANCEL);
  await until("a new call is accepted", async () => (await observe()).code === Code.ok);
});

test("a user with an empty password cannot authenticate", async () => {
  await post("/v3/auth/user/add", { name: "may", password: "of may" });
  const login = (password: string) =>
    post("/v3/auth/authenticate", { name: "may", password }, {} as typeof ROOT);
  expect((await login("of may")).status).toBe(200);
  expect((await post("/v3/auth/user/changepw", { name: "may", password: "" })).status).toBe(200);
  expect((await login("")).status).toBe(400);
});

test("only operators can see the id of a member's data directory", async () => {
  const body = { name: "n9", peer_url: "http://127.0.0.1:1", role: "learner", incarnation: "i9" };
  const members = "/v1/cluster/members";
  expect((await post(members, body)).status).toBe(201);
  for (const path of ["/v1/cluster", members, `${members}/n9`]) {
    const [shown, hidden] = [
      await ask(path, { headers: ROOT }),
      await ask(path, { headers: NOBODY }),
    ];
    expect([shown.status, hidden.status]).toEqual([200, 200]);
    expect(JSON.stringify(shown.body)).toContain('"i9"');
    expect(JSON.stringify(hidden.body)).not.toContain('"i9"');
  }
  await ask(`${members}/n9`, { method: "DELETE", headers: ROOT });
});

test("a starting node serves no data before it has loaded its users", async () => {
  await ask("/keys/a/", { method: "PUT", body: { value: "secret" }, headers: ROOT });
  const [member] = cluster.members;
  await member?.kill();
  member?.start();
  const seen = new Set<number>();
  await until("an anonymous client is refused", async () => {
    for (const path of ["/keys/a/?", "/v1/admin/backup?", "/v1/kv?prefix=&"]) {
      const reply = await ask(`${path}consistency=stale`).catch(() => null);
      if (reply !== null) seen.add(reply.status);
    }
    return seen.has(401);
  });
  expect([...seen].filter((status) => status !== 401 && status !== 503)).toEqual([]);
  expect((await ask("/keys/a/", { headers: ROOT })).body).toEqual({ value: "secret" });
});
