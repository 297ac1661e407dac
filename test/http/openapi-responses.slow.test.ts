/** Calls every operation, and checks its responses strictly against the OpenAPI document. */
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { OPERATIONS } from "../../dev/openapi/document.ts";
import { RESPONSE_HEADERS } from "../../src/http/headers.ts";
import { watchEvent } from "../../dev/openapi/shared-schemas.ts";
import { Lab } from "../service/lab.ts";
import { type Case, errors, JSON_A, locked, successes } from "./openapi-cases.ts";
import { callOperation, described, expectDocumented, operation } from "./openapi-check.ts";
import { errorIn, type Reply, Site } from "./site.ts";

let site: Site;
let lab: Lab;
/** The names of all response headers seen in this file. */
const seen = new Set<string>();

beforeAll(async () => {
  ({ site, lab } = await Site.singleNode());
});

afterAll(async () => {
  await site.close();
  await lab.close();
});

const BAD_QUERY = { status: 400 } as const;

async function run(one: (typeof described)[number], { status, before = [], ...asked }: Case) {
  for (const { url, ...options } of before) await site.send(url, options);
  const { methods: _, ...options } = asked;
  const reply = await callOperation(site, one, options);
  expect(`${options.url} ${reply.status}`).toBe(`${options.url} ${status}`);
  for (const name of Object.keys(reply.headers)) seen.add(name);
  if (status >= 400 && one.method !== "head") errorIn(reply);
}

function casesFor({ operation: { id }, method }: (typeof described)[number], among: typeof errors) {
  const cases = among[id] ?? [];
  return cases.filter(({ methods = [method] }) => methods.includes(method));
}

const nonStreaming = described.filter(({ operation: { isStream } }) => isStream === undefined);

/** Returns an operation's success cases. The default is its documented example. */
function successesOf(one: (typeof described)[number]): readonly Case[] {
  const { id, example } = one.operation;
  return successes[id] === undefined
    ? [{ url: example.url, status: 200 }]
    : casesFor(one, successes);
}

/** renewLock and revokeToken need ids from the server, so they have their own tests below. */
const succeeding = nonStreaming.filter(
  ({ operation: { id } }) => !/^(renewLock|revokeToken)$/.test(id),
);

describe.each(succeeding)("$name", (one) => {
  test("succeeds as documented", async () => {
    expect(successesOf(one)).not.toEqual([]);
    for (const options of successesOf(one)) await run(one, options);
  });
});

describe.each(nonStreaming)("$name", (one) => {
  test("rejects an unknown parameter as documented", async () => {
    const [path = ""] = one.operation.example.url.split("?");
    const { body } = one.operation.example;
    const url = `${path}?no-such-parameter=1`;
    await run(one, { url, ...BAD_QUERY, ...(body !== undefined && { body }) });
  });
});

describe.each(nonStreaming.filter((one) => casesFor(one, errors).length > 0))("$name", (one) => {
  test("fails as documented", async () => {
    for (const options of casesFor(one, errors)) await run(one, options);
  });
});

test("a body is optional exactly where the document says so", async () => {
  const withBody = described.filter(({ operation }) => operation.body !== undefined);
  expect(withBody.filter(({ operation }) => operation.isBodyOptional === true).length).toBe(2);
  for (const { operation, method } of withBody) {
    const options = { method: method.toUpperCase() as "PUT" };
    const { text } = await site.send(operation.example.url, options);
    const { code = "done" } = JSON.parse(text) as { code?: string };
    // A single-node cluster has no target for a transfer.
    const wanted = operation.id === "transferLeadership" ? "UNSAFE_CHANGE" : "done";
    expect(code, operation.id).toBe(operation.isBodyOptional === true ? wanted : "INVALID_JSON");
  }
});

test("every service operation has error cases, and all cases name real operations", () => {
  const own = OPERATIONS.filter(({ tag }) => tag !== "the node").map(({ id }) => id);
  expect(Object.keys(errors).sort()).toEqual([...own].sort());
  const named = Object.keys(successes).filter((id) => !OPERATIONS.some((one) => one.id === id));
  expect(named).toEqual([]);
});

test.each(["watch", "backup"])("%s fails as documented", async (id) => {
  for (const options of errors[id] ?? []) {
    await run({ operation: operation(id), method: "get", name: id }, options);
  }
});

test("GET /v1/admin/backup streams as documented", async () => {
  for (const url of ["/v1/admin/backup", "/v1/admin/backup?consistency=stale"]) {
    const reply = await callOperation(
      site,
      { operation: operation("backup"), method: "get" },
      { url },
    );
    expect(reply.status).toBe(200);
    for (const name of Object.keys(reply.headers)) seen.add(name);
  }
});

test("PUT /v1/locks/{name} renews a lock with its fencing token", async () => {
  const { url, ...options } = locked("renewed");
  const { token } = JSON.parse((await site.send(url, options)).text) as { token: number };
  const one = { operation: operation("renewLock"), method: "put" } as const;
  const reply = await callOperation(site, one, { url, body: { token, ttl: 60 } });
  expect(reply.status).toBe(200);
  const release = { operation: operation("releaseLock"), method: "delete" } as const;
  expect((await callOperation(site, release, { url: `${url}?token=${token}` })).text).toBe(
    '{"released":true}\n',
  );
});

test("DELETE /v1/tokens/{id} revokes a token and removes it from the list", async () => {
  await site.send("/v1/users/ann", { method: "PUT", body: {} });
  const made = await site.send("/v1/tokens", { method: "POST", body: { user: "ann" } });
  const { id } = JSON.parse(made.text) as { id: string };
  const list = { operation: operation("listTokens"), method: "get" } as const;
  expect((await callOperation(site, list, { url: "/v1/tokens" })).text).toContain(id);
  const revoke = { operation: operation("revokeToken"), method: "delete" } as const;
  expect((await callOperation(site, revoke, { url: `/v1/tokens/${id}` })).status).toBe(200);
  expect((await callOperation(site, list, { url: "/v1/tokens" })).text).not.toContain(id);
});

test.each(["watch", "getValue", "getKey"])("%s streams events as documented", async (id) => {
  await site.send("/keys/streamed/", { method: "PUT", body: JSON_A });
  await site.send("/keys/streamed/", { method: "DELETE" });
  const urls: Record<string, string> = {
    watch: "/v1/watch?prefix=streamed&since=0&prev",
    getValue: "/keys/streamed/?since=0&prev",
    getKey: "/v1/kv/streamed?since=0&prev",
  };
  const stop = new AbortController();
  const { status, headers, body } = await fetch(
    `http://127.0.0.1:${await site.listen()}${urls[id]}`,
    { headers: { accept: "text/event-stream", "quorate-confirm": "true" }, signal: stop.signal },
  );
  let text = "";
  const decoder = new TextDecoder();
  for await (const chunk of body ?? []) {
    text += decoder.decode(chunk as Uint8Array);
    if (/event: delete/.test(text) && /event: progress\ndata: .*\n\n/.test(text)) break;
  }
  stop.abort();
  const received = Object.fromEntries(headers.entries());
  for (const name of Object.keys(received)) seen.add(name);
  const reply: Reply = { status, headers: received, text, bytes: new Uint8Array() };
  expectDocumented(operation(id), "get", reply);
  const data = [...text.matchAll(/^data: (.*)$/gm)].map(([, json = ""]) => JSON.parse(json));
  expect(data.length).toBeGreaterThan(2);
  for (const one of data) expect(watchEvent.safeParse(one).error?.issues ?? []).toEqual([]);
});

describe("during startup and shutdown", () => {
  const [starting, stopping] = [new Site("n1"), new Site("n1")];
  stopping.gate.stop();
  afterAll(() => Promise.all([starting.close(), stopping.close()]));

  test.each(nonStreaming)("$name responds as documented", async (one) => {
    const { url, body } = one.operation.example;
    const options = { url, ...(body !== undefined && { body }) };
    const early = await callOperation(starting, one, options);
    for (const name of Object.keys(early.headers)) seen.add(name);
    const isOwn = one.operation.tag === "the node" && !/sign-in|status|overview|readyz/.test(url);
    expect(early.status).toBe(isOwn ? 200 : 503);
    await callOperation(stopping, one, options);
  });
});

test("a follower responds to Quorate-Forward: never with the documented 307", async () => {
  const three = await Lab.start(["n1", "n2", "n3"]);
  const follower = await three.follower();
  const followerSite = new Site(follower.id);
  followerSite.gate.serve(follower.service);
  const isOwn = ({ operation: { id, errors: codes } }: (typeof nonStreaming)[number]) =>
    !codes.includes("NOT_LEADER") || id === "snapshot";
  for (const one of nonStreaming.filter((each) => !isOwn(each))) {
    const { url, body } = one.operation.example;
    const headers = { "quorate-forward": "never" };
    const ask = body !== undefined ? { url, headers, body } : { url, headers };
    const reply = await callOperation(followerSite, one, ask);
    expect(`${one.name} ${reply.status}`).toBe(`${one.name} 307`);
    for (const name of Object.keys(reply.headers)) seen.add(name);
  }
  await followerSite.close();
  await three.close();
});

test("a request without credentials gets the documented 401", async () => {
  const { authenticator } = (await lab.leader()).service;
  const root = { password: "secret", roles: ["root"] };
  await site.send("/v1/users/root", { method: "PUT", body: root });
  await site.send("/v1/auth", { method: "PUT", body: { enabled: true } });
  expect(authenticator.isEnabled).toBe(true);
  const read = { operation: operation("getKey"), method: "get", name: "GET" } as const;
  await run(read, { url: "/v1/kv/k", status: 401 });
});

test("every documented response header appears in some response", () => {
  const names = Object.keys(RESPONSE_HEADERS).map((name) => name.toLowerCase());
  expect(names.filter((name) => !seen.has(name))).toEqual([]);
});
