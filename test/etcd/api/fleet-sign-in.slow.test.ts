/** Many clients that sign in at once, over gRPC, the gateway and HTTP. */
import crypto from "node:crypto";
import { request } from "node:http";
import { syncBuiltinESMExports } from "node:module";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, onTestFinished, test, vi } from "vitest";
import { Auth } from "../../../src/etcd/proto/etcd_pb.ts";
import { nodeClock } from "../../../src/lib/clock.nodejs.ts";
import type { Millis } from "../../../src/lib/clock.ts";
import { Code } from "../../../src/net/grpc/status.ts";
import { within } from "../../service/lab.ts";
import { until } from "../../support/until.ts";
import { startEtcdSite } from "./etcd-site.ts";
import { RpcClient } from "./rpc-client.ts";

const ROOT = { name: "root", password: "right" };
const OK = "ok";
const WAIT_MS_MAX = 300_000;

/** `outcome` resolves to OK, or to a description of the failure. */
interface SignIn {
  readonly outcome: Promise<string>;
  cancel(): void;
}

function overHttp(url: string, options: object, body = ""): SignIn {
  const { promise: outcome, resolve } = Promise.withResolvers<string>();
  const sent = request(url, { ...options, agent: false }, (response) => {
    resolve(response.resume().statusCode === 200 ? OK : `status ${response.statusCode}`);
  });
  sent.on("error", (error) => resolve(error.message)).end(body);
  return { outcome, cancel: () => sent.destroy() };
}

const PROTOCOLS = {
  gRPC(url: string, localAddress: string): SignIn {
    const client = new RpcClient(url, localAddress);
    onTestFinished(() => client.close());
    const call = client.open(Auth.method.authenticate).send(ROOT);
    const { promise: outcome, resolve } = Promise.withResolvers<string>();
    call.stream.end().on("close", () => {
      resolve(call.status?.code === 0 ? OK : `${call.status?.message}`);
    });
    return { outcome, cancel: () => call.stream.destroy() };
  },
  "the gateway"(url: string, localAddress: string): SignIn {
    const options = { method: "POST", localAddress };
    return overHttp(`${url}/v3/auth/authenticate`, options, JSON.stringify(ROOT));
  },
  HTTP(url: string, localAddress: string): SignIn {
    return overHttp(`${url}/v1/users/root`, {
      localAddress,
      auth: `${ROOT.name}:${ROOT.password}`,
    });
  },
};
const ALL_PROTOCOLS = Object.entries(PROTOCOLS);

const addressOf = (host: number) => `127.0.${1 + Math.floor(host / 250)}.${1 + (host % 250)}`;

/** Starts a node on which no password is hashed until `release` is called. */
async function start(limits = {}) {
  const site = await startEtcdSite({}, { limits });
  onTestFinished(() => site.close());
  await site.service.users.enable(ROOT.password, within(60_000));
  const { promise: released, resolve: release } = Promise.withResolvers<void>();
  const { scrypt } = crypto;
  const held = vi.spyOn(crypto, "scrypt").mockImplementation((...all) => {
    void released.then(() => scrypt(...all));
  });
  syncBuiltinESMExports();
  onTestFinished(() => {
    held.mockRestore();
    syncBuiltinESMExports();
  });
  const verify = vi.spyOn(site.service.authenticator, "verify");
  const arrived = (count: number) =>
    until(`${count} sign-ins have arrived`, () => verify.mock.calls.length === count);
  return { ...site, release, arrived };
}

test.each(ALL_PROTOCOLS)("1,000 hosts sign in at once over %s", async (_, signIn) => {
  const { url, release, arrived } = await start();
  const hosts: SignIn[] = [];
  // Connecting in groups keeps the listen backlog from overflowing.
  while (hosts.length < 1_000) {
    hosts.push(signIn(url, addressOf(hosts.length)));
    if (hosts.length % 100 === 0) await arrived(hosts.length);
  }
  release();
  expect(new Set(await Promise.all(hosts.map(({ outcome }) => outcome)))).toEqual(new Set([OK]));
});

test.each(ALL_PROTOCOLS)("a cancelled sign-in over %s frees its request", async (_, signIn) => {
  const { url, site, release, arrived } = await start();
  const first = signIn(url, addressOf(0));
  await arrived(1);
  const cancelled = [1, 1, 2].map((host) => signIn(url, addressOf(host)));
  const patient = signIn(url, addressOf(1));
  await arrived(5);
  for (const each of cancelled) each.cancel();
  await until("the requests are freed", () => site.requests.open.taken === 2, 20_000);
  release();
  expect([await first.outcome, await patient.outcome]).toEqual([OK, OK]);
});

test("a sign-in that is cancelled during its check creates no session", async () => {
  const { url, site, node, release, arrived } = await start();
  const cancelled = PROTOCOLS.gRPC(url, addressOf(0));
  const login = vi.spyOn(node.service.users, "login");
  await arrived(1);
  cancelled.cancel();
  await until("the call is closed", () => login.mock.calls[0]?.[1].scope?.isClosed === true);
  release();
  await until("the request is freed", () => site.requests.open.taken === 0);
  expect([...node.store.users.tokens.values()]).toEqual([]);
});

test.each(ALL_PROTOCOLS)("a sign-in over %s outlasts the request timeout", async (_, signIn) => {
  const { url, release, arrived } = await start();
  const { outcome } = signIn(url, addressOf(0));
  await arrived(1);
  const later = vi.spyOn(nodeClock, "now");
  later.mockImplementation(() => (performance.now() + 30_000) as Millis);
  onTestFinished(() => later.mockRestore());
  release();
  expect(await outcome).toBe(OK);
});

test.each(ALL_PROTOCOLS)("a sign-in over %s outlasts the idle timeout", async (_, signIn) => {
  const socketTimeoutMs = 1_000;
  const { url, release, arrived } = await start({ socketTimeoutMs });
  const { outcome } = signIn(url, addressOf(0));
  await arrived(1);
  await sleep(1.5 * socketTimeoutMs);
  release();
  expect(await outcome).toBe(OK);
});

test("a sign-in that waits too long gets an error after which Go's watches try again", async () => {
  const { url, release, arrived } = await start();
  const first = PROTOCOLS.gRPC(url, addressOf(0));
  await arrived(1);
  const after = nodeClock.after.bind(nodeClock);
  const sooner = vi.spyOn(nodeClock, "after");
  sooner.mockImplementation((ms, run) => after(ms === WAIT_MS_MAX ? 0 : ms, run));
  onTestFinished(() => sooner.mockRestore());
  const client = new RpcClient(url, addressOf(1));
  onTestFinished(() => client.close());
  const status = await client.call(Auth.method.authenticate, ROOT);
  release();
  expect(await first.outcome).toBe(OK);
  // etcd's Go client drops the code of each error whose message it knows.
  const message = expect.not.stringContaining("etcdserver:");
  expect(status).toEqual({ code: Code.unavailable, message });
});
