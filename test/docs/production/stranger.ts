/** A caller that trusts the CA, but has no certificate, password or token. */
import { once } from "node:events";
import { connect, type IncomingHttpHeaders } from "node:http2";
import { setTimeout as sleep } from "node:timers/promises";
import { create, toBinary } from "@bufbuild/protobuf";
import { Agent, type Dispatcher, request } from "undici";
import { KV } from "../../../src/etcd/proto/etcd_pb.ts";
import { PEER_CALLS } from "../../../src/net/peer/wire/peer-calls.ts";
import { frameOf } from "../../net/grpc/frames.ts";
import type { Host } from "./site.ts";

/** The distinct results on each route to the keys: SERVED, NO_CONNECTION, or an error. */
export type Results = Readonly<Record<"http" | "plain" | "grpc" | "gateway" | "peer", string[]>>;

export const SERVED = "served";
export const NO_CONNECTION = "no connection";
const KEY = "app/stranger";
const PAUSE_MS = 100;
/** A node holds gRPC calls until it has started, which a failed step may prevent. */
const HELD_MS_MAX = 60_000;

type Request = readonly [method: Dispatcher.HttpMethod, path: string, body?: object];

const HTTP_REQUESTS: readonly Request[] = [
  ["GET", `/keys/${KEY}/`],
  ["POST", `/keys/${KEY}/`, { value: "v" }],
  ["GET", "/v1/kv?prefix=app/"],
  ["GET", "/v1/watch?prefix=app/"],
  ["GET", "/v1/admin/backup"],
];
const GATEWAY_REQUESTS: readonly Request[] = [["POST", "/v3/kv/range", { key: btoa(KEY) }]];
const PEER_REQUESTS = (["messages", "forward", "snapshot", "join"] as const).map(
  (name): Request => [name === "messages" ? "GET" : "POST", PEER_CALLS[name].path],
);

/** Tries to read and write keys on both ports of a node. */
export async function tryKeys({ address }: Host, ca: string): Promise<Results> {
  const dispatcher = new Agent({ connect: { ca } });
  const sendAll = async (origin: string, requests: readonly Request[]): Promise<string[]> => {
    return distinct(await Promise.all(requests.map((each) => send(dispatcher, origin, each))));
  };
  const origin = `https://${address}:4001`;
  const [http, plain, grpc, gateway, peer] = await Promise.all([
    sendAll(origin, HTTP_REQUESTS),
    sendAll(`http://${address}:4001`, HTTP_REQUESTS),
    Promise.all([callKv(origin, ca, "range"), callKv(origin, ca, "put")]).then(distinct),
    sendAll(origin, GATEWAY_REQUESTS),
    sendAll(`https://${address}:5001`, PEER_REQUESTS),
  ]);
  await dispatcher.destroy();
  return { http, plain, grpc, gateway, peer };
}

/** Keeps trying all nodes while `step` runs. Returns the distinct results. */
export async function tryKeysDuring(
  step: () => Promise<void>,
  hosts: readonly Host[],
  ca: string,
): Promise<string[]> {
  let isOver = false;
  const results: string[] = [];
  const attempts = hosts.map(async (host) => {
    do {
      results.push(...Object.values(await tryKeys(host, ca)).flat());
      await sleep(PAUSE_MS);
    } while (!isOver);
  });
  try {
    await step();
  } finally {
    isOver = true;
    await Promise.all(attempts);
  }
  return distinct(results);
}

async function send(
  dispatcher: Dispatcher,
  origin: string,
  [method, path, body]: Request,
): Promise<string> {
  const content = body && {
    body: JSON.stringify(body),
    headers: { "content-type": "application/json" },
  };
  try {
    const response = await request(origin + path, { dispatcher, method, ...content });
    if (response.statusCode < 300) return SERVED;
    const { code, message } = (await response.body.json()) as Readonly<Record<string, string>>;
    // Errors of the JSON gateway have a numeric code and a message.
    return message ?? code;
  } catch {
    return NO_CONNECTION;
  }
}

async function callKv(origin: string, ca: string, method: "range" | "put"): Promise<string> {
  const { name, input } = KV.method[method];
  const session = connect(origin, { ca }).on("error", () => {});
  const stream = session.request({
    ":method": "POST",
    ":path": `/${KV.typeName}/${name}`,
    "content-type": "application/grpc",
    te: "trailers",
  });
  stream.setTimeout(HELD_MS_MAX, () => session.destroy());
  let result = NO_CONNECTION;
  const note = ({ "grpc-status": status, "grpc-message": message }: IncomingHttpHeaders): void => {
    if (status === "0") result = SERVED;
    else if (status !== undefined) result = decodeURIComponent(String(message));
  };
  stream.on("response", note).on("trailers", note).resume();
  stream.end(frameOf(toBinary(input, create(input, { key: Buffer.from(KEY) }))));
  await once(stream, "close").catch(() => {});
  session.destroy();
  return result;
}

function distinct(results: readonly string[]): string[] {
  return [...new Set(results)];
}
