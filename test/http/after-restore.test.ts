/** Revisions, cursors and ids from before a restore never match new data by accident. */
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { encodeCommand } from "../../src/core/kv/commands/command.ts";
import { Refusals } from "./refusals.ts";
import type { RequestOptions } from "./site.ts";
import { eventually } from "../support/until.ts";

/** A revision that clients saw, but that the restored backup does not contain. */
const LOST = 5;
const FIRST = 1_000_000_000_000;

let refusals: Refusals;
let cursor: string;
let lease: number;

beforeAll(async () => {
  refusals = await Refusals.start();
  const { node } = refusals;
  while (node.store.revision < LOST - 1) await put(`k${node.store.revision}`);
  cursor = String((await json("/v1/kv?limit=1"))["cursor"]);
  lease = Number((await json("/v1/leases", { method: "POST", body: { ttl: 60 } }))["id"]);
  // `quorate restore` starts every member with this revision bump.
  node.node.submit([encodeCommand({ type: "bump", revision: FIRST })], () => {});
  await eventually(() => expect(node.store.revision).toBe(FIRST));
});

afterAll(() => refusals.close());

async function json(
  path: string,
  options?: RequestOptions,
): Promise<Readonly<Record<string, unknown>>> {
  const reply = await refusals.send(path, options);
  expect(reply.status, reply.text).toBeLessThan(300);
  return JSON.parse(reply.text) as Readonly<Record<string, unknown>>;
}

async function put(key: string): Promise<number> {
  const { revision } = await json(`/v1/kv/${key}`, { method: "PUT", body: { value: "v" } });
  return Number(revision);
}

describe("after a restore", () => {
  const events = { headers: { accept: "text/event-stream" } };
  test.each<[string, string, RequestOptions?]>([
    ["a list of newer keys", `/v1/kv?since=${LOST}`],
    ["a read with min_revision", `/keys/k2/?min_revision=${LOST}`],
    ["a watch", `/v1/watch?prefix=&since=${LOST}`],
    ["a resumed watch", "/v1/watch?prefix=", { headers: { "last-event-id": `${LOST}` } }],
    ["a watch of a key", `/keys/k2/?since=${LOST}`, events],
    ["a watch from just before the revision bump", `/v1/watch?prefix=&since=${FIRST - 1}`],
    ["a long poll for a key", `/v1/kv/k2?since=${LOST}&wait=30s`],
    ["a long poll for a missing key", `/v1/kv/none?since=${LOST}&wait=30s`],
    ["a long poll for a prefix", `/v1/kv?prefix=&since=${LOST}&wait=30s`],
    ["a stale read with min_revision", `/keys/k2/?min_revision=${LOST}&consistency=stale`],
    ["a historical read", `/v1/kv/k2?revision=${LOST}`],
  ])("%s with a pre-restore revision is rejected at once", async (_what, path, options = {}) => {
    const details = { oldest: FIRST, current: FIRST };
    await refusals.expect(path, options, { code: "REVISION_COMPACTED", details });
  });

  test("a pre-restore cursor is rejected", async () => {
    await refusals.expect(`/v1/kv?cursor=${cursor}`, {}, { code: "REVISION_COMPACTED" });
  });

  test("keys keep their metadata, and can be listed with since=0", async () => {
    expect(await json("/v1/kv/k2")).toMatchObject({ value: "v", version: 1, mod_revision: 3 });
    expect(await json("/v1/kv?since=0&keys_only")).toMatchObject({ revision: FIRST });
  });

  test("lease ids granted after the backup are not reused", async () => {
    const { id } = await json("/v1/leases", { method: "POST", body: { ttl: 60 } });
    expect(id).toBeGreaterThanOrEqual(FIRST);
    expect(id).not.toBe(lease);
  });

  test("fencing tokens are greater than any earlier one", async () => {
    const taken = await json("/v1/locks/l", { method: "POST", body: { owner: "me", ttl: 60 } });
    expect(taken["token"]).toBeGreaterThan(FIRST);
  });
});
