/** Every type of command respects both quotas and the import lock, judged by its effects. */
import { describe, expect, test } from "vitest";
import type { Command } from "../../../src/core/kv/commands/command.ts";
import { COMMAND_TRAITS } from "../../../src/core/kv/commands/traits.ts";
import { FORMAT } from "../../../src/core/kv/format.ts";
import { KvStore } from "../../../src/core/kv/store.ts";
import { apply, compact, del, key, put } from "./fixtures.ts";

const write = put("p/new", "v");
const imported = { ...write, version: 1, createRevision: 9, lease: 0 };
const limit = { type: "set", prefix: key("p/"), isPerChild: false, bytesMax: null, keysMax: 1 };

/** Each example does as much as its type can: it adds data, and a key under `p/`. */
const EXAMPLES: Record<Command["type"], Command> = {
  put: write,
  delete: del("p/old"),
  txn: { type: "txn", compares: [], success: [{ ...write, lease: { kind: "none" } }], failure: [] },
  grant: { type: "grant", id: 8, ttlMs: 60_000 },
  revoke: { type: "revoke", id: 7 },
  import: { type: "import", leases: [], revisions: [{ revision: 9, changes: [imported] }] },
  prefixQuota: { type: "prefixQuota", change: limit },
  auth: { type: "auth", change: { type: "addRole", role: "reader" } },
  once: { type: "once", key: "retry", command: write },
  as: { type: "as", author: { user: "app", authRevision: 1 }, command: write },
  compact: compact(2),
  clock: { type: "clock" },
  renew: { type: "renew", ids: [7] },
  expire: { type: "expire", ids: [7] },
  bump: { type: "bump", revision: 100 },
  quota: { type: "quota", bytes: 2 ** 30, isDiskLow: false },
  format: { type: "format", format: FORMAT },
  alarm: { type: "alarm", kind: "import", member: "n1", neededBytes: 0, isOn: true },
  time: { type: "time", unixMs: 1_000 },
};

function newStore(): KvStore {
  const store = new KvStore();
  const leased = { ...put("p/old", "v"), lease: { kind: "lease", id: 7 } };
  apply(store, EXAMPLES.format, { type: "grant", id: 7, ttlMs: 60_000 }, leased);
  return store;
}

describe.each(Object.keys(COMMAND_TRAITS))("the command %s", (type) => {
  /** The command is refused after `guard` exactly if it would otherwise raise the measure. */
  function expectGuard(guard: Command, code: string, measure: (store: KvStore) => number): void {
    expect(EXAMPLES[type]?.type, "add an example of this type").toBe(type);
    const [free, guarded] = [newStore(), newStore()];
    const before = measure(free);
    expect(apply(free, EXAMPLES[type])).toMatchObject({ ok: true });
    const expected = measure(free) > before ? { ok: false, code } : { ok: true };
    expect(apply(guarded, guard, EXAMPLES[type])).toMatchObject(expected);
    expect(measure(guarded)).toBeLessThanOrEqual(before);
  }

  test("respects the cluster's quota", () => {
    const full = { ...EXAMPLES.quota, bytes: newStore().usedBytes };
    expectGuard(full, "NO_SPACE", (store) => store.usedBytes);
  });

  test("respects a prefix quota", () => {
    const range = { key: key("p/"), end: key("p0") };
    expectGuard(EXAMPLES.prefixQuota, "NO_SPACE", (store) => store.sumsOf(range).count);
  });

  // An import holds the lock, and the bump after a restore clears it.
  if (type === "import" || type === "bump") return;
  test("takes no revision or lease id during an import", () => {
    const taken = (store: KvStore) => store.revision + Number(store.leases.get(8) !== null);
    expectGuard(EXAMPLES.alarm, "IMPORT_IN_PROGRESS", taken);
  });
});

test.each([
  ["a failed condition", put("p/new", "v", { target: "version", relation: "=", number: 3 })],
  ["a missing lease", { ...write, lease: { kind: "lease", id: 99 } }],
])("a put reports %s before a prefix quota", (_what, command) => {
  const refusal = apply(newStore(), command);
  expect(refusal.ok).toBe(false);
  expect(apply(newStore(), EXAMPLES.prefixQuota, command)).toEqual(refusal);
});
