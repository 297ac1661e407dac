/** The audit log and the per-client rate limit of a real node. */
import { existsSync, readFileSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { afterEach, expect, onTestFinished, test } from "vitest";
import { Watch } from "../../src/etcd/proto/etcd_pb.ts";
import { RpcClient } from "../etcd/api/rpc-client.ts";
import { basic, call, put } from "../support/client.ts";
import { Cluster, type Settings, temporaryDirectory } from "../support/cluster.ts";
import { until } from "../support/until.ts";

const clusters: Cluster[] = [];

afterEach(async () => {
  for (const cluster of clusters.splice(0)) await cluster[Symbol.asyncDispose]();
});

async function nodeWith(settings: Settings) {
  const cluster = await Cluster.start({ size: 1, settings });
  clusters.push(cluster);
  return cluster.member("n1");
}

/** Omits a last line that is still being written. */
function wholeLines(path: string): string[] {
  return readFileSync(path, "utf8").split("\n").slice(0, -1);
}

test("the audit log records user, action, result and revision, and no secrets", async () => {
  const folder = temporaryDirectory();
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const path = join(folder, "audit.jsonl");
  const node = await nodeWith({ "audit-log": path });
  const root = basic("root", "canary-root");
  const ann = basic("ann", "canary-ann");
  const asRoot = (url: string, method: "PUT" | "POST" | "GET", body?: object) =>
    call(`${node.url}${url}`, { method, headers: root, ...(body && { body }) });
  await put(node, "before", "canary-value");
  await asRoot("/v1/auth", "PUT", { enabled: true, password: "canary-root" });
  const permissions = [{ prefix: "app/", right: "read" }];
  await asRoot("/v1/roles/app", "PUT", { permissions });
  await asRoot("/v1/users/ann", "PUT", { password: "canary-ann", roles: ["app"] });
  await asRoot("/keys/app/color/", "PUT", { value: "canary-value" });
  await call(`${node.url}/keys/app/color/`, { headers: ann });
  await call(`${node.url}/keys/secret/`, { headers: ann });
  for (const key of ["app/color", "secret"]) {
    const body = { success: [{ get: { key } }] };
    await call(`${node.url}/v1/txn`, { method: "POST", headers: ann, body });
  }
  await call(`${node.url}/keys/secret/`, { headers: basic("ann", "canary-wrong") });
  await call(`${node.url}/keys/secret/`, { headers: basic("u".repeat(5_000), "canary-wrong") });
  await call(`${node.url}/keys/secret/`, { headers: { authorization: "Bearer canary-token" } });
  const { body } = await asRoot("/v3/cluster/member/list", "POST", {});
  const [{ ID }] = body["members"] as [{ ID: string }];
  await asRoot("/v3/cluster/member/remove", "POST", { ID });
  const made = await asRoot("/v1/tokens", "POST", { user: "ann", purpose: "canary-purpose" });
  const id = String(made.body["id"]);
  await call(`${node.url}/v1/tokens/${id}`, { method: "DELETE", headers: root });
  await call(`${node.url}/keys/secret/`);

  const lines = await until("the last line is logged", () => {
    const all = wholeLines(path).map((line) => JSON.parse(line) as Record<string, string>);
    return all.at(-1)?.["result"] === "AUTH_REQUIRED" ? all : null;
  });
  const summaries = lines.map(({ user, action, key, about, result }) => {
    return [user, action, about, key, result].filter((word) => word !== undefined).join(" ");
  });
  expect(summaries).toEqual([
    " put before ok",
    " enable authentication ok",
    "root sign in ok",
    "root putRole app ok",
    "root putRole app read app/ ok",
    "root putUser ann app ok",
    "root put app/color ok",
    "ann sign in ok",
    "ann read app/color ok",
    "ann read secret PERMISSION_DENIED",
    "ann read app/color ok",
    "ann read secret PERMISSION_DENIED",
    "ann sign in WRONG_PASSWORD",
    `${"u".repeat(257)} sign in WRONG_PASSWORD`,
    " sign in INVALID_TOKEN",
    "root operate remove member n1 UNSAFE_CHANGE",
    `root addToken ann ${id} ok`,
    `root deleteToken ${id} ok`,
    " read secret AUTH_REQUIRED",
  ]);
  expect(lines[0]).toMatchObject({ node: "n1", client: "127.0.0.1", revision: 2 });
  expect(readFileSync(path, "utf8")).not.toContain("canary");
});

test("the line of a write says whether it changed anything, and at which revision", async () => {
  const folder = temporaryDirectory();
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const path = join(folder, "audit.jsonl");
  const node = await nodeWith({ "audit-log": path });
  const send = (method, url, body?, headers = {}) =>
    call(`${node.url}${url}`, { method, headers, ...(body && { body }) });
  const burst = await Promise.all(
    Array.from({ length: 50 }, (_, at) => send("PUT", `/v1/kv/burst/${at}`, { value: "" })),
  );
  for (const id of ["first", "first", "second"])
    await send("DELETE", "/v1/kv/burst/0", null, { "idempotency-key": id });
  await send("PUT", "/v1/kv/burst/1?version=0", { value: "" });
  for (const keys of [["leased"], []]) {
    const { ID: lease } = (await send("POST", "/v3/lease/grant", { TTL: 600 })).body;
    for (const key of keys) await send("POST", "/v3/kv/put", { key: btoa(key), lease });
    await send("POST", "/v3/lease/revoke", { ID: lease });
  }
  const success = [
    { delete: { key: "missing" } },
    { increment: { key: "count" } },
    { delete_prefix: { prefix: "burst/" } },
    { get: { key: "last" } },
  ];
  await send("POST", "/v1/txn", { success });

  const lines = await until("the last line is logged", () => {
    const all = wholeLines(path).map((line) => JSON.parse(line));
    return all.at(-1)?.key === "last" ? all : null;
  });
  const puts = lines.slice(0, burst.length);
  for (const { body } of burst) {
    const line = puts.find(({ key }) => key === body["key"]);
    expect(line).toMatchObject({ changed: true, revision: body["mod_revision"] });
  }
  const rest = lines.slice(burst.length);
  expect(
    rest.map(({ action, key, changed, replayed }) => [action, key, changed, replayed]),
  ).toEqual([
    ["delete", "burst/0", true, undefined],
    ["delete", "burst/0", true, true],
    ["delete", "burst/0", false, undefined],
    ["put", "burst/1", false, undefined],
    ["grant", undefined, undefined, undefined],
    ["put", "leased", true, undefined],
    ["revoke", undefined, true, undefined],
    ["grant", undefined, undefined, undefined],
    ["revoke", undefined, false, undefined],
    ["delete", "missing", false, undefined],
    ["increment", "count", true, undefined],
    ["delete", "burst/", true, undefined],
    ["read", "last", undefined, undefined],
  ]);
});

test("auditing of unauthenticated requests is rate-limited, and drops are counted", async () => {
  const folder = temporaryDirectory();
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const path = join(folder, "audit.jsonl");
  const node = await nodeWith({ "audit-log": path });
  await call(`${node.url}/v1/auth`, { method: "PUT", body: { enabled: true, password: "root" } });
  const ask = (headers = {}) => call(`${node.url}/keys/secret/`, { headers });
  for (let i = 0; i < 20; i += 1) await Promise.all(Array.from({ length: 10 }, () => ask()));
  await ask(basic("root", "root"));
  type Line = { readonly user: string | null; readonly omitted?: number };
  const lines = await until("the user's line is logged", () => {
    const all = wholeLines(path).slice(1);
    const found = all.map((line) => JSON.parse(line) as Line);
    return found.at(-1)?.user === "root" ? found : null;
  });
  const unauthenticatedLines = lines.filter(({ user }) => user === null).length;
  expect(lines.reduce((sum, { omitted = 0 }) => sum + omitted, unauthenticatedLines)).toBe(200);
  expect(lines.length).toBeLessThan(200);
});

test("long keys are truncated in the audit log, and do not block requests", async () => {
  const folder = temporaryDirectory();
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const path = join(folder, "audit.jsonl");
  const node = await nodeWith({ "audit-log": path, "audit-failure": "refuse" });
  await call(`${node.url}/v1/auth`, { method: "PUT", body: { enabled: true, password: "root" } });
  const root = basic("root", "root");
  const read = () => call(`${node.url}/keys/a/`, { headers: root });
  await read();
  const client = new RpcClient(node.url);
  onTestFinished(() => client.close());
  // Each of these bytes takes six bytes in JSON.
  const key = Buffer.alloc(1_000_000, 1);
  const watch = client.open(Watch.method.watch);
  await watch.send({ requestUnion: { case: "createRequest", value: { key } } }).response(0);
  expect((await read()).status).toBe(200);
  const body = { key: btoa("b"), range_end: btoa(`c${key.toString()}`) };
  await call(`${node.url}/v3/kv/range`, { method: "POST", headers: root, body });
  expect((await read()).status).toBe(200);
  const lines = await until("the range is recorded", () => {
    const text = readFileSync(path, "utf8");
    return text.includes('"key":"b"') ? text.split("\n") : null;
  });
  expect(lines.find((line) => line.includes("AUTH_REQUIRED"))?.length).toBeLessThan(1_000);
  expect(lines.find((line) => line.includes('"key":"b"'))?.length).toBeLessThan(30_000);
});

test("with --audit-failure refuse, every write is logged even if the buffer fills", async () => {
  const folder = temporaryDirectory();
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const path = join(folder, "audit.jsonl");
  const node = await nodeWith({ "audit-log": path, "audit-failure": "refuse" });
  // Each of these bytes takes six bytes in JSON.
  const long = "\x01".repeat(4_000);
  const range = { key: btoa(`a${long}`), range_end: btoa(`b${long}`) };
  const compare = Array.from({ length: 120 }, () => range);
  const success = [1, 2, 3].map((at) => ({ request_put: { key: btoa(`hidden${at}${long}`) } }));
  const txn = () => call(`${node.url}/v3/kv/txn`, { method: "POST", body: { compare, success } });
  // These transactions log more than the buffer holds.
  for (let at = 0; at < 6; at++)
    await until("the txn succeeds", async () => (await txn()).status < 300);
  await until(
    "a request succeeds",
    async () => (await call(`${node.url}/keys/end/`)).status === 200,
  );
  await until("the last line is logged", () => readFileSync(path, "utf8").includes('"key":"end"'));
  expect(readFileSync(path, "utf8").match(/hidden/g)).toHaveLength(18);
});

test.each(["ignore", "refuse"])(
  "with --audit-failure %s, the largest transactions lose no line and fail no other request",
  async (failure) => {
    const folder = temporaryDirectory();
    onTestFinished(() => rmSync(folder, { recursive: true }));
    const path = join(folder, "audit.jsonl");
    const node = await nodeWith({ "audit-log": path, "audit-failure": failure });
    const txn = (name: string) => {
      const keys = Array.from({ length: 10_000 }, (_, at) => `${name}/${"k".repeat(150)}/${at}`);
      const compare = keys.map((key) => ({ key, exists: false }));
      const operationOf = (key) =>
        name === "read" ? { get: { key } } : { put: { key, value: "" } };
      const body = { compare, success: keys.map(operationOf) };
      return call(`${node.url}/v1/txn?timeout=60s`, { method: "POST", body });
    };
    let isDone = false;
    const large = Promise.all(["a", "b", "read"].map(txn)).finally(() => (isDone = true));
    const small = [];
    const write = { method: "PUT", body: { value: "" } };
    do small.push(await call(`${node.url}/keys/small/?timeout=60s`, write));
    while (!isDone);
    expect([...(await large), ...small].filter(({ status }) => status >= 300)).toEqual([]);
    await put(node, "end", "");
    await until("the last line is logged", () => wholeLines(path).at(-1)?.includes('"end"'));
    expect(wholeLines(path)).toHaveLength(60_000 + small.length + 1);
  },
);

test("no audit line is lost when the file is rotated or the node stops", async () => {
  const folder = temporaryDirectory();
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const path = join(folder, "audit.jsonl");
  const node = await nodeWith({ "audit-log": path });
  await put(node, "before", "1");
  await until("the line is logged", () => readFileSync(path, "utf8").includes("before"));
  renameSync(path, `${path}.1`);
  await until("a new file exists", () => existsSync(path));
  const keys = Array.from({ length: 500 }, (_, at) => `after-${at}-`);
  const written: string[] = [];
  const writing = keys.map(async (key) => {
    await put(node, key, "1");
    written.push(key);
  });
  await Promise.race(writing);
  // The second signal forces an immediate exit.
  for (const signal of ["SIGTERM", "SIGTERM"] as const) node.process.signal(signal);
  await node.process.exited;
  await Promise.allSettled(writing);
  const text = readFileSync(path, "utf8");
  expect(written.filter((key) => !text.includes(key))).toEqual([]);
});

test("with --audit-failure refuse, requests fail while the log cannot be written", async () => {
  const node = await nodeWith({ "audit-log": "/dev/full", "audit-failure": "refuse" });
  // The first request triggers the write error.
  await call(`${node.url}/keys/a/`);
  const refused = await until("a write is refused", async () => {
    const reply = await call(`${node.url}/keys/a/`, { method: "PUT", body: { value: "1" } });
    return reply.status === 503 ? reply : null;
  });
  expect(refused.body).toMatchObject({ code: "NOT_READY", outcome: "not_applied" });
  expect(refused.body["error"]).toContain("audit log");
});

test("a rate-limited client gets 429 with Retry-After, and health checks pass", async () => {
  const node = await nodeWith({ "client-requests": 2 });
  const ask = () => call(`${node.url}/keys/a/`);
  const replies = await Promise.all(Array.from({ length: 100 }, ask));
  const refused = replies.filter(({ status }) => status === 429);
  expect(refused.length).toBeGreaterThan(50);
  expect(refused[0]?.headers["retry-after"]).toBe("1");
  expect(refused[0]?.body).toMatchObject({ code: "TOO_MANY_REQUESTS", retryable: true });
  // Health checks are exempt from the rate limit.
  expect((await fetch(`${node.url}/livez`)).status).toBe(200);
  await until("the rate limit resets", async () => (await ask()).status === 200);
});
