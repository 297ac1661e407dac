/** A request that exceeds the memory budget of a small node is parsed only if memory is free. */
import { gzipSync } from "node:zlib";
import { create, toBinary } from "@bufbuild/protobuf";
import { describe, expect, onTestFinished, test } from "vitest";
import { KV } from "../../../src/etcd/proto/etcd_pb.ts";
import { Code } from "../../../src/net/grpc/status.ts";
import { startEtcdSite } from "../../etcd/api/etcd-site.ts";
import { RpcClient } from "../../etcd/api/rpc-client.ts";
import { frameOf } from "../grpc/frames.ts";

const BUDGET_BYTES = 1_000_000;
const SMALL_BYTES = 50_000;
const LARGE_BYTES = 500_000;

async function postJson(url: string, body: object): Promise<number> {
  const headers = { "content-type": "application/json" };
  const response = await fetch(url, { method: "POST", headers, body: JSON.stringify(body) });
  await response.arrayBuffer();
  return response.status;
}

async function putByGrpc(url: string, value: Buffer, encoding: "identity" | "gzip") {
  const client = new RpcClient(url);
  onTestFinished(() => client.close());
  const { input } = KV.method.put;
  const bytes = toBinary(input, create(input, { key: Buffer.from("k"), value }));
  const call = client.open(KV.method.put, { "grpc-encoding": encoding });
  call.stream.end(encoding === "gzip" ? frameOf(gzipSync(bytes)).fill(1, 0, 1) : frameOf(bytes));
  return (await call.ended()).code;
}

describe.for([
  {
    api: "the HTTP API",
    put: (url: string, value: Buffer) => postJson(`${url}/keys/k/`, { value: String(value) }),
    accepted: 200,
    refused: 503,
  },
  {
    api: "etcd's JSON gateway",
    put: (url: string, value: Buffer) =>
      postJson(`${url}/v3/kv/put`, { key: btoa("k"), value: value.toString("base64") }),
    accepted: 200,
    refused: 429,
  },
  {
    api: "gRPC",
    put: (url: string, value: Buffer) => putByGrpc(url, value, "identity"),
    accepted: Code.ok,
    refused: Code.resourceExhausted,
  },
  {
    api: "gRPC with gzip",
    put: (url: string, value: Buffer) => putByGrpc(url, value, "gzip"),
    accepted: Code.ok,
    refused: Code.resourceExhausted,
  },
])("$api", ({ put, accepted, refused }) => {
  test("refuses only large requests, and only while too little memory is free", async () => {
    let freeBytes = LARGE_BYTES;
    const isMemoryFree = (bytes: number) => bytes <= freeBytes;
    const site = await startEtcdSite(
      {},
      { limits: { memoryBytesMax: BUDGET_BYTES, isMemoryFree } },
    );
    onTestFinished(() => site.close());
    const putBytes = (bytes: number) => put(site.url, Buffer.alloc(bytes, "v"));

    const { revision } = site.service;
    expect(await putBytes(LARGE_BYTES)).toBe(refused);
    expect(site.service.revision).toBe(revision);

    freeBytes = 0;
    expect(await putBytes(SMALL_BYTES)).toBe(accepted);

    freeBytes = 10 * LARGE_BYTES;
    expect(await putBytes(LARGE_BYTES)).toBe(accepted);
    await expect.poll(() => site.site.requests.memory.bytes).toBe(0);
  });
});
