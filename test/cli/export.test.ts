/** `quorate export` has every key of its prefix that still lives, and needs no other key. */
import { Writable } from "node:stream";
import { afterAll, beforeAll, expect, test } from "vitest";
import { QuorateClient } from "../../src/client/index.ts";
import { CliFixture } from "./fixture.ts";
import { parseJsonLines } from "./run.ts";

const HOUR_MS = 3_600_000;
const SHOP = { env: { QUORATE_USER: "shop:pw", QUORATE_TIMEOUT: "30s" } };
const ABOUT_AN_HOUR = expect.closeTo(HOUR_MS, -6);

let cli: CliFixture;
let root: QuorateClient;

beforeAll(async () => {
  cli = await CliFixture.start();
  const endpoints = [cli.endpoints];
  const open = new QuorateClient({ endpoints, timeoutMs: 30_000 });
  await open.users.putRole({ name: "shop", permissions: [{ right: "read", prefix: "shop/" }] });
  await open.users.put("shop", { password: "pw", roles: ["shop"] });
  await open.users.enable("pw");
  await open.close();
  root = new QuorateClient({ endpoints, timeoutMs: 30_000, user: "root", password: "pw" });
});
afterAll(async () => {
  await root.close();
  await cli.end();
});

test("other users' leases, and leases that are shared with them, do not matter", async () => {
  const { id: lease } = await root.leases.grant(HOUR_MS);
  await root.put("billing/session", "v", { ttlMs: HOUR_MS });
  await root.put("billing/shared", "v", { lease });
  await root.put("shop/a/plain", "v");
  await root.put("shop/a/session", "v", { ttlMs: HOUR_MS });
  await root.put("shop/a/shared", "v", { lease });
  expect(parseJsonLines(await cli.call(["export", "shop/a/"], SHOP))).toEqual([
    { key: "shop/a/plain", value: "v" },
    { key: "shop/a/session", value: "v", ttl_ms: ABOUT_AN_HOUR },
    { key: "shop/a/shared", value: "v", ttl_ms: ABOUT_AN_HOUR },
  ]);
});

test("a key that is rewritten meanwhile stays, and one whose lease ends does not", async () => {
  const lease = await root.leases.grant(HOUR_MS);
  // These values fill the first page.
  for (const at of [1, 2, 3, 4, 5, 6, 7, 8, 9]) await root.put(`shop/b/${at}`, "x".repeat(1e6));
  await root.put("shop/b/revoked", "v", { lease: lease.id });
  await root.put("shop/b/session", "old", { ttlMs: HOUR_MS });
  let interference: Promise<unknown> | undefined;
  let stdout = "";
  const pipe = new Writable({
    write(chunk, _encoding, done) {
      stdout += String(chunk);
      interference ??= Promise.all([
        root.put("shop/b/session", "new", { ttlMs: HOUR_MS }),
        lease.revoke(),
      ]);
      void interference.finally(done);
    },
  });
  const options = { env: { ...SHOP.env, QUORATE_USER: "root:pw" }, pipe };
  const result = await cli.call(["export", "shop/b/"], options);
  expect(parseJsonLines({ ...result, stdout }).slice(9)).toEqual([
    { key: "shop/b/session", value: "old", ttl_ms: ABOUT_AN_HOUR },
  ]);
});

test("each of many long keys gets its own TTL", async () => {
  const keys = Array.from({ length: 1_200 }, (_, at) => `shop/c/${1_000 + at}${"?".repeat(4_000)}`);
  for (let at = 0; at < keys.length; at += 100) {
    const puts = keys.slice(at, at + 100).map((key, index) => {
      return { put: { key, value: "v", ttlMs: index % 2 === 0 ? HOUR_MS : undefined } };
    });
    await root.txn({ success: puts });
  }
  const lines = parseJsonLines(await cli.call(["export", "shop/c/"], SHOP));
  expect(lines.map((line) => "ttl_ms" in line)).toEqual(keys.map((_, at) => at % 2 === 0));
});
