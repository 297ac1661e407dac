/** Which states a restore writes in the format of an earlier release. */
import { expect, test } from "vitest";
import { downgradedChunks } from "../../../../src/core/kv/snapshot/downgrade.ts";
import { KvStore } from "../../../../src/core/kv/store.ts";
import { byteStringToBytes } from "../../../../src/lib/bytes.ts";
import { apply, chunksOf, compact, del, put, restored, sums } from "../fixtures.ts";

const QUOTA = { type: "quota", bytes: 2 ** 30, isDiskLow: false };
const BCRYPT = `$2a$04$${"a".repeat(53)}`;
const auth = (change: object) => ({ type: "auth", change });
const user = (passwordHash: string) => auth({ type: "addUser", user: "ann", passwordHash });
const txn = (...success: object[]) => ({ type: "txn", compares: [], success, failure: [] });
const once = (command: object) => ({ type: "once", key: "k", command });
const imported = (revision: number, version: number) => {
  const change = { type: "put", key: "i", value: byteStringToBytes("v"), version, lease: 0 };
  const changes = version === 0 ? [] : [{ ...change, createRevision: revision }];
  return { type: "import", leases: [], revisions: [{ revision, changes }] };
};
const session = (_, at: number) =>
  auth({ type: "addToken", hash: `${at}`, user: "ann", purpose: null, ttlMs: 60_000 });

function storeAfter(commands: readonly object[], format: number): KvStore {
  const store = new KvStore();
  const clusterIds = { founding: "f", drawn: "d" };
  apply(store, { type: "format", format, clusterIds }, put("a", "1"), ...commands);
  return store;
}

function lowered(store: KvStore): Uint8Array[] | null {
  const { view, fields } = store.freeze();
  const chunks = downgradedChunks(view, fields);
  return chunks && [...chunks].filter(({ length }) => length > 0);
}

test.for(
  [
    [put("a", "2"), del("a"), put("b", "3"), compact(3)],
    [{ type: "bump", revision: 0 }, put("a", "2")],
    [user(`scrypt$salt$hash$${BCRYPT}`), session(null, 0), once(txn())],
    [imported(50, 7), put("a", "2"), put("a", "3"), compact(52)],
  ].flatMap((commands) => [3, 4].map((format) => ({ commands, format }))),
)("a state is downgraded to command format 2 without loss (case %#)", ({ commands, format }) => {
  const store = storeAfter([QUOTA, ...commands], format);
  const copy = restored(lowered(store));
  expect([copy.format, copy.clusterIds, copy.digest]).toEqual([2, null, store.digest]);
  expect(sums(chunksOf(copy).slice(1))).toEqual(sums(chunksOf(store).slice(1)));
});

test.for(
  Object.entries({
    "no quota": [],
    "an inherited quota": [{ ...QUOTA, isInherited: true }],
    "an alarm": [
      QUOTA,
      { type: "alarm", isOn: true, kind: "corrupt", member: "1", neededBytes: 0 },
    ],
    "a password hash imported from etcd": [QUOTA, user(BCRYPT)],
    "many sessions": [QUOTA, user("hash"), ...Array.from({ length: 1_001 }, session)],
    "a cached response to a nested transaction": [QUOTA, once(txn(txn()))],
    "a gap in the history": [QUOTA, imported(50, 1)],
    "a gap at the end of the history": [QUOTA, imported(50, 0)],
    "an imported key version": [QUOTA, imported(3, 7)],
  }),
)("a state with %s cannot be downgraded below command format 3", ([, commands]) => {
  expect(lowered(storeAfter(commands, 3))).toBeNull();
  const store = storeAfter(commands, 4);
  const copy = restored(lowered(store));
  expect([copy.format, copy.digest]).toEqual([3, store.digest]);
  expect(sums(chunksOf(copy).slice(1))).toEqual(sums(chunksOf(store).slice(1)));
});

test("a state whose quota uses etcd's size accounting needs command format 4", () => {
  expect(lowered(storeAfter([{ ...QUOTA, countsLikeEtcd: true }], 4))).toBeNull();
});
