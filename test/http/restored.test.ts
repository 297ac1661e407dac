/** What clients have from before a restore, or from another cluster: it never fits by chance. */
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { encodeCommand } from "../../src/kv/commands/command.ts";
import { Refusals } from "./refusals.ts";
import type { Question } from "./site.ts";
import { eventually } from "../support/eventually.ts";

/** What a backup of this revision would not have: the cluster has gone on, and then back. */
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
  // As `quorate restore` has every member begin.
  node.node.submit([encodeCommand({ type: "bump", revision: FIRST })], () => {});
  await eventually(() => expect(node.store.revision).toBe(FIRST));
});

afterAll(() => refusals.close());

async function json(path: string, question?: Question): Promise<Readonly<Record<string, unknown>>> {
  const reply = await refusals.ask(path, question);
  expect(reply.status, reply.text).toBeLessThan(300);
  return JSON.parse(reply.text) as Readonly<Record<string, unknown>>;
}

async function put(key: string): Promise<number> {
  const { revision } = await json(`/v1/kv/${key}`, { method: "PUT", body: { value: "v" } });
  return Number(revision);
}

describe("after a restore", () => {
  const events = { headers: { accept: "text/event-stream" } };
  test.each<[string, string, Question?]>([
    ["a list of what is newer", `/v1/kv?since=${LOST}`],
    ["a read of one's own write", `/keys/k2/?min_revision=${LOST}`],
    ["a watch", `/v1/watch?prefix=&since=${LOST}`],
    ["a watch that goes on", "/v1/watch?prefix=", { headers: { "last-event-id": `${LOST}` } }],
    ["a watch of a key", `/keys/k2/?since=${LOST}`, events],
    ["a watch of what is almost there", `/v1/watch?prefix=&since=${FIRST - 1}`],
    ["a long poll for a key", `/v1/kv/k2?since=${LOST}&wait=30s`],
    ["a long poll for a key that is not there", `/v1/kv/none?since=${LOST}&wait=30s`],
    ["a long poll for a prefix", `/v1/kv?prefix=&since=${LOST}&wait=30s`],
    ["a stale read of one's own write", `/keys/k2/?min_revision=${LOST}&consistency=stale`],
    ["a read of the past", `/v1/kv/k2?revision=${LOST}`],
  ])("%s from before is refused at once", async (_what, path, question = {}) => {
    const details = { oldest: FIRST, current: FIRST };
    await refusals.expect(path, question, { code: "REVISION_COMPACTED", details });
  });

  test("a cursor from before is refused", async () => {
    await refusals.expect(`/v1/kv?cursor=${cursor}`, {}, { code: "REVISION_COMPACTED" });
  });

  test("the keys are as they were, and can be listed and watched from the beginning", async () => {
    expect(await json("/v1/kv/k2")).toMatchObject({ value: "v", version: 1, mod_revision: 3 });
    expect(await json("/v1/kv?since=0&keys_only")).toMatchObject({ revision: FIRST });
  });

  test("ids of leases that were granted since the backup are not given to others", async () => {
    const { id } = await json("/v1/leases", { method: "POST", body: { ttl: 60 } });
    expect(id).toBeGreaterThanOrEqual(FIRST);
    expect(id).not.toBe(lease);
  });

  test("the token of a lock is greater than any before", async () => {
    const taken = await json("/v1/locks/l", { method: "POST", body: { owner: "me", ttl: 60 } });
    expect(taken["token"]).toBeGreaterThan(FIRST);
  });
});
