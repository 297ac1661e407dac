/** Tests both checks on histories with multi-key operations, transactions and leases. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { Prng } from "../../support/prng.ts";
import { generate } from "./generate.ts";
import { type AnyOperation, type Item, toJsonLine, type TxnOperation } from "./history.ts";
import { checkHistory } from "./linearizable.ts";
import { HistoryError, parseLine, readHistory } from "./read-history.ts";
import { describe as labelOf } from "./timeline.ts";
import { checkWitness } from "./witness.ts";

type Time = readonly [number, number | null];

function base([call, end]: Time) {
  const outcome = end === null ? ("unknown" as const) : ("ok" as const);
  return { client: `c${call}`, call, return: end, outcome };
}

function item(key: string, version: number, revision: number): Item {
  return { key, version, revision, value: `${key}${version}` };
}

/** A range over all keys; a historical one if `at` is given. */
function list(time: Time, storeRevision: number, items: readonly Item[], at?: number) {
  const input = { prefix: "k", at };
  return { ...base(time), op: "range", in: input, out: { items, storeRevision } } as const;
}

/** A transaction that puts the given version of each key. */
function puts(time: Time, revision: number, versions: Readonly<Record<string, number>>) {
  const success = Object.entries(versions).map(([key, version]) => {
    return { op: "put", key, value: `${key}${version}` } as const;
  });
  const results = Object.values(versions).map((version) => ({ version, revision }));
  const out = time[1] === null ? {} : { out: { succeeded: true, revision, results } };
  const input = { compare: [], success, failure: [] };
  return { ...base(time), op: "txn", in: input, ...out } as const satisfies TxnOperation;
}

function put(time: Time, revision: number, lease?: string) {
  const input = { value: "ka1", lease };
  return {
    ...base(time),
    key: "ka",
    op: "put",
    in: input,
    out: { version: 1, revision },
  } as const;
}

const both = puts([0, 1], 2, { ka: 1, kb: 1 });
const expire = {
  ...base([100, null]),
  client: "lease",
  op: "expire",
  in: { lease: "l" },
} as const;

describe("multi-key histories", () => {
  const compared = (to: number, succeeded: boolean): AnyOperation => ({
    ...base([2, 3]),
    op: "txn",
    in: {
      compare: [{ key: "ka", target: "modRevision", relation: "=", to }],
      success: [{ op: "deletePrefix", prefix: "k" }],
      failure: [],
    },
    out: { succeeded, revision: succeeded ? 3 : 2, results: succeeded ? [{ deleted: 2 }] : [] },
  });

  /** A replayed idempotent response, which omits the results of reads. */
  const replayed = (version: number): AnyOperation => ({
    ...base([2, 3]),
    op: "txn",
    in: {
      compare: [],
      success: [
        { op: "get", key: "ka" },
        { op: "put", key: "ka", value: "again" },
      ],
      failure: [],
    },
    out: { succeeded: true, revision: 3, results: [{}, { version, revision: 3 }] },
  });

  test.each<[string, AnyOperation[], "ok" | "illegal"]>([
    [
      "a replayed response whose version is explained by a write of unknown outcome",
      [puts([0, null], 2, { ka: 1 }), replayed(2)],
      "ok",
    ],
    [
      "a replayed response with too high a version",
      [puts([0, null], 2, { ka: 1 }), replayed(3)],
      "illegal",
    ],
    [
      "a range that sees a whole transaction",
      [both, list([2, 3], 2, [item("ka", 1, 2), item("kb", 1, 2)])],
      "ok",
    ],
    [
      "a range that sees half a transaction",
      [both, list([2, 3], 2, [item("ka", 1, 2)])],
      "illegal",
    ],
    [
      "a range that misses a concurrent transaction",
      [{ ...both, return: 9 }, list([2, 3], 1, [])],
      "ok",
    ],
    [
      "a range that sees half a transaction of unknown outcome",
      [puts([0, null], 2, { ka: 1, kb: 1 }), list([2, 3], 2, [item("ka", 1, 2)])],
      "illegal",
    ],
    [
      "a range that sees a whole transaction of unknown outcome",
      [puts([0, null], 2, { ka: 1, kb: 1 }), list([2, 3], 2, [item("ka", 1, 2), item("kb", 1, 2)])],
      "ok",
    ],
    ["a conditional prefix delete", [both, compared(2, true)], "ok"],
    ["a true compare reported as false", [both, compared(2, false)], "illegal"],
    ["a false compare reported as true", [both, compared(1, true)], "illegal"],
    [
      "a key that survives a prefix delete",
      [both, compared(2, true), list([4, 5], 3, [item("kb", 1, 2)])],
      "illegal",
    ],
    [
      "a key that exists before its lease expires",
      [put([0, 1], 2, "l"), expire, list([90, 95], 2, [item("ka", 1, 2)])],
      "ok",
    ],
    [
      "a key that disappears after its TTL",
      [put([0, 1], 2, "l"), expire, list([90, 101], 3, [])],
      "ok",
    ],
    [
      "a key that disappears before its TTL",
      [put([0, 1], 2, "l"), expire, list([90, 99], 3, [])],
      "illegal",
    ],
    [
      "a key that disappears without a lease",
      [put([0, 1], 2), expire, list([150, 151], 3, [])],
      "illegal",
    ],
  ])("the checker gives the expected verdict for %s", (_name, operations, verdict) => {
    expect(checkHistory(operations).verdict).toBe(verdict);
    expect(checkWitness(operations) === null ? "ok" : "illegal").toBe(verdict);
  });

  test("ranges at past revisions are checked only by the revision-based checker", () => {
    const later = puts([2, 3], 3, { ka: 2 });
    const [then, now] = [item("ka", 1, 2), item("ka", 2, 3)];
    const other = item("kb", 1, 2);
    const past = (of: Item) => [both, later, list([4, 5], 3, [of, other], 2)];
    expect(checkWitness(past(then))).toBeNull();
    expect(checkWitness(past(now))?.what).toMatch(/key ka was at version 1 .* but read as/);
    expect(checkHistory(past(now)).verdict).toBe("ok");
  });
});

test("keys linked by a transaction are searched together, even without revisions", () => {
  const torn = [
    puts([0, 1], 2, { ka: 1, kb: 1 }),
    puts([0, 9], 3, { ka: 2, kb: 2 }),
    list([2, 3], 3, [item("ka", 2, 3), item("kb", 1, 2)]),
  ];
  const verdict = checkHistory(torn, { ignoreRevisions: true });
  expect(verdict.verdict).toBe("illegal");
  if (verdict.verdict === "illegal") expect(verdict.failure.key).toBe("ka, kb");
});

test("too many linked keys for a search are checked by revisions alone, if available", () => {
  const shape = { operations: 6_000, clients: 4, groups: 1, keys: 2 };
  const history = generate(new Prng("wide"), { ...shape, multiKeyPercent: 30, unknownPercent: 0 });
  expect(checkHistory(history)).toEqual({ verdict: "ok", leftToWitness: ["g0/k0, g0/k1, g0/n"] });
  expect(checkWitness(history)).toBeNull();
  expect(checkHistory(history, { ignoreRevisions: true, stepsMax: 1_000 }).verdict).toBe("unknown");
});

describe("a history file", () => {
  test("round-trips", () => {
    const shape = { operations: 300, clients: 4, groups: 2, keys: 2 };
    const history = generate(new Prng("file"), {
      ...shape,
      multiKeyPercent: 50,
      unknownPercent: 10,
    });
    const folder = mkdtempSync(join(tmpdir(), "quorate-history-"));
    try {
      const path = join(folder, "history.jsonl");
      writeFileSync(path, history.map(toJsonLine).join(""));
      const plain: unknown = JSON.parse(JSON.stringify(history));
      expect(readHistory(path)).toEqual(plain);
    } finally {
      rmSync(folder, { recursive: true });
    }
  });

  test.each([
    ["each step needs a result", { ...both, out: { ...both.out, results: [] } }],
    ["a range needs prefix or keys", { ...list([0, 1], 1, []), in: {} }],
    ["an expire must have an unknown outcome", { ...expire, return: 101, outcome: "failed" }],
    [
      "value compares need a string",
      {
        ...both,
        in: { ...both.in, compare: [{ key: "ka", target: "value", relation: "=", to: 1 }] },
      },
    ],
  ])("is rejected if it breaks the rule that %s", (problem, fields) => {
    const read = () => parseLine(JSON.stringify(fields), "file:1");
    expect(read).toThrow(HistoryError);
    expect(read).toThrow(problem);
  });
});

test("multi-key operations get short timeline labels", () => {
  expect(labelOf(both)).toBe(
    'put ka ka1, put kb kb1 → [{"version":1,"revision":2},{"version":1,"revision":2}]',
  );
  expect(labelOf(list([0, 1], 2, [item("ka", 1, 2)], 7))).toBe("range k at 7 → ka:1 ka1");
  expect(labelOf(expire)).toBe("expire l");
});
