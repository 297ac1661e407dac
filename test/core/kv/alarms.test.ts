/** Alarms in the replicated state. */
import { expect, test } from "vitest";
import { activeAlarms } from "../../../src/core/kv/alarms.ts";
import { encodeCommand } from "../../../src/core/kv/commands/command.ts";
import { KvStore } from "../../../src/core/kv/store.ts";

const put = {
  type: "put",
  key: "k",
  value: Uint8Array.of(1),
  conditions: [],
  returnPrevious: false,
};
const refused = { type: "alarm", isOn: true, kind: "refused", member: "n1", neededBytes: 2_000 };
const noSpace = { type: "alarm", isOn: true, kind: "noSpace", member: "7", neededBytes: 0 };
const quota = (bytes: number, more = {}) => ({ type: "quota", bytes, isDiskLow: false, ...more });

function storeWith(...commands) {
  const store = new KvStore();
  for (const each of [{ type: "format", format: 3 }, ...commands]) apply(store, each);
  return store;
}

function apply(store: KvStore, command, time = 0) {
  return store.apply(encodeCommand(command), time);
}

const kindsAt = (store: KvStore, time: number) =>
  activeAlarms(store.alarms, store, time).map(({ kind }) => kind);

test("a quota alarm does not block writes, and clears when space is available", () => {
  const store = storeWith(quota(1_000), refused);
  expect(apply(store, put).ok).toBe(true);
  expect(kindsAt(store, 1e9)).toEqual(["refused"]);
  apply(store, quota(10_000));
  expect(kindsAt(store, 0)).toEqual([]);
  apply(store, quota(1_000));
  expect(kindsAt(store, 0)).toEqual([]);
});

test("with keepsHistory, a quota alarm stays raised for at least a minute", () => {
  const store = storeWith(quota(10_000, { keepsHistory: true }), refused);
  expect([kindsAt(store, 59_999), kindsAt(store, 60_000)]).toEqual([["refused"], []]);
});

test("a manually raised NOSPACE alarm blocks puts until disarmed, and survives a snapshot", () => {
  const before = storeWith(quota(1e12), put, noSpace, noSpace);
  const store = new KvStore();
  const reader = store.restorer();
  for (const chunk of before.freeze().chunks()) if (chunk.length > 0) reader.feed(chunk);
  reader.commit();
  expect(store.alarms).toEqual([{ kind: "noSpace", member: "7", neededBytes: 0, raisedAt: 0 }]);
  expect(apply(store, put)).toMatchObject({ code: "NO_SPACE" });
  expect(apply(store, { ...put, type: "delete" })).toMatchObject({ deleted: 1 });
  apply(store, { ...noSpace, isOn: false });
  expect(apply(store, put).ok).toBe(true);
});

test("alarms are limited in number, need command format 3, and are cleared by a restore", () => {
  const many = Array.from({ length: 70 }, (_, at) => ({ ...noSpace, member: String(at) }));
  const store = storeWith(...many);
  expect(store.alarms).toHaveLength(64);
  expect([...encodeCommand(noSpace)]).toEqual([3, 17, 1, 0, 1, 0x37, 0]);
  apply(store, { type: "bump", revision: 5 });
  expect(store.alarms).toEqual([]);
});

const lock = { type: "alarm", isOn: true, kind: "import", member: "n1", neededBytes: 0 };
const locked = () => storeWith({ type: "format", format: 4 }, put, lock);

test("the import lock refuses writes and lease changes, also after a restore", () => {
  const store = new KvStore();
  const reader = store.restorer();
  for (const chunk of locked().freeze().chunks()) if (chunk.length > 0) reader.feed(chunk);
  reader.commit();
  const txn = (...success) => ({ type: "txn", compares: [], success, failure: [] });
  const writes = [
    put,
    { ...put, type: "delete" },
    txn(txn({ ...put, lease: { kind: "none" } })),
    { type: "grant", id: 7, ttlMs: 1_000 },
    { type: "revoke", id: 7 },
  ];
  for (const each of writes) expect(apply(store, each).code).toBe("IMPORT_IN_PROGRESS");
  expect(apply(store, txn()).ok).toBe(true);
  const imported = { type: "import", leases: [], revisions: [{ revision: 9, changes: [] }] };
  expect(apply(store, imported)).toMatchObject({ ok: true, revision: 9 });
  expect(encodeCommand(lock)[0]).toBe(4);
});

test("any node can release the import lock, and a refused write can then be retried", () => {
  const store = locked();
  const once = { type: "once", key: "attempt", command: put };
  expect(apply(store, once).code).toBe("IMPORT_IN_PROGRESS");
  apply(store, { ...lock, member: "n2", isOn: false });
  expect(apply(store, once).ok).toBe(true);
  apply(store, lock);
  expect(apply(store, once)).toMatchObject({ ok: true, isReplay: true });
});

test("the import lock expires 20 seconds after its last renewal", () => {
  const store = locked();
  apply(store, lock, 15_000);
  expect([apply(store, put, 34_999).ok, apply(store, put, 35_000).ok]).toEqual([false, true]);
});
