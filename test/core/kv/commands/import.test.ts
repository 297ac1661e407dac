/** The import command, which replays changes from another cluster. */
import * as fc from "fast-check";
import { expect, test } from "vitest";
import {
  validateForwardedCommand,
  decodeCommand,
  encodeCommand,
  encodeValidatedCommand,
} from "../../../../src/core/kv/commands/command.ts";
import { formatOf } from "../../../../src/core/kv/format.ts";
import { KvStore } from "../../../../src/core/kv/store.ts";
import { validateCommand } from "../../../../src/core/kv/commands/validate.ts";
import { byteStringToBytes } from "../../../../src/lib/bytes.ts";
import { historyIn, snapshotFrom, storeFrom } from "../../../etcd/files/fixtures.ts";
import { apply, chunksOf, compact, del, put, restored, sums } from "../fixtures.ts";

const putOf = (key: string, version = 1, createRevision = 2, lease = 0) => {
  return { type: "put", key, value: byteStringToBytes("v"), version, createRevision, lease };
};
const deleteOf = (key: string, end?: string) => ({
  type: "delete",
  range: { key, ...(end && { end }) },
});
const importOf = (revision: number, changes: object[], leases: object[] = []) => {
  return { type: "import", leases, revisions: [{ revision, changes }] };
};

function newStore(): KvStore {
  const store = new KvStore(2);
  apply(store, { type: "format", format: 3 });
  return store;
}

test("an imported revision keeps its number unless the store is already past it", () => {
  const store = newStore();
  apply(
    store,
    importOf(50, [putOf("b", 7, 9), putOf("a", 1, 50)]),
    importOf(20, [putOf("c", 2, 3)]),
  );
  apply(store, importOf(30, []), put("b", "next"), importOf(99, []));
  expect(historyIn(store)).toMatchObject({
    revision: 99,
    events: ["b=v 7 9 50 0", "a=v 1 50 50 0", "c=v 2 3 51 0", "b=next 8 9 52 0"],
  });
  expect(store.getAt("b", 49)).toBeNull();
});

test("an import can set a lease's remaining time above its TTL, and lower it again", () => {
  const store = newStore();
  apply(store, importOf(5, [putOf("a", 1, 5, 7)], [{ id: 7, ttlMs: 10, leftMs: 900 }]));
  expect(store.leases.due(899, 9)).toEqual([]);
  apply(store, importOf(1, [], [{ id: 7, ttlMs: 10, leftMs: 10 }]));
  store.apply(encodeCommand({ type: "expire", ids: [7] }), 100);
  expect(store.get("a")).toBeNull();
});

test("an import changes nothing if a lease, free space or root permission is missing", () => {
  const store = newStore();
  const command = importOf(5, [putOf("a")]);
  expect(apply(store, importOf(5, [putOf("a"), putOf("b", 1, 2, 7)]))).toMatchObject({
    code: "LEASE_NOT_FOUND",
  });
  const permissions = [{ right: "readwrite", key: "", end: null }];
  for (const change of [
    { type: "putRole", role: "all", permissions, isOperator: true },
    { type: "putUser", user: "ops", passwordHash: null, newRoles: ["all"] },
    { type: "enable", passwordHash: "hash" },
  ]) {
    apply(store, { type: "auth", change });
  }
  const as = (user: string) => ({ type: "as", author: { user, authRevision: 99 }, command });
  expect(apply(store, command)).toMatchObject({ code: "AUTH_REQUIRED" });
  expect(apply(store, as("ops"))).toMatchObject({ code: "PERMISSION_DENIED" });
  apply(store, { type: "quota", bytes: 1, isDiskLow: false });
  expect(apply(store, as("root"))).toMatchObject({ code: "NO_SPACE", revision: 1 });
});

test.for([
  importOf(2 ** 53 - 1, []),
  importOf(5, [putOf("a", 0)]),
  importOf(5, [putOf("a", 1, 6)]),
  importOf(5, [putOf("")]),
  importOf(5, [deleteOf("a", "z"), putOf("a")]),
  importOf(5, [putOf("a"), putOf("b"), putOf("a")]),
  importOf(5, [deleteOf("a"), putOf("a")]),
  importOf(
    5,
    Array.from({ length: 5_001 }, (_, at) => deleteOf(`${at}`)),
  ),
  importOf(5, [], [{ id: 0, ttlMs: 1, leftMs: 1 }]),
])("an invalid import does not enter the log: %#", (command) => {
  expect(validateCommand(command)).toMatchObject({ code: "INVALID_PARAM" });
});

test("an import that changes a key twice is refused by validation, not by the decoder", () => {
  const command = importOf(5, [putOf("a"), deleteOf("a")]);
  const bytes = encodeValidatedCommand(command);
  expect(() => validateForwardedCommand(bytes)).toThrow("a key is changed twice in revision 5");
  expect(decodeCommand(bytes)).toEqual(command);
});

test("imported history survives both native and etcd snapshots", async () => {
  const key = fc.constantFrom("a", "b", "c", "d");
  const revision = fc.integer({ min: 5, max: 40 });
  const change = fc.oneof(
    fc
      .tuple(key, fc.integer({ min: 1, max: 3 }), fc.integer({ min: 2, max: 5 }))
      .map((each) => putOf(...each)),
    key.map((name) => deleteOf(name)),
  );
  const command = fc.oneof(
    {
      weight: 4,
      arbitrary: fc
        .tuple(
          revision,
          fc.uniqueArray(change, { maxLength: 4, selector: (each) => (each.range ?? each).key }),
        )
        .map((each) => importOf(...each)),
    },
    revision.map((at) => importOf(at, [deleteOf("a", "z")])),
    key.map((name) => put(name, "own")),
    key.map((name) => del(name)),
    revision.map(compact),
  );
  const property = fc.property(fc.array(command, { maxLength: 20, size: "max" }), (commands) => {
    const store = newStore();
    for (const each of commands) {
      const bytes = encodeCommand(each);
      if (each.type === "import")
        expect([formatOf(bytes), decodeCommand(bytes)]).toEqual([3, each]);
      store.apply(bytes, store.clusterTime);
    }
    const copy = restored(chunksOf(store));
    expect(historyIn(copy)).toEqual(historyIn(store));
    expect(sums(chunksOf(copy))).toEqual(sums(chunksOf(store)));
    const { revision: last, now } = historyIn(store);
    expect(historyIn(storeFrom(snapshotFrom(store)))).toMatchObject({ revision: last, now });
  });
  await fc.assert(property, { seed: 1, numRuns: 120 });
});
