/** `quorate import etcd`, from a node that has the same API as etcd. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { call } from "../integration/client.ts";
import { Cluster } from "../integration/cluster.ts";
import { until } from "../integration/until.ts";
import { quorate, Running } from "./run.ts";

let old: Cluster;
let own: Cluster;
let from: string;
let to: string;
beforeAll(async () => {
  [old, own] = await Promise.all([Cluster.start({ size: 1 }), Cluster.start({ size: 1 })]);
  from = old.members[0]?.url ?? "";
  to = own.members[0]?.url ?? "";
});
afterAll(async () => {
  await old[Symbol.asyncDispose]();
  await own[Symbol.asyncDispose]();
});

const put = (key: string, value: string, query = "") =>
  call(`${from}/v1/kv/${key}${query}`, { method: "PUT", body: { value } });
const read = async (key: string) => (await call(`${to}/v1/kv/${key}`)).body;

test("copies keys with their leases, in the order in which they were written", async () => {
  await call(`${from}/v3/lease/grant`, { method: "POST", body: { TTL: 60, ID: 77 } });
  await put("app/b", "1");
  await put("app/a", "2", "?lease=77");
  await put("other", "x");
  const args = ["import", "etcd", "--from", from, "--prefix", "app/", "-e", to];
  const { code, stdout, stderr } = await quorate(args);
  expect({ code, stderr }).toEqual({ code: 0, stderr: "" });
  expect(stdout).toContain('{"copied":2,');
  expect(stdout).toContain('{"compared":2,"differing":0}');
  expect(await read("app/a")).toMatchObject({ value: "2", lease: 77 });
  expect((await call(`${to}/v1/kv/other`)).status).toBe(404);
});

test("follows changes until it is told to end, and compares then", async () => {
  const args = ["import", "etcd", "--from", from, "--prefix", "live/", "-e", to, "--follow"];
  const running = new Running(args);
  await running.printed('"copied"');
  await put("live/a", "1");
  await put("live/b", "1");
  await call(`${from}/v1/kv/live/a`, { method: "DELETE" });
  await until("it is there", async () => (await read("live/b"))["value"] === "1");
  await until("it is gone", async () => (await call(`${to}/v1/kv/live/a`)).status === 404);
  running.signal("SIGINT");
  const { code, stdout } = await running.ended;
  expect(code).toBe(0);
  expect(stdout).toContain('{"compared":1,"differing":0}');
});

test("says in one line that nobody is there", async () => {
  const args = ["import", "etcd", "--from", "http://127.0.0.1:1", "-e", to];
  const { code, stderr } = await quorate(args);
  expect(code).toBe(3);
  expect(stderr).toMatch(/^quorate: http:\/\/127\.0\.0\.1:1: \/v3\/kv\/range .+\n$/);
});
