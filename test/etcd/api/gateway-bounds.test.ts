/** One request can cause only bounded work in the JSON gateway. */
import { once } from "node:events";
import type { IncomingMessage } from "node:http";
import { createInterface } from "node:readline";
import { expect, onTestFinished, test, vi } from "vitest";
import { type LabOptions, putOf, within } from "../../service/lab.ts";
import { type EtcdSite, startEtcdSite } from "./etcd-site.ts";
import { text } from "node:stream/consumers";

const MIB = 1024 * 1024;
const ALL = { key: btoa("\0"), range_end: btoa("\0") };

async function started(options: LabOptions = {}): Promise<EtcdSite> {
  const site = await startEtcdSite(options);
  onTestFinished(() => site.close());
  return site;
}

async function post(site: EtcdSite, path: string, messages: readonly object[]) {
  const body = messages.map((message) => JSON.stringify(message)).join("");
  const [response] = await once(site.request("POST", `/v3/${path}`).end(body), "response");
  return (response as IncomingMessage).on("error", () => {});
}

/** The first lines, as a stream may never end. */
async function linesOf(response: IncomingMessage, count: number): Promise<string[]> {
  const lines: string[] = [];
  for await (const line of createInterface(response).on("error", () => {})) {
    if (lines.push(line) === count) break;
  }
  return lines;
}

test("a large range has a Content-Length, and a large watch response is one line", async () => {
  const site = await started();
  const value = new Uint8Array(MIB);
  for (let at = 0; at < 20; at++) {
    await site.service.write({ ...putOf(`${at}`, ""), value }, within(60_000));
  }
  const range = await post(site, "kv/range", [ALL]);
  const body = await text(range);
  expect(Number(range.headers["content-length"])).toBe(body.length);
  expect(JSON.parse(body).kvs).toHaveLength(20);
  const watch = await post(site, "watch", [{ create_request: { ...ALL, prev_kv: true } }]);
  await post(site, "kv/deleterange", [ALL]);
  const [, deletes = ""] = await linesOf(watch, 2);
  const { events } = JSON.parse(deletes).result;
  expect(events.map(({ prev_kv }) => atob(prev_kv.value).length)).toEqual(Array(20).fill(MIB));
});

test("a body may have a BOM, and invalid UTF-8 is refused", async () => {
  const site = await started();
  const statusOf = async (body: Buffer) => {
    const [response] = await once(site.request("POST", "/v3/auth/role/add").end(body), "response");
    return (response as IncomingMessage).resume().statusCode;
  };
  expect(await statusOf(Buffer.from('\ufeff{"name":"größe"}\r\n'))).toBe(200);
  expect(await statusOf(Buffer.from('{"name":"grüße"}', "latin1"))).toBe(400);
});

test("a single-request method handles only the first object in the body", async () => {
  const site = await started();
  await site.service.write(putOf("e/1", "leader"), within(60_000));
  const watch = vi.spyOn(site.service, "watch");
  await post(site, "election/observe", [{ name: btoa("e") }, { name: btoa("e") }]);
  expect(watch).toHaveBeenCalledOnce();
});
