/** The JSON gateway has the metadata, deadlines, streams and limits of gRPC. */
import { once } from "node:events";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import * as fc from "fast-check";
import { expect, onTestFinished, test } from "vitest";
import { ObjectSplitter } from "../../../src/lib/json-scanner.ts";
import { eventually } from "../../support/until.ts";
import { keyFor, putOf, within } from "../../service/lab.ts";
import { type EtcdSite, startEtcdSite } from "./etcd-site.ts";

const key = btoa("k");

async function started(options = {}): Promise<EtcdSite> {
  const site = await startEtcdSite({}, options);
  onTestFinished(() => site.close());
  return site;
}

async function post(site: EtcdSite, path: string, body: object, headers = {}) {
  const init = { method: "POST", body: JSON.stringify(body), headers };
  const response = await fetch(`${site.url}/v3/${path}`, init);
  return { status: response.status, ...(await response.json()) };
}

async function linesOf(request) {
  const [response] = await once(request, "response");
  const lines = createInterface(response.on("error", () => {})).on("error", () => {});
  const iterator = lines[Symbol.asyncIterator]();
  return async () => JSON.parse((await iterator.next()).value ?? "null");
}

test("JSON objects are split correctly at any chunk boundary", async () => {
  const text = fc.string({ unit: fc.constantFrom('"', "\\", "{", "}", "ä", " ") });
  const object = fc.dictionary(text, fc.oneof(text, fc.array(fc.dictionary(text, text))));
  const property = fc.property(fc.array(object), fc.integer({ min: 1, max: 9 }), (all, size) => {
    const texts = all.map((each) => JSON.stringify(each));
    const bytes = Buffer.from(`\ufeff${texts.join("\r\n")}`);
    const splitter = new ObjectSplitter();
    const found: Uint8Array[] = [];
    for (let at = 0; at < bytes.length; at += size) {
      found.push(...splitter.push(bytes.subarray(at, at + size)));
    }
    splitter.end();
    expect(found.map((each) => Buffer.from(each).toString())).toEqual(texts);
  });
  await fc.assert(property, { seed: 1, numRuns: 25 });
});

test("a stream accepts requests after its first response, and fails on invalid input", async () => {
  const site = await started();
  const request = site.request("POST", "/v3/watch");
  request.write(`{"create_request":{"key":"${key}","watch_id":7}}{"cancel_req`);
  const next = await linesOf(request);
  expect((await next()).result).toMatchObject({ watch_id: "7", created: true });
  request.write('uest":{"watch_id":7}}\n');
  expect((await next()).result).toMatchObject({ watch_id: "7", canceled: true });
  request.write("nonsense");
  expect((await next()).error).toEqual({ code: 3, message: "the body is not a JSON object" });
  await eventually(() =>
    expect(site.methods.get("/etcdserverpb.Watch/Watch")?.stats.ended).toEqual(new Map([[3, 1]])),
  );
});

test("each message of a watch has its own HTTP chunk", async () => {
  const site = await started();
  const request = site.request("POST", "/v3/watch");
  request.write(`{"create_request":{"key":"${key}"}}`.repeat(3));
  // The client's parser merges chunks, so the test reads them from the socket.
  const [socket] = await once(request, "socket");
  let wire = "";
  socket.on("data", (bytes) => (wire += bytes));
  const [response] = await once(request, "response");
  response.on("error", () => {}).resume();
  await eventually(() => expect(wire.match(/"created"/g)).toHaveLength(3));
  await post(site, "kv/put", { key });
  await eventually(() => expect(wire.match(/"events"/g)).toHaveLength(3));
  request.destroy();
  const sizesAndChunks = wire.split("\r\n\r\n")[1].split("\r\n");
  const chunks = sizesAndChunks.filter((_, at) => at % 2 === 1);
  expect(chunks.map((chunk) => JSON.parse(chunk))).toHaveLength(6);
});

test("a repeated grant keeps the earlier right if another range has the same start", async () => {
  const site = await started();
  await post(site, "auth/role/add", { name: "r" });
  const prefix = { key, range_end: btoa("l") };
  const perms = [{ key }, { permType: "WRITE", ...prefix }, prefix];
  for (const perm of perms) await post(site, "auth/role/grant", { name: "r", perm });
  expect((await post(site, "auth/role/get", { role: "r" })).perm).toEqual(perms);
});

test("a body may have any number of requests", async () => {
  const site = await started();
  const ids = Array.from({ length: 1_500 }, (_, at) => String(at + 1));
  const body = ids.map((ID) => JSON.stringify({ ID })).join("\n");
  const response = await fetch(`${site.url}/v3/lease/keepalive`, { method: "POST", body });
  const lines = (await response.text()).trim().split("\n");
  expect(lines.map((line) => JSON.parse(line).result.ID)).toEqual(ids);
});

test("locks and watches outlive the socket timeout, and metrics exclude lock waits", async () => {
  const site = await started({ limits: { socketTimeoutMs: 500 } });
  const held = await post(site, "lock/lock", { name: key });
  const watch = site.request("POST", "/v3/watch").end(`{"create_request":{"key":"${key}"}}`);
  const next = await linesOf(watch);
  await next();
  const begunAt = performance.now();
  const waiting = post(site, "lock/lock", { name: key });
  await eventually(() => expect(site.service.watches.count).toBe(2));
  const stats = site.methods.get("/v3lockpb.Lock/Lock")?.stats;
  const firstMs = stats?.durations?.sumMs ?? 0;
  await sleep(600);
  // Bypass the gateway, where a slow fsync could exceed the socket timeout.
  const unlock = { key: keyFor(atob(held.key)), conditions: [], returnPrevious: false };
  await site.service.write({ type: "delete", ...unlock }, within());
  expect(await waiting).toMatchObject({ status: 200 });
  await site.service.write(putOf("k", ""), within());
  expect((await next()).result.events).toHaveLength(1);
  expect(stats?.durations?.count).toBe(2);
  expect((stats?.durations?.sumMs ?? 0) - firstMs).toBeLessThan(performance.now() - begunAt - 590);
});

test("a lock request times out at its deadline and leaves the queue", async () => {
  const site = await started();
  await post(site, "lock/lock", { name: key });
  const late = await post(site, "lock/lock", { name: key }, { "grpc-timeout": "100m" });
  expect(late).toEqual({ status: 504, code: 4, message: "context deadline exceeded" });
  await eventually(() => expect(site.service.storeStatus().keys).toBe(1));
  const invalid = await post(site, "kv/range", { key }, { "grpc-timeout": "soon" });
  expect(invalid).toEqual({ status: 400, code: 3, message: "invalid grpc-timeout: soon" });
});

test("an unquoted 64-bit id keeps its precision", async () => {
  const site = await started();
  for (const id of ["4238595856613020502", "-9007199254740993"]) {
    const init = { method: "POST", body: `{"ID":${id}}` };
    expect(await (await fetch(`${site.url}/v3/lease/grant`, init)).json()).toMatchObject({
      ID: id,
    });
  }
});

test("a token can be sent as gRPC metadata", async () => {
  const site = await started();
  await site.service.users.enable("secret", within(60_000));
  const { token } = await post(site, "auth/authenticate", { name: "root", password: "secret" });
  expect(await post(site, "kv/range", { key })).toMatchObject({ status: 400 });
  for (const name of ["grpc-metadata-token", "grpc-metadata-authorization"]) {
    expect(await post(site, "kv/range", { key }, { [name]: token })).toMatchObject({ status: 200 });
  }
});

test("requests have the same depth and size limits as gRPC", async () => {
  const site = await started({ isEtcd: true });
  let deep: object = { success: [{ request_put: { key } }] };
  for (let level = 1; level < 8; level++) deep = { success: [{ request_txn: deep }] };
  expect(await post(site, "kv/txn", deep)).toMatchObject({ status: 200 });
  const value = Buffer.alloc(2 * 1024 * 1024).toString("base64");
  expect(await post(site, "kv/put", { key, value })).toEqual({
    status: 429,
    code: 8,
    message: "grpc: received message larger than max (2097160 vs. 2097152)",
  });
});
