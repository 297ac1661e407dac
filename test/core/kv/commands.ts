/** fast-check generators for transactions, lease commands and their wrappers. */
import * as fc from "fast-check";
import { byteStringToBytes } from "../../../src/lib/bytes.ts";
import type { Command, PlainCommand } from "../../../src/core/kv/commands/command.ts";
import { TTL_LEASE_ID_MIN } from "../../../src/core/kv/leases.ts";
import type { LeaseChoice, Operation, Txn } from "../../../src/core/kv/commands/operation.ts";
import type { Query } from "../../../src/core/kv/mvcc/query.ts";
import { validateTxn } from "../../../src/core/kv/commands/validate-txn.ts";
import { key } from "./fixtures.ts";

/** Few keys and ids, so that commands often touch the same ones. */
export const someName = fc.constantFrom("a", "b", "ab", "c", "single", "\xff");
const id = fc.oneof(
  { weight: 6, arbitrary: fc.nat({ max: 5 }) },
  { weight: 2, arbitrary: fc.nat({ max: 5 }).map((at) => TTL_LEASE_ID_MIN + at) },
  { weight: 1, arbitrary: fc.maxSafeNat() },
  { weight: 1, arbitrary: fc.constantFrom(2n ** 53n, 2n ** 63n, 2n ** 64n - 1n) },
);
const ttlMs = fc.oneof(
  { weight: 6, arbitrary: fc.nat({ max: 30 }) },
  { weight: 1, arbitrary: fc.maxSafeNat() },
);
const someValue = fc.oneof(
  fc.constantFrom("", "0", "7", "-3", "9007199254740991", "text").map(byteStringToBytes),
  fc.uint8Array({ maxLength: 3 }),
);
/** The value of a put. */
export const someValueChoice = fc.oneof(
  { weight: 4, arbitrary: someValue },
  { weight: 1, arbitrary: fc.constant("keep" as const) },
);
const signed = fc.oneof(fc.integer({ min: -9, max: 9 }), fc.maxSafeInteger());

export const someLeases: [
  fc.Arbitrary<LeaseChoice>,
  fc.Arbitrary<LeaseChoice>,
  fc.Arbitrary<LeaseChoice>,
  fc.Arbitrary<LeaseChoice>,
  fc.Arbitrary<LeaseChoice>,
] = [
  fc.constant({ kind: "keep" }),
  fc.constant({ kind: "mustKeep" }),
  fc.record({ kind: fc.constant("lease" as const), id }),
  fc.record({ kind: fc.constant("ttl" as const), ttlMs }),
  fc.record({ kind: fc.constant("oldTtl" as const), ttlMs }),
];
const anyLease = fc.oneof(fc.constant<LeaseChoice>({ kind: "none" }), ...someLeases);

const single = fc.record({ key: someName.map(key) });
const span = fc.record({
  key: fc.oneof(someName, fc.constant("")).map(key),
  end: fc.oneof(fc.constant(null), someName.map(key)),
});
const range = fc.oneof({ weight: 2, arbitrary: single }, { weight: 1, arbitrary: span });

const relation = fc.constantFrom("=" as const, "!=" as const, "<" as const, ">" as const);
const compare = fc.oneof(
  fc
    .tuple(
      range,
      fc.record({
        relation,
        target: fc.constantFrom(
          "version" as const,
          "createRevision" as const,
          "modRevision" as const,
          "lease" as const,
        ),
        number: fc.nat({ max: 6 }),
      }),
    )
    .map(([where, what]) => ({ ...where, ...what })),
  fc
    .tuple(range, fc.record({ relation, target: fc.constant("value" as const), value: someValue }))
    .map(([where, what]) => ({ ...where, ...what })),
);

const bound = fc.nat({ max: 12 });
/** Uses small revisions, so that the bounds match existing keys. */
export const someQuery: fc.Arbitrary<Query> = fc
  .tuple(
    range,
    fc.record(
      {
        limit: fc.nat({ max: 3 }),
        keysOnly: fc.boolean(),
        countOnly: fc.boolean(),
        order: fc.record({
          by: fc.constantFrom(
            "key" as const,
            "version" as const,
            "createRevision" as const,
            "modRevision" as const,
            "value" as const,
          ),
          isReverse: fc.boolean(),
        }),
        bounds: fc.record({
          minModRevision: bound,
          maxModRevision: bound,
          minCreateRevision: bound,
          maxCreateRevision: bound,
        }),
        revision: bound,
      },
      { requiredKeys: ["limit", "keysOnly", "countOnly"] },
    ),
  )
  .map(([where, what]) => ({ ...where, ...what }));

const operation: fc.Arbitrary<Operation> = fc.oneof(
  fc.record({
    type: fc.constant("put" as const),
    key: someName.map(key),
    value: someValueChoice,
    lease: anyLease,
    returnPrevious: fc.boolean(),
  }),
  fc
    .tuple(range, fc.boolean())
    .map(([where, returnPrevious]) => ({ type: "delete" as const, ...where, returnPrevious })),
  someQuery.map((query) => ({ type: "get" as const, ...query })),
  fc.record({
    type: fc.constant("increment" as const),
    key: someName.map(key),
    by: signed.map((by) => by + 0),
    initial: signed.map((initial) => initial + 0),
  }),
);

function txnOf(inner: fc.Arbitrary<Operation>): fc.Arbitrary<Txn> {
  const list = fc.array(inner, { maxLength: 4 });
  return fc.record({ compares: fc.array(compare, { maxLength: 2 }), success: list, failure: list });
}

const inTxn = (txn: Txn): Operation => ({ type: "txn", ...txn });
const second = txnOf(operation).map(inTxn);
const first = txnOf(
  fc.oneof({ weight: 4, arbitrary: operation }, { weight: 1, arbitrary: second }),
);

/** Valid transactions, including nested ones. */
export const someTxn: fc.Arbitrary<Txn> = txnOf(
  fc.oneof({ weight: 4, arbitrary: operation }, { weight: 1, arbitrary: first.map(inTxn) }),
).filter((txn) => validateTxn(txn) === null);

const ids = fc.array(id, { maxLength: 4 });

/** Generates commands of all kinds. `others` supplies the single-key commands and `compact`. */
export function commandOf(others: fc.Arbitrary<PlainCommand>): fc.Arbitrary<Command> {
  const client: fc.Arbitrary<PlainCommand> = fc.oneof(
    { weight: 3, arbitrary: others },
    { weight: 4, arbitrary: someTxn.map((txn) => ({ type: "txn" as const, ...txn })) },
    { weight: 2, arbitrary: fc.record({ type: fc.constant("grant" as const), id, ttlMs }) },
    { weight: 1, arbitrary: fc.record({ type: fc.constant("revoke" as const), id }) },
    { weight: 1, arbitrary: fc.constant({ type: "clock" as const }) },
  );
  const once = fc.record({
    type: fc.constant("once" as const),
    key: fc.constantFrom("one", "two", "~".repeat(128)),
    command: client,
  });
  const ofLeases: fc.Arbitrary<Command> = fc.oneof(
    { weight: 1, arbitrary: fc.record({ type: fc.constant("renew" as const), ids }) },
    { weight: 2, arbitrary: fc.record({ type: fc.constant("expire" as const), ids }) },
  );
  const as = fc.record({
    type: fc.constant("as" as const),
    author: fc.record(
      {
        user: fc.constantFrom("ann", "\xff"),
        authRevision: fc.maxSafeNat(),
        token: fc.constantFrom("a hash"),
      },
      { requiredKeys: ["user", "authRevision"] },
    ),
    command: fc.oneof(client, once),
  });
  const format = fc.integer({ min: 1, max: 3 });
  const revision = fc.nat({ max: 2 ** 40 });
  const bump: fc.Arbitrary<Command> = fc.record({ type: fc.constant("bump" as const), revision });
  return fc.oneof(
    { weight: 1, arbitrary: bump },
    { weight: 11, arbitrary: client },
    { weight: 3, arbitrary: ofLeases },
    { weight: 4, arbitrary: once },
    { weight: 2, arbitrary: as },
    { weight: 1, arbitrary: fc.record({ type: fc.constant("format" as const), format }) },
  );
}
