/** Which writes are allowed until the format is raised, and the size limits on writes. */
import { afterEach, beforeEach, expect, test } from "vitest";
import { encodeCommand, type PlainCommand } from "../../src/core/kv/commands/command.ts";
import { FORMAT } from "../../src/core/kv/format.ts";
import type { ServiceError } from "../../src/net/request/errors.ts";
import { failure, keyFor, Lab, type LabNode, putOf, within } from "./lab.ts";
import { eventually } from "../support/until.ts";

const LARGEST_ID = 2n ** 64n - 1n;
const NOT_READY = { code: "NOT_READY", outcome: "not_applied", retryable: true };

let lab: Lab;
let node: LabNode;
beforeEach(async () => {
  lab = await Lab.start(["n1"], { keepsOldFormat: true });
  node = await lab.leader();
  await node.service.write(putOf("k", "v"), within());
});
afterEach(() => lab.close());

async function refusalOf(asked: Promise<unknown>) {
  const { code, outcome, retryable } = (await failure(asked)) as ServiceError;
  return { code, outcome, retryable };
}

test("a command in a newer format waits for the raise, and fails at its deadline", async () => {
  const { service, store } = node;
  const { commands } = store;
  const grant: PlainCommand = { type: "grant", id: LARGEST_ID, ttlMs: 60_000 };
  expect(await refusalOf(service.write(grant, within(200)))).toEqual(NOT_READY);
  expect(store.commands).toBe(commands);

  const waiting = service.write(grant, within());
  node.node.submit([encodeCommand({ type: "format", format: FORMAT })], () => {});
  expect(await waiting).toMatchObject({ ok: true });
  expect(await service.renew(LARGEST_ID, within())).toMatchObject({ id: LARGEST_ID });
});

test("a value over the configured size limit is refused, also in transactions", async () => {
  const { service } = node;
  const large = putOf("k", "x".repeat(1024 * 1024 + 1));
  const inside = { ...large, key: keyFor("k"), lease: { kind: "none" } } as const;
  const inner = { type: "txn", compares: [], success: [], failure: [inside] } as const;
  const outer = { type: "txn", compares: [], success: [inner], failure: [] } as const;
  for (const command of [large, outer]) {
    const refused = { code: "VALUE_TOO_LARGE", outcome: "not_applied", retryable: false };
    expect(await refusalOf(service.write(command, within()))).toEqual(refused);
  }
});

test("a transaction that is too large for a peer request is rejected", async () => {
  const { service, store } = node;
  const { commands } = store;
  const value = new Uint8Array(1024 * 1024);
  const puts = Array.from({ length: 21 }, (_, at) => {
    const lease = { kind: "none" } as const;
    return { type: "put", key: keyFor(`k${at}`), value, lease, returnPrevious: false } as const;
  });
  const txn = { type: "txn", compares: [], success: puts, failure: [] } as const;
  const refused = { code: "VALUE_TOO_LARGE", outcome: "not_applied", retryable: false };
  expect(await refusalOf(service.write(txn, within()))).toEqual(refused);
  expect(store.commands).toBe(commands);
});

test("a retried put with a TTL matches a first attempt in the encoding of 0.1.0", async () => {
  const put = (kind) => ({ ...putOf("ttl", "v"), lease: { kind, ttlMs: 60_000 } });
  const retried = () => ({ ...within(), idempotencyKey: "first" });
  await node.service.write(put("oldTtl"), retried());
  node.node.submit([encodeCommand({ type: "format", format: FORMAT })], () => {});
  await eventually(() => expect(node.store.format).toBe(FORMAT));
  expect(await node.service.write(put("ttl"), retried())).toMatchObject({ isReplay: true });
});
