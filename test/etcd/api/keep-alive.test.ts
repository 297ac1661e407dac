/** Each kind of route on the client port announces the idle timeout of its connection. */
import { once } from "node:events";
import { afterAll, beforeAll, expect, test } from "vitest";
import { KEEP_ALIVE_HINT } from "../../../src/net/listener/http-message.ts";
import { type EtcdSite, startEtcdSite } from "./etcd-site.ts";

let site: EtcdSite;
beforeAll(async () => {
  site = await startEtcdSite();
});
afterAll(() => site.close());

async function hintOf(method: string, path: string, body: string, connection: string) {
  const [response] = await once(site.request(method, path, { connection }).end(body), "response");
  response.destroy();
  return response.headers["keep-alive"];
}

test.each([
  ["GET", "/v1/status", ""],
  ["GET", "/keys/missing/", ""],
  ["GET", "/unknown", ""],
  ["GET", "/ui/", ""],
  ["GET", "/livez", ""],
  ["GET", "/readyz/data_corruption", ""],
  ["GET", "/health", ""],
  ["GET", "/metrics", ""],
  ["GET", "/version", ""],
  ["POST", "/v3/kv/range", '{"key":"aw=="}'],
  ["POST", "/v3/kv/range", "{}"],
  ["POST", "/v3/watch", '{"create_request":{"key":"aw=="}}'],
])("%s %s %s announces the timeout, unless the connection closes", async (method, path, body) => {
  expect(await hintOf(method, path, body, "keep-alive")).toBe(KEEP_ALIVE_HINT);
  expect(await hintOf(method, path, body, "close")).toBe(undefined);
});
