/** Well-formed but unusual requests must not cause internal errors. */
import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import { encodeCommand, type PlainCommand } from "../../src/core/kv/commands/command.ts";
import { crc32c } from "../../src/lib/crc32c.ts";
import { keyFor, type Lab, putOf, within } from "../service/lab.ts";
import { failureIn, type RequestOptions, Site } from "./site.ts";

let site: Site;
let lab: Lab;

beforeAll(async () => {
  ({ site, lab } = await Site.singleNode());
});
afterEach(() => expect(site.fatal.mock.calls.splice(0)).toEqual([]));
afterAll(async () => {
  await site.close();
  await lab.close();
});

async function json(path: string, options: RequestOptions = {}): Promise<Record<string, unknown>> {
  return JSON.parse((await site.send(path, options)).text) as Record<string, unknown>;
}

test("releasing with token 0 and an idempotency key releases nothing", async () => {
  const release = { method: "DELETE", headers: { "idempotency-key": "zero" } } as const;
  expect(await json("/v1/locks/free?token=0", release)).toEqual({ released: false });
});

test("a small lease id in quotes gets an error that says how to write it", async () => {
  const { error } = await json("/v1/kv/k", { method: "PUT", body: { value: "v", lease: "77" } });
  expect(error).toContain("without quotes");
});

test("a lock accepts a sub-millisecond wait", async () => {
  const request = { method: "POST", body: { owner: "a", ttl: 30, wait: "0.5ms" } };
  expect(await json("/v1/locks/brief", request)).toMatchObject({ owner: "a" });
  // With an idempotency key, the wait is added to the TTL in the log entry.
  const keyed = { ...request, headers: { "idempotency-key": "brief" } };
  expect(await json("/v1/locks/keyed", keyed)).toMatchObject({ owner: "a" });
});

test("a lock key's large value is truncated in the lock list, and kept on renewal", async () => {
  const body = Buffer.alloc(10_000, 0xff);
  const headers = { "content-type": "application/octet-stream" };
  const put = await json("/v1/kv/locks/large/a", { method: "PUT", body, headers });
  const token = put["create_revision"];
  const renewed = await json("/v1/locks/large", { method: "PUT", body: { token, ttl: 30 } });
  expect(renewed).toMatchObject({ token });
  expect((await site.send("/v1/locks")).text.length).toBeLessThan(body.length / 2);
  const { bytes } = await site.send("/v1/kv/locks/large/a?raw");
  expect(body.equals(bytes)).toBe(true);
});

/** Runs the CRC-32C register backwards by four zero bytes. */
function rewound(checksum: number): number {
  let bits = ~checksum;
  for (let step = 0; step < 32; step++)
    bits = bits < 0 ? ((bits ^ 0x82f63b78) << 1) | 1 : bits << 1;
  return bits;
}

/** Chooses the value at the end of a command so that it has the fingerprint of `other`. */
function forged(commandWith: (value: Uint8Array) => PlainCommand, other: PlainCommand) {
  const value = Buffer.alloc(4);
  const [wanted, found] = [crc32c(encodeCommand(other)), crc32c(encodeCommand(commandWith(value)))];
  value.writeInt32LE(rewound(wanted) ^ rewound(found));
  expect(crc32c(encodeCommand(commandWith(value)))).toBe(wanted);
  return commandWith(value);
}

const NO_TXN = { type: "txn", compares: [], success: [], failure: [] } as const;
const putWith = (value: Uint8Array) => ({ ...putOf("forged", ""), value });
const txnWith = (value: Uint8Array): PlainCommand => {
  return { ...NO_TXN, failure: [{ ...putWith(value), lease: { kind: "none" } }] };
};
const counting = {
  path: "/v1/kv/n/increment",
  body: {},
  command: { ...NO_TXN, success: [{ type: "increment", key: keyFor("n"), by: 1, initial: 0 }] },
} as const;
const granting = {
  path: "/v1/leases",
  body: { ttl: 30 },
  command: { type: "grant", id: 0, ttlMs: 30_000 },
} as const;

test.each([
  { name: "put-grant", first: putWith, ...granting },
  { name: "put-increment", first: putWith, ...counting },
  { name: "txn-increment", first: txnWith, ...counting },
])("$name: a fingerprint collision fails with IDEMPOTENCY_CONFLICT", async (each) => {
  const { name, first, command, path, body } = each;
  const { service } = await lab.leader();
  await service.write(forged(first, command), { ...within(), idempotencyKey: name });
  const reply = await site.send(path, {
    method: "POST",
    body,
    headers: { "idempotency-key": name },
  });
  expect(failureIn(reply)).toMatchObject({ status: 409, code: "IDEMPOTENCY_CONFLICT" });
});
