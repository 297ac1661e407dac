/** Operations that take a resource on a node and give it up, in each of the usual ways in turn. */
import { equal, match, ok } from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:net";
import { text } from "node:stream/consumers";
import type { SecureContext } from "node:tls";
import { type Agent, request } from "undici";
import { KV, Lease, Watch } from "../../../../src/etcd/proto/etcd_pb.ts";
import { RpcClient } from "../../../etcd/api/rpc-client.ts";
import { handshake, LAST_REQUEST } from "./handshake.ts";

export interface Target {
  readonly url: string;
  /** These connections last for the whole run, so that they can accumulate a leak. */
  readonly agent: Agent;
  readonly rpc: RpcClient;
  readonly tls: Readonly<Record<"anonymous" | "user" | "untrusting", SecureContext>>;
}

/** `name` is used only once in a run. */
type Operation = (target: Target, name: string) => Promise<unknown>;

/** Sends no idempotency key, because a node keeps those for ten minutes. */
async function send({ url, agent }: Target, method: string, path: string, json?: object) {
  const headers = {
    "quorate-timeout-ms": "60000",
    ...(json && { "content-type": "application/json" }),
  };
  const { body } = await request(url + path, {
    dispatcher: agent,
    method,
    headers,
    body: JSON.stringify(json),
  });
  const response = await body.json();
  ok([undefined, "LOCK_HELD"].includes(response.code), JSON.stringify(response));
  return response;
}

function socketTo(url: string) {
  const { hostname, port } = new URL(url);
  return connect(Number(port), hostname);
}

async function firstResponse({ stream }: ReturnType<RpcClient["open"]>): Promise<void> {
  await once(stream, "data", { signal: AbortSignal.timeout(60_000) });
}

async function overTls(url: string, secureContext: SecureContext): Promise<void> {
  match((await handshake(url, { secureContext })).response, /^HTTP\/1.1 200/);
}

const connections: Operation[] = [
  async ({ url }) => {
    const socket = socketTo(url);
    socket.write(LAST_REQUEST);
    match(await text(socket), /^HTTP\/1.1 200/);
  },
  ({ url }) => text(socketTo(url).end(LAST_REQUEST.slice(0, 20))),
  async ({ url }, name) => {
    const rpc = new RpcClient(url);
    const call = rpc.open(KV.method.range).send({ key: Buffer.from(name) });
    call.stream.end();
    await firstResponse(call).finally(() => rpc.close());
  },
];

const handshakes: Operation[] = [
  ({ url, tls }) => overTls(url, tls.anonymous),
  ({ url, tls }) => overTls(url, tls.user),
  async ({ url, tls }) => {
    match(await overTls(url, tls.untrusting).catch(({ code }) => code), /CERT|VERIFY/);
  },
];

const watches: Operation[] = [
  async ({ url }, name) => {
    const { statusCode, body } = await request(`${url}/v1/watch?prefix=${name}`);
    equal(statusCode, 200);
    for await (const _ of body) break;
  },
  async ({ rpc }, name) => {
    const requestUnion = { case: "createRequest", value: { key: Buffer.from(name) } };
    const call = rpc.open(Watch.method.watch).send({ requestUnion });
    await firstResponse(call);
    ok(call.received[0].created);
    call.stream.destroy();
  },
];

const leases: Operation[] = [
  async (target, name) => {
    const { id } = await send(target, "POST", "/v1/leases", { ttl: 600 });
    await send(target, "PUT", `/v1/kv/${name}`, { value: "v", lease: id });
    const call = target.rpc.open(Lease.method.leaseKeepAlive).send({ ID: BigInt(id) });
    await firstResponse(call);
    call.stream.end();
    equal((await send(target, "DELETE", `/v1/leases/${id}`)).deleted, 1);
  },
  (target) => send(target, "POST", "/v1/leases", { ttl: 1 }),
  (target, name) => send(target, "PUT", `/v1/kv/${name}`, { value: "v", ttl: 1 }),
];

const locks: Operation[] = [
  async (target, name) => {
    const lock = `/v1/locks/${name}`;
    const takeTurn = async (owner: string) => {
      const { token } = await send(target, "POST", lock, { owner, ttl: 600, wait: 50 });
      await send(target, "DELETE", `${lock}?token=${token}`);
    };
    await Promise.all([takeTurn("a"), takeTurn("b")]);
  },
  // The holder never releases the lock, and the waiter gives up.
  async (target, name) => {
    await send(target, "POST", `/v1/locks/${name}`, { owner: "a", ttl: 2 });
    await send(target, "POST", `/v1/locks/${name}`, { owner: "b", ttl: 2, wait: 0.01 });
  },
];

export const CHURN = { connections, handshakes, watches, leases, locks };
