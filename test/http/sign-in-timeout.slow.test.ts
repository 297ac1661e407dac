/** Only a timeout that the client has sent covers the wait for a password check. */
import { once } from "node:events";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, onTestFinished, test, vi } from "vitest";
import { Auth, KV } from "../../src/etcd/proto/etcd_pb.ts";
import { Code } from "../../src/net/grpc/status.ts";
import { PasswordQueue } from "../../src/service/auth/password-queue.ts";
import { startEtcdSite } from "../etcd/api/etcd-site.ts";
import { RpcClient } from "../etcd/api/rpc-client.ts";
import { within } from "../service/lab.ts";
import { until } from "../support/until.ts";

const LOGIN = { authorization: `Basic ${btoa("root:secret")}` };
const JSON_BODY = { "content-type": "application/json" };

/** Every password check waits until `release` is called. */
async function start() {
  const site = await startEtcdSite();
  onTestFinished(() => site.close());
  const { service } = site;
  await service.users.enable("secret", within(60_000));
  const { promise: released, resolve: release } = Promise.withResolvers<void>();
  const run = Reflect.get(PasswordQueue.prototype, "run");
  const checks = vi.spyOn(PasswordQueue.prototype, "run").mockImplementation(function (request) {
    return run.call(this, { ...request, check: () => released.then(request.check) });
  });
  onTestFinished(() => {
    checks.mockRestore();
    release();
  });
  const send = async (method, path, headers = {}, body = '{"value":"1"}') => {
    const request = site.request(method, path, { ...LOGIN, ...JSON_BODY, ...headers });
    const [response] = await once(request.end(method === "GET" ? "" : body), "response");
    return { status: response.statusCode, body: JSON.parse(await text(response)) };
  };
  /** Lets the checks finish, and tells whether the write was applied after all. */
  const isWrittenLater = async () => {
    release();
    return (await send("GET", "/v1/kv/key")).status !== 404;
  };
  const checkBegins = () => until("the check waits", () => checks.mock.calls.length > 0);
  return { site, service, send, release, isWrittenLater, checkBegins };
}

test.for([
  ["PUT", "?timeout=200ms", {}],
  ["PUT", "", { "quorate-timeout-ms": "200" }],
  ["GET", "?timeout=200ms", {}],
] as const)(
  "%s with the timeout %s %j fails, and is never applied",
  async ([method, query, headers]) => {
    const { send, isWrittenLater } = await start();
    expect(await send(method, `/v1/kv/key${query}`, headers)).toMatchObject({
      status: 504,
      body: { code: "READ_TIMEOUT", outcome: "not_applied", retryable: true },
    });
    expect(await isWrittenLater()).toBe(false);
  },
);

test("the node's default timeout begins after the check", async () => {
  const { service, send, release, checkBegins } = await start();
  const write = vi.spyOn(service, "write");
  const response = send("PUT", "/v1/kv/key");
  await checkBegins();
  const releasedAt = performance.now();
  release();
  expect((await response).status).toBeLessThan(300);
  const [, { deadline }] = write.mock.lastCall;
  expect(deadline).toBeGreaterThanOrEqual(releasedAt + service.timeouts.requestMs);
});

test("a write gets only the part of its timeout that the check has left", async () => {
  const { service, send, release, checkBegins } = await start();
  const write = vi.spyOn(service, "write");
  const response = send("PUT", "/v1/kv/key?timeout=60s");
  await checkBegins();
  const waitingAt = performance.now();
  await sleep(10);
  release();
  expect((await response).status).toBeLessThan(300);
  const [, { deadline }] = write.mock.lastCall;
  expect(deadline).toBeLessThanOrEqual(waitingAt + 60_000);
});

test("a gateway call ends at its timeout, and is never applied", async () => {
  const { send, isWrittenLater } = await start();
  const body = JSON.stringify({ key: btoa("key") });
  expect((await send("POST", "/v3/kv/put", { "grpc-timeout": "200m" }, body)).status).toBe(504);
  expect(await isWrittenLater()).toBe(false);
});

test.for([
  ["Put", KV.method.put, { key: Buffer.from("key") }, LOGIN],
  ["Authenticate", Auth.method.authenticate, { name: "root", password: "secret" }, {}],
])(
  "%s ends at its timeout, even if its client does not cancel it",
  async ([, method, message, login]) => {
    const { site, isWrittenLater } = await start();
    const client = new RpcClient(site.url);
    onTestFinished(() => client.close());
    const call = client.open(method, { ...login, "grpc-timeout": "200m" }).send(message);
    call.stream.end();
    expect(await call.ended()).toMatchObject({ code: Code.deadlineExceeded });
    expect(await isWrittenLater()).toBe(false);
  },
);
