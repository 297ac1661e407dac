/** Requests that are well-formed, but that no good client sends: the node goes on (B8). */
import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import type { Lab } from "../service/lab.ts";
import { type Question, Site } from "./site.ts";

let site: Site;
let lab: Lab;

beforeAll(async () => {
  ({ site, lab } = await Site.alone());
});
afterEach(() => expect(site.fatal.mock.calls.splice(0)).toEqual([]));
afterAll(async () => {
  await site.close();
  await lab.close();
});

async function json(path: string, question: Question = {}): Promise<Record<string, unknown>> {
  return JSON.parse((await site.ask(path, question)).text) as Record<string, unknown>;
}

test("no lock is held with the token 0, also under an idempotency key", async () => {
  const release = { method: "DELETE", headers: { "idempotency-key": "zero" } } as const;
  expect(await json("/v1/locks/free?token=0", release)).toEqual({ released: false });
});

test("a client may wait for a lock for a part of a millisecond", async () => {
  const body = { owner: "a", ttl: 30, wait: "0.5ms" };
  expect(await json("/v1/locks/brief", { method: "POST", body })).toMatchObject({ owner: "a" });
});

test("a large value in the queue of a lock is no long owner, and a renewal keeps it", async () => {
  const body = Buffer.alloc(10_000, 0xff);
  const headers = { "content-type": "application/octet-stream" };
  const put = await json("/v1/kv/locks/large/a", { method: "PUT", body, headers });
  const token = put["create_revision"];
  const renewed = await json("/v1/locks/large", { method: "PUT", body: { token, ttl: 30 } });
  expect(renewed).toMatchObject({ token });
  expect((await site.ask("/v1/locks")).text.length).toBeLessThan(body.length / 2);
  const { bytes } = await site.ask("/v1/kv/locks/large/a?raw");
  expect(body.equals(bytes)).toBe(true);
});
