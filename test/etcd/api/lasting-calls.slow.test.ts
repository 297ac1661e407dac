/** Which long-lived calls outlast which changes of users, over gRPC, the gateway and HTTP. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, onTestFinished, test, vi } from "vitest";
import { Election } from "../../../src/etcd/proto/election_pb.ts";
import { Watch, WatchCreateRequest_FilterType } from "../../../src/etcd/proto/etcd_pb.ts";
import { Lock } from "../../../src/etcd/proto/lock_pb.ts";
import { Code } from "../../../src/net/grpc/status.ts";
import { openSignedTokens } from "../../../src/server/signed-tokens.ts";
import { putOf, within } from "../../service/lab.ts";
import { until } from "../../support/until.ts";
import { startEtcdSite } from "./etcd-site.ts";
import { RpcClient } from "./rpc-client.ts";

const PASSWORD = "first";
const ALL_KEYS = { right: "readwrite", key: "\0", end: null };
const LEASE = 7;
const AFTER = "after";

const CONTINUES = "continues";
/** The call ends with an error after which its client signs in again and resumes. */
const SIGN_IN = "asks for a sign-in";
const DENIED = "is denied";
/** Programs read the first event of each response, unless they have asked for progress. */
const EMPTY = "gets a response without events";

function outcomeOf(error: string) {
  if (/user name is empty|auth store is old|invalid auth token/.test(error)) return SIGN_IN;
  if (
    /sign in again|authentication is required|token is invalid|AUTH_REQUIRED|AUTH_OUTDATED/.test(
      error,
    )
  )
    return SIGN_IN;
  return /permission/i.test(error) ? DENIED : error;
}

/** Returns a function that reads all text that an HTTP request has received so far. */
function send({ site, token }, method, path, body?) {
  let text = "";
  const headers = token === null ? {} : { authorization: token };
  const request = site.request(method, path, { ...headers, "content-type": "application/json" });
  request.on("response", (response) => response.on("data", (chunk) => (text += chunk)));
  request.end(body && JSON.stringify(body));
  return () => text;
}

function open({ client, token }, method, request) {
  return client.open(method, token === null ? {} : { authorization: token }).send(request);
}

function etcdWaiter(method) {
  return (app, name) => {
    const call = open(app, method, { name: Buffer.from(name), lease: BigInt(LEASE) });
    call.stream.end();
    return () =>
      call.status && (call.status.code === 0 ? CONTINUES : outcomeOf(call.status.message));
  };
}

const isEmpty = ({ events = [], created, canceled }) =>
  events.length === 0 && !created && !canceled;
const isAfter = (entry) => entry !== undefined && Buffer.from(entry.value).toString() === AFTER;

/**
 * Each call waits for a change of the key `NAME/first`: a waiter for its deletion, and any other
 * call for the value `AFTER`. It returns a function that reads its outcome, or null before that.
 */
const CALLS = {
  watch(app, name) {
    const createRequest = { key: Buffer.from(`${name}/first`) };
    const call = open(app, Watch.method.watch, {
      requestUnion: { case: "createRequest", value: createRequest },
    });
    return () => {
      if (call.received.some(isEmpty)) return EMPTY;
      if (call.received.some(({ events }) => isAfter(events[0]?.kv))) return CONTINUES;
      const canceled = call.received.find((response) => response.canceled);
      // etcd's clients do not resume a watch that was canceled, whatever the reason.
      if (canceled !== undefined) return DENIED;
      return call.status && (call.status.code === Code.unavailable ? SIGN_IN : call.status.message);
    };
  },
  gatewayWatch(app, name) {
    const text = send(app, "POST", "/v3/watch", { create_request: { key: btoa(`${name}/first`) } });
    return () => {
      const lines = text().split("\n").slice(0, -1);
      const responses = lines.flatMap((line) => JSON.parse(line).result ?? []);
      if (responses.some(isEmpty)) return EMPTY;
      if (text().includes(btoa(AFTER))) return CONTINUES;
      if (text().includes('"canceled"')) return DENIED;
      return text().includes(`"code":${Code.unavailable}`) ? SIGN_IN : null;
    };
  },
  observer(app, name) {
    const call = open(app, Election.method.observe, { name: Buffer.from(name) });
    call.stream.end();
    return () => {
      if (call.received.some(({ kv }) => isAfter(kv))) return CONTINUES;
      return call.status && outcomeOf(call.status.message);
    };
  },
  lockWaiter: etcdWaiter(Lock.method.lock),
  campaignWaiter: etcdWaiter(Election.method.campaign),
  httpWatch(app, name) {
    const text = send(app, "GET", `/v1/watch?key=${name}/first`);
    return () => {
      if (text().includes(AFTER)) return CONTINUES;
      return text().includes("event: error") ? outcomeOf(text()) : null;
    };
  },
  longPoll(app, name, query = "") {
    const text = send(app, "GET", `/v1/kv/${name}/first?wait=60s&since=${app.revision}${query}`);
    return () => (text().includes(`"${AFTER}"`) ? CONTINUES : text() && outcomeOf(text()));
  },
  httpWaiter(app) {
    const text = send(app, "POST", "/v1/locks/job", { owner: "app", ttl: 60, wait: 60 });
    return () => {
      if (text() === "") return null;
      const { token, error } = JSON.parse(text());
      return token === undefined ? outcomeOf(error) : CONTINUES;
    };
  },
};
const NAMES = Object.keys(CALLS);
const ETCD_WAITERS = ["lockWaiter", "campaignWaiter"];

const ROOT = { user: "root", authRevision: Number.MAX_SAFE_INTEGER };
const root = () => ({ ...within(60_000), author: ROOT });
const change = (wanted) => (site) => site.service.users.change(wanted, root());
const setPassword = (password) => (site) =>
  site.service.users.setPassword({ user: "app", password }, root());
const enable = change({ type: "enable", passwordHash: null });
const disable = change({ type: "disable" });
const grant = change({ type: "grantPermission", role: "app", permission: ALL_KEYS });
const revoke = change({ type: "revokePermission", role: "app", range: ALL_KEYS });
const deleteUser = change({ type: "deleteUser", user: "app" });
const addUser = ({ service }) =>
  service.users.put("app", { password: PASSWORD, roles: ["app"] }, root());
const expireTokens = ({ node }) => vi.spyOn(node.store.users.tokens, "find").mockReturnValue(null);

/** The name, the client's credentials, the steps, and the outcome of every call. */
const EVENTS = [
  ["a session expires", "session", [expireTokens], CONTINUES],
  ["the same password is set", "session", [setPassword(PASSWORD)], CONTINUES],
  ["the same password is set", "JWT", [setPassword(PASSWORD)], CONTINUES],
  ["the user is put again", "password", [addUser, addUser], CONTINUES],
  ["authentication is disabled and enabled", "session", [disable, enable], CONTINUES],
  ["authentication is enabled", "no credentials", [enable], SIGN_IN],
  ["another password is set", "session", [setPassword("second")], SIGN_IN],
  ["another password is set", "JWT", [setPassword("second")], SIGN_IN],
  ["the same password is set", "API token", [setPassword(PASSWORD)], SIGN_IN],
  ["the permission is revoked and granted again", "session", [revoke, grant], DENIED],
  ["the user is deleted and added again", "session", [deleteUser, addUser], DENIED],
];

async function jwt() {
  const folder = mkdtempSync(join(tmpdir(), "quorate-jwt-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  writeFileSync(join(folder, "key"), "k".repeat(64));
  return openSignedTokens(`jwt,sign-method=HS256,priv-key=${join(folder, "key")},ttl=10m`);
}

async function tokenFor({ service }, credentials) {
  if (credentials === "no credentials") return null;
  if (credentials === "API token") {
    const wanted = { user: "app", purpose: "test", ttlMs: 600_000 };
    return (await service.users.createToken(wanted, root())).token;
  }
  if (credentials === "password") return `Basic ${btoa(`app:${PASSWORD}`)}`;
  return service.users.login({ user: "app", password: PASSWORD }, root());
}

async function start(credentials) {
  const site = await startEtcdSite({ signedTokens: credentials === "JWT" ? await jwt() : null });
  const client = new RpcClient(site.url);
  onTestFinished(() => site.close());
  onTestFinished(() => client.close());
  const { service } = site;
  await change({ type: "putRole", role: "app", isOperator: false, permissions: [ALL_KEYS] })(site);
  await change({ type: "putUser", user: "root", passwordHash: null, newRoles: ["root"] })(site);
  await addUser(site);
  await service.write({ type: "grant", id: LEASE, ttlMs: 600_000 }, root());
  for (const name of NAMES) await service.write(putOf(`${name}/first`, "before"), root());
  await service.locks.acquire({ name: "job", owner: "first", ttlMs: 600_000, waitMs: 0 }, root());
  if (credentials !== "no credentials") await enable(site);
  return { site, client, token: await tokenFor(site, credentials), revision: service.revision };
}

test.each(EVENTS)("%s: a call with %s", async (_, credentials, steps, expected) => {
  const app = await start(credentials);
  const { site } = app;
  const { service } = site;
  const running = NAMES.map((name) => CALLS[name](app, name));
  await until("all calls wait", () => {
    return service.watches.count === NAMES.length - 1 && service.locks.queues.has("locks/job/app");
  });
  for (const step of steps) await step(site);
  for (const name of NAMES) {
    const key = name === "httpWaiter" ? "locks/job/first" : `${name}/first`;
    const remove = { type: "delete", key, conditions: [], returnPrevious: false };
    await service.write(name.endsWith("Waiter") ? remove : putOf(key, AFTER), root());
  }
  await until("all calls have an outcome", () => running.every((outcome) => outcome()));
  expect(Object.fromEntries(NAMES.map((name, at) => [name, running[at]()]))).toEqual(
    Object.fromEntries(NAMES.map((name) => [name, expected])),
  );
  // A waiter that signs in again must find its place in the queue.
  if (expected === DENIED) return;
  for (const name of ETCD_WAITERS) expect(service.locks.queues.has(`${name}/${LEASE}`)).toBe(true);
});

const createWatch = (key, startRevision = 0) => ({
  requestUnion: {
    case: "createRequest",
    value: { key: Buffer.from(key), startRevision: BigInt(startRevision) },
  },
});

test("a watch that must sign in again gets progress only if it needs it to resume", async () => {
  const app = await start("no credentials");
  const { service } = app.site;
  const put = async (key) => (await service.write(putOf(key, "1"), root())).revision;
  const call = open(app, Watch.method.watch, createWatch("idle"));
  const watch = async (key, startRevision?) => {
    const at = call.received.length;
    return (await call.send(createWatch(key, startRevision)).response(at)).watchId;
  };
  const needy = [(await call.response(0)).watchId, await watch("old event")];
  await watch("recent event");
  await put("old event");
  await put("recent event");
  await call.response(4);
  // etcd's Go client resumes this watch at the revision of its creation, not at the next one.
  needy.push(await watch("created before the compacted revision"));
  const compacted = await put("other");
  await watch("created at the compacted revision");
  needy.push(await watch("starts before the compacted revision", compacted - 1));
  await watch("starts at the compacted revision", compacted);
  await service.write({ type: "compact", revision: compacted }, root());
  const revision = BigInt(await put("other"));
  await enable(app.site);
  expect(await call.ended()).toMatchObject({ code: Code.unavailable });
  expect(call.received.filter(isEmpty)).toMatchObject(
    needy.map((watchId) => ({ watchId, header: { revision } })),
  );
});

test.for(["put", "delete"])("a resumed watch gets no %s from before its start", async (type) => {
  const app = await start("no credentials");
  const { service } = app.site;
  await service.write(putOf("key", "1"), root());
  const remove = { type: "delete", key: "key", conditions: [], returnPrevious: false };
  if (type === "delete") await service.write(remove, root());
  const call = open(app, Watch.method.watch, createWatch("key"));
  const { header } = await call.response(0);
  await enable(app.site);
  await call.ended();
  // etcd's Go client resumes after its last progress, or else at the revision of the creation.
  const progress = call.received.findLast(isEmpty);
  const resumesAt = progress === undefined ? header.revision : progress.header.revision + 1n;
  expect(resumesAt).toBe(header.revision + 1n);
});

test("a watch gets no progress for an earlier change that it would not receive", async () => {
  const app = await start("no credentials");
  await app.site.service.write(putOf("key", "1"), root());
  const withoutPuts = createWatch("key");
  withoutPuts.requestUnion.value.filters = [WatchCreateRequest_FilterType.NOPUT];
  const call = open(app, Watch.method.watch, createWatch("other")).send(withoutPuts);
  await call.response(1);
  await enable(app.site);
  await call.ended();
  expect(call.received.filter(isEmpty)).toEqual([]);
});

test("a watch that can resume from requested progress gets no further progress", async () => {
  const app = await start("no credentials");
  const { service } = app.site;
  const call = open(app, Watch.method.watch, createWatch("idle"));
  await call.response(0);
  const { revision } = await service.write(putOf("other", "1"), root());
  await call.send({ requestUnion: { case: "progressRequest", value: {} } }).response(1);
  await service.write({ type: "compact", revision }, root());
  await enable(app.site);
  expect(await call.ended()).toMatchObject({ code: Code.unavailable });
  expect(call.received.filter(isEmpty)).toMatchObject([{ watchId: -1n }]);
});

test("calls whose credentials were ignored continue when authentication is enabled", async () => {
  const app = await start("no credentials");
  const { service } = app.site;
  app.token = await tokenFor(app.site, "API token");
  const outcomes = [CALLS.lockWaiter(app, "lockWaiter"), CALLS.observer(app, "observer")];
  outcomes.push(CALLS.longPoll(app, "longPoll", "&timeout=1s"), CALLS.httpWaiter(app));
  await until("all calls wait", () => {
    return (
      service.watches.count === outcomes.length - 1 && service.locks.queues.has("locks/job/app")
    );
  });
  // The long poll's timeout applies to its reads, and not to the wait between them.
  await sleep(1_100);
  const read = vi.spyOn(service.reads, "get");
  const enabledAt = performance.now();
  await enable(app.site);
  for (const key of ["lockWaiter/first", "locks/job/first"])
    await service.write({ type: "delete", key, conditions: [], returnPrevious: false }, root());
  for (const name of ["observer", "longPoll"])
    await service.write(putOf(`${name}/first`, AFTER), root());
  await until("all calls have an outcome", () => outcomes.every((outcome) => outcome()));
  expect(outcomes.map((outcome) => outcome())).toEqual(outcomes.map(() => CONTINUES));
  for (const [, , { deadline }] of read.mock.calls) expect(deadline).toBeGreaterThan(enabledAt);
});
