/** Which writes are allowed while members run older versions, and the size limits on writes. */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import {
  decodeCommand,
  encodeCommand,
  type PlainCommand,
} from "../../src/core/kv/commands/command.ts";
import { FORMAT } from "../../src/core/kv/format.ts";
import { TTL_LEASE_ID_MIN } from "../../src/core/kv/leases.ts";
import type { ServiceError } from "../../src/net/request/errors.ts";
import { failure, keyFor, Lab, type LabNode, putOf, within } from "./lab.ts";
import { eventually } from "../support/until.ts";

const LARGEST_ID = 2n ** 64n - 1n;
const NOT_READY = { code: "NOT_READY", outcome: "not_applied", retryable: true };

let lab: Lab;
let node: LabNode;
beforeEach(async () => {
  lab = await Lab.start(["n1"], { format: 1 });
  node = await lab.leader();
  await node.service.write(putOf("k", "v"), within());
});
afterEach(() => lab.close());

async function refusalOf(asked: Promise<unknown>) {
  const { code, outcome, retryable } = (await failure(asked)) as ServiceError;
  return { code, outcome, retryable };
}

test("commands in a newer format are rejected until all members are upgraded", async () => {
  const { service, store } = node;
  const { commands } = store;
  const grant: PlainCommand = { type: "grant", id: LARGEST_ID, ttlMs: 60_000 };
  expect(await refusalOf(service.write(grant, within()))).toEqual(NOT_READY);
  const renewals = [service.renew(LARGEST_ID, within()), service.renew(1, within())] as const;
  expect(await refusalOf(renewals[0])).toEqual(NOT_READY);
  expect(await renewals[1]).toBeNull();
  expect(store.commands).toBe(commands + 1);

  node.node.submit([encodeCommand({ type: "format", format: 2 })], () => {});
  await eventually(() => expect(store.format).toBe(2));
  expect(await service.write(grant, within())).toMatchObject({ ok: true });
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

test("TTL keys and locks use the encoding of version 0.1 in format 1", async () => {
  const { service, store } = node;
  const applied = vi.spyOn(store, "apply");
  const put = { ...putOf("ttl", "v"), lease: { kind: "ttl", ttlMs: 60_000 } } as const;
  const retried = () => ({ ...within(), idempotencyKey: "first" });
  await service.write(put, retried());
  await service.locks.acquire({ name: "l", owner: "me", ttlMs: 60_000, waitMs: 0 }, within());
  const written = () => JSON.stringify(applied.mock.calls.map(([bytes]) => decodeCommand(bytes)));
  expect(written().match(/"kind":"(oldTtl|ttl)"/g)).toEqual(['"kind":"oldTtl"', '"kind":"oldTtl"']);

  node.node.submit([encodeCommand({ type: "format", format: FORMAT })], () => {});
  await eventually(() => expect(store.format).toBe(FORMAT));
  expect(await service.write(put, retried())).toMatchObject({ isReplay: true });
  const { current } = await service.write(put, within());
  expect(current?.lease).toBeGreaterThanOrEqual(TTL_LEASE_ID_MIN);
});

test("a key with a TTL can be the first write to an empty cluster in format 1", async () => {
  await lab.close();
  lab = await Lab.start(["n1"], { format: 1 });
  const { service } = await lab.leader();
  const put = { ...putOf("ttl", "v"), lease: { kind: "ttl", ttlMs: 60_000 } } as const;
  expect(await service.write(put, within())).toMatchObject({ current: { lease: 1 } });
});

test("a bcrypt password hash is rejected until all members can verify it", async () => {
  const { service, store } = node;
  const raise = async (format: number) => {
    node.node.submit([encodeCommand({ type: "format", format })], () => {});
    await eventually(() => expect(store.format).toBe(format));
  };
  const set = (type: string, passwordHash: string) =>
    service.users.change({ type, user: "ann", passwordHash, newRoles: null }, within());
  const bcrypt = `$2a$04$${"a".repeat(53)}`;
  await raise(2);
  await set("addUser", `scrypt$salt$hash$${bcrypt}`);
  for (const type of ["setPassword", "putUser", "addUser", "enable"]) {
    expect(await refusalOf(set(type, bcrypt))).toEqual(NOT_READY);
  }
  await raise(3);
  await set("setPassword", bcrypt);
  expect(store.users.users.get("ann")?.passwordHash).toBe(bcrypt);
});
