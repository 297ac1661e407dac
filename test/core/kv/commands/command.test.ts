/** Encoding, decoding and validation of commands. */
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { AssertionError } from "../../../../src/lib/assert.ts";
import { MalformedError } from "../../../../src/lib/bytes.ts";
import {
  type Command,
  validateForwardedCommand,
  decodeCommand,
  encodeValidatedCommand,
  encodeCommand,
  LEASES_MAX,
  type PlainCommand,
  type Put,
} from "../../../../src/core/kv/commands/command.ts";
import {
  ABSENT,
  type Condition,
  CONDITIONS_MAX,
  EXISTS,
} from "../../../../src/core/kv/commands/compare.ts";
import { type Key, KEY_BYTES_MAX, VALUE_BYTES_MAX } from "../../../../src/core/kv/mvcc/key.ts";
import type { Operation, Txn } from "../../../../src/core/kv/commands/operation.ts";
import { isKeyInRange } from "../../../../src/core/kv/mvcc/query.ts";
import { validateCommand } from "../../../../src/core/kv/commands/validate.ts";
import { validateTxn } from "../../../../src/core/kv/commands/validate-txn.ts";
import { commandOf, someLeases } from "../commands.ts";
import { compact, del, isMalformed, key, put } from "../fixtures.ts";

const revision = fc.maxSafeNat();
const condition: fc.Arbitrary<Condition> = fc.oneof(
  fc.record({
    target: fc.constant("version" as const),
    relation: fc.constant("=" as const),
    number: revision,
  }),
  fc.record({
    target: fc.constant("modRevision" as const),
    relation: fc.constantFrom("=" as const, "!=" as const),
    number: revision,
  }),
  fc.constantFrom(EXISTS, ABSENT),
);
const change = {
  key: fc.string({ unit: "binary-ascii", minLength: 1, maxLength: 40 }).map(key),
  conditions: fc.array(condition, { maxLength: CONDITIONS_MAX }),
  returnPrevious: fc.boolean(),
};

const command = commandOf(
  fc.oneof(
    fc.record(
      {
        type: fc.constant("put" as const),
        value: fc.uint8Array(),
        lease: fc.oneof(...someLeases),
        ...change,
      },
      { requiredKeys: ["type", "value", "key", "conditions", "returnPrevious"] },
    ),
    fc.record({ type: fc.constant("delete" as const), ...change }),
    fc.record({ type: fc.constant("compact" as const), revision }),
  ),
);

test("commands round-trip through their encoding", async () => {
  await fc.assert(
    fc.property(command, (given) => {
      expect(decodeCommand(encodeCommand(given))).toEqual(given);
    }),
    { numRuns: 500 },
  );
});

test("random bytes decode or throw MalformedError", async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 64 }), (bytes) => {
      isMalformed(() => decodeCommand(bytes));
    }),
    { numRuns: 2000 },
  );
});

test("corrupted commands are rejected or decode to valid commands", async () => {
  const damage = fc.record({ at: fc.nat(), byte: fc.integer({ min: 0, max: 255 }) });
  await fc.assert(
    fc.property(command, fc.array(damage, { minLength: 1, maxLength: 3 }), (given, damages) => {
      const bytes = encodeCommand(given);
      for (const { at, byte } of damages) bytes[at % bytes.length] = byte;
      isMalformed(() => encodeCommand(decodeCommand(bytes)));
    }),
    { numRuns: 2000 },
  );
});

test("truncated commands and trailing bytes are rejected", async () => {
  await fc.assert(
    fc.property(command, fc.nat(), (given, cut) => {
      const bytes = encodeCommand(given);
      const length = cut % bytes.length;
      expect(isMalformed(() => decodeCommand(bytes.subarray(0, length)))).toBe(true);
      expect(isMalformed(() => decodeCommand(new Uint8Array([...bytes, 0])))).toBe(true);
    }),
  );
});

const GET = {
  type: "get",
  key: key(""),
  end: null,
  limit: 0,
  keysOnly: false,
  countOnly: false,
} as const;
const putOf = (name: string): Operation => {
  const lease = { kind: "none" } as const;
  return { type: "put", key: key(name), value: new Uint8Array(), lease, returnPrevious: false };
};
const delOf = (name: string, end?: Key | null): Operation => {
  const range = end === undefined ? { key: key(name) } : { key: key(name), end };
  return { type: "delete", ...range, returnPrevious: false };
};
const incrementOf = (name: string): Operation => {
  return { type: "increment", key: key(name), by: 1, initial: 0 };
};
const txn = (success: readonly Operation[], failure: readonly Operation[] = []) => {
  return { type: "txn", compares: [], success, failure } as const;
};
/** A transaction with `depth` levels of nesting. */
const nested = (depth: number): ReturnType<typeof txn> => {
  return depth === 0 ? txn([GET]) : txn([nested(depth - 1)]);
};
const times = (length: number, operation: Operation) => Array.from({ length }, () => operation);
const branching = (depth: number, list: readonly Operation[]): ReturnType<typeof txn> => {
  const inner = depth === 0 ? list : [branching(depth - 1, list)];
  return txn(inner, inner);
};
const once = (name: string): Command => ({
  type: "once",
  key: name,
  command: compact(1) as PlainCommand,
});

test.each<[string, boolean, Txn]>([
  ["puts a key twice", false, txn([putOf("k"), putOf("k")])],
  ["puts and increments a key", false, txn([putOf("k"), incrementOf("k")])],
  ["puts and deletes a key", false, txn([putOf("k"), delOf("k")])],
  ["deletes all keys, then puts one", false, txn([delOf("", null), putOf("k")])],
  ["puts a key, then deletes its range", false, txn([putOf("k"), delOf("a", key("l"))])],
  ["puts a key again in a nested transaction", false, txn([putOf("k"), txn([], [putOf("k")])])],
  ["puts a key twice in the failure branch", false, txn([], [putOf("k"), putOf("k")])],
  [
    "deletes and puts a key in separate nested transactions",
    false,
    txn([txn([delOf("k", null)]), txn([putOf("k")])]),
  ],
  ["has 10,000 operations in one branch", true, txn([txn(times(10_000, GET))])],
  ["has 10,001 operations in one branch", false, txn([txn(times(10_001, GET))])],
  ["has 30,000 operations in long branches", true, txn(times(3, txn(times(9_999, GET))))],
  ["has 30,003 operations in long branches", false, txn(times(3, txn(times(10_000, GET))))],
  [
    "nests 64 transactions of 64 operations, as etcd allows",
    true,
    txn(times(64, txn(times(64, GET)))),
  ],
  ["nests 128 transactions of 128 operations", false, txn(times(128, txn(times(128, GET))))],
  ["has many operations in mutually exclusive branches", true, branching(8, times(100, GET))],
  ["is nested 129 levels deep", false, nested(129)],
  ["is nested 128 levels deep", true, nested(128)],
  ["deletes a key twice", true, txn([delOf("k", null), delOf("k")])],
  ["puts the same key in both branches", true, txn([putOf("k")], [putOf("k")])],
  [
    "puts and deletes a key in opposite nested branches",
    true,
    txn([txn([putOf("k")], [delOf("k", null)])]),
  ],
  ["puts the exclusive end key of a deleted range", true, txn([delOf("a", key("k")), putOf("k")])],
])("a transaction that %s (expected valid: %s)", (_, isFine, given) => {
  expect(validateTxn(given) === null).toBe(isFine);
});

test("a transaction needs command format 3 only if it exceeds the limits of format 2", () => {
  const all = [nested(8), nested(9), txn([txn(times(127, GET))]), txn([txn(times(128, GET))])];
  expect(all.map((each) => encodeCommand(each)[0])).toEqual([1, 3, 1, 3]);
  for (const each of all) expect(decodeCommand(encodeCommand(each))).toEqual(each);
});

test("a transaction needs command format 4 only if a list has more than 128 items", () => {
  const long = times(129, GET);
  const all = [txn(times(128, GET)), txn(long), txn([], long), txn([txn(long)])];
  expect(all.map((each) => encodeCommand(each)[0])).toEqual([1, 4, 4, 4]);
  for (const each of all) expect(decodeCommand(encodeCommand(each))).toEqual(each);
});

test("a duplicate write is reported only if both can run in the same execution", async () => {
  const name = fc.constantFrom(..."abcdefgh".split(""));
  const { whole } = fc.letrec((tie) => {
    const ranges = fc.tuple(name, fc.constantFrom(undefined, null, key("c"), key("f")));
    const leaves = [name.map(putOf), name.map(putOf), ranges.map((each) => delOf(...each))];
    const list = fc.array(fc.oneof({ maxDepth: 3 }, ...leaves, tie("whole")), { maxLength: 3 });
    return { whole: fc.tuple(list, list).map(([success, failure]) => txn(success, failure)) };
  });
  const runsOf = (each: Operation): Operation[][] => {
    if (each.type !== "txn") return [[each]];
    const extend = (runs, next) => runs.flatMap((run) => runsOf(next).map((r) => [...run, ...r]));
    return [each.success, each.failure].flatMap((list) => list.reduce(extend, [[]]));
  };
  const writesTwice = (run) =>
    run.some(
      (a, at) => a.type === "put" && run.some((b, other) => other !== at && isKeyInRange(a.key, b)),
    );
  await fc.assert(
    fc.property(
      whole,
      (given) => (validateTxn(given) !== null) === runsOf(given).some(writesTwice),
    ),
    { numRuns: 1_000 },
  );
});

test("forwarded commands are validated like local ones", () => {
  const bytes = encodeValidatedCommand({
    type: "auth",
    change: { type: "addRole", role: "r".repeat(257) },
  });
  expect(() => decodeCommand(bytes)).not.toThrow();
  expect(() => validateForwardedCommand(bytes)).toThrow("a name has at most 256 bytes");
  const twice = encodeValidatedCommand(txn([putOf("k"), putOf("k")]));
  expect(() => validateForwardedCommand(twice)).toThrow(MalformedError);
});

describe("limits", () => {
  const fits = put("k".repeat(KEY_BYTES_MAX), "v".repeat(VALUE_BYTES_MAX));

  test("the largest command is valid", () => {
    const { value, ...others } = decodeCommand(encodeCommand(fits)) as Put;
    expect({ ...others, value: value.length }).toEqual({ ...fits, value: VALUE_BYTES_MAX });
  });

  test.each<[string, () => Command]>([
    ["an empty key", () => del("")],
    ["an oversized key", () => del("k".repeat(KEY_BYTES_MAX + 1))],
    ["an oversized value", () => put("k", "v".repeat(VALUE_BYTES_MAX + 1))],
    [
      "a command with too many conditions",
      () => del("k", ...Array.from({ length: CONDITIONS_MAX + 1 }, () => EXISTS)),
    ],
    ["a fractional revision", () => compact(1.5)],
    [
      "too many leases",
      () => ({ type: "renew", ids: Array.from({ length: LEASES_MAX + 1 }, () => 1) }),
    ],
    ["an idempotency key with a space", () => once("a b")],
    ["an oversized idempotency key", () => once("k".repeat(129))],
    ["a transaction that is too long", () => txn(Array.from({ length: 10_001 }, () => GET))],
    ["a transaction that is too deep", () => nested(129)],
    ["a put without a key in a transaction", () => txn([putOf("")])],
    ["a key that is put twice", () => txn([putOf("k"), putOf("k")])],
    ["a fractional TTL", () => ({ type: "grant", id: 0, ttlMs: 0.5 })],
    ["a negative lease id", () => ({ type: "revoke", id: -1n })],
    ["a negative limit", () => txn([txn([], [{ ...GET, limit: -1 }])])],
    ["a fractional increment", () => txn([{ ...incrementOf("k"), by: 0.5 }])],
    ["a condition that has no encoding", () => del("k", { ...EXISTS, number: 1 })],
    ["an idempotency key on a large transaction", () => ({ ...once("k"), command: nested(9) })],
    [
      "an oversized role name",
      () => ({ type: "auth", change: { type: "addRole", role: "r".repeat(257) } }),
    ],
  ])("%s is refused before it enters the log", (_, make) => {
    expect(validateCommand(make())).not.toBeNull();
    expect(() => encodeCommand(make())).toThrow(AssertionError);
  });

  const k = [1, 0x6b];
  test.each<[string, number[]]>([
    ["empty input", []],
    ["an unknown format", [99, 3, 1]],
    ["format 0", [0, 3, 1]],
    ["op 0", [1, 0, 1]],
    ["an unknown op", [2, 16, 1]],
    ["an idempotency key around another one", [1, 10, 1, 0x6b, 1, 10, 1, 0x6b, 1, 9]],
    ["an idempotency key on a lease renewal", [1, 10, 1, 0x6b, 1, 6, 0]],
    ["an idempotency key on a lease expiry", [1, 10, 1, 0x6b, 1, 8, 0]],
    [
      "deeply nested idempotency keys",
      Array.from({ length: 100_000 }, () => [1, 10, 1, 0x6b]).flat(),
    ],
    ["an unknown lease kind", [1, 1, 2, 6, 0, ...k, 0]],
    ["a lease flag without a lease", [1, 1, 2, 0, 0, ...k, 0]],
    ["a user wrapper inside another one", [2, 14, 1, 0x6b, 0, 2, 14, 1, 0x6b, 0, 1, 9]],
    ["a lease expiry on behalf of a user", [2, 14, 1, 0x6b, 0, 1, 8, 0]],
    ["a user wrapper inside an idempotency key", [2, 10, 1, 0x6b, 2, 14, 1, 0x6b, 0, 1, 9]],
    ["an empty user name", [2, 14, 0, 0, 1, 9]],
    ["a delete with the keep-value flag", [2, 2, 4, 0, ...k]],
    ["a lease id beyond 2^64", [2, 7, ...Array.from({ length: 9 }, () => 0xff), 2]],
    ["a delete with a lease", [1, 2, 2, 1, 0, ...k]],
    ["an unknown compare target", [1, 4, 1, 5, 0, ...k, 0, 0, 0, 0]],
    ["an unknown relation", [1, 4, 1, 0, 4, ...k, 0, 0, 0, 0]],
    ["an unknown range kind", [1, 4, 1, 0, 0, ...k, 3, 0, 0, 0]],
    ["an unknown operation", [1, 4, 0, 1, 6, 0]],
    ["an increment by minus zero", [1, 4, 0, 1, 4, ...k, 1, 0, 0, 0, 0]],
    [
      "deeply nested transactions",
      [3, 4, ...Array.from({ length: 100_000 }, () => [0, 1, 5]).flat()],
    ],
    ["too many leases", [1, 6, 0x91, 0x4e]],
    ["unknown flags", [1, 2, 2, 0, ...k]],
    ["an unknown condition", [1, 2, 0, 1, 6, ...k]],
    ["too many conditions", [1, 2, 0, 17, ...Array.from({ length: 17 }, () => 4), ...k]],
    ["an empty key", [1, 2, 0, 0, 0]],
    ["a key length beyond the end of the input", [1, 2, 0, 0, 5, 0x6b]],
    ["a number beyond 2^53", [1, 3, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f]],
    ["an unterminated varint", [1, 3, ...Array.from({ length: 200 }, () => 0x80)]],
  ])("the decoder rejects %s", (_, bytes) => {
    expect(() => decodeCommand(new Uint8Array(bytes))).toThrow(MalformedError);
  });
});

test("a range with the literal end key `single` needs format 2, as version 0.1 misreads it", () => {
  const bytes = encodeCommand(txn([delOf("singld", key("single"))]));
  expect(bytes[0]).toBe(2);
  expect(decodeCommand(bytes)).toMatchObject({ success: [{ end: "single" }] });
});

test("the encoding is stable across versions", () => {
  const version: Condition = { target: "version", relation: "=", number: 300 };
  expect([...encodeCommand(put("k", "v", version))]).toEqual([
    1, 1, 1, 1, 1, 0xac, 2, 1, 0x6b, 1, 0x76,
  ]);
  expect([...encodeCommand(del("k", ABSENT))]).toEqual([1, 2, 1, 1, 5, 1, 0x6b]);
  expect([...encodeCommand(compact(7))]).toEqual([1, 3, 7]);
  expect([...encodeCommand({ type: "grant", id: 1, ttlMs: 300 })]).toEqual([1, 5, 1, 0xac, 2]);
  expect([...encodeCommand({ type: "renew", ids: [1, 2] })]).toEqual([1, 6, 2, 1, 2]);
  expect([...encodeCommand({ type: "revoke", id: 1 })]).toEqual([1, 7, 1]);
  expect([...encodeCommand({ type: "expire", ids: [3] })]).toEqual([1, 8, 1, 3]);
  expect([...encodeCommand({ type: "clock" })]).toEqual([1, 9]);
  expect([...encodeCommand(once("k"))]).toEqual([1, 10, 1, 0x6b, 1, 3, 1]);
  expect([...encodeCommand({ type: "bump", revision: 300 })]).toEqual([1, 11, 0xac, 2]);
  expect([...encodeCommand({ type: "format", format: 2 })]).toEqual([2, 13, 2]);
  const largest = { type: "revoke", id: 2n ** 64n - 1n } as const;
  expect([...encodeCommand(largest)]).toEqual([2, 7, ...Array.from({ length: 9 }, () => 0xff), 1]);
  const author = { user: "u", authRevision: 3 };
  expect([...encodeCommand({ type: "as", author, command: { type: "clock" } })]).toEqual([
    2, 14, 1, 0x75, 3, 0, 1, 9,
  ]);
  expect([...encodeCommand(txn([incrementOf("k")]))]).toEqual([
    1, 4, 0, 1, 4, 1, 0x6b, 0, 1, 0, 0, 0,
  ]);
});
