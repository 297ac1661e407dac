/** Planted bugs: undo and prefix quotas. */
import type { Mutation } from "../mutation.ts";

const steps = "src/client/undo/undo.ts";
const transactions = "src/client/undo/undo-transactions.ts";
const preview = "src/client/undo/undo-quotas.ts";

const tests = ["test/client/undo-model.slow.test.ts"];
const storeTests = ["test/core/kv/deleted-history.test.ts"];

export const undo: readonly Mutation[] = [
  {
    id: "N1-delete-evicts-itself",
    breaks: "The tombstones of a large delete count in full, so it evicts its own history.",
    edits: [
      {
        file: "src/core/kv/mvcc/history.ts",
        from: "return bytes - (count - counted) * VERSION_BYTES;",
        to: "return bytes;",
      },
    ],
    tests: storeTests,
  },
  {
    id: "N2-undo-in-key-order",
    breaks: "An undo writes in key order, and uses space before it frees it.",
    edits: [{ file: transactions, from: "const rank = rankOf(step);", to: "const rank = 0;" }],
    tests,
  },
  {
    id: "N3-preview-forgets-ttls",
    breaks: "The preview does not count the leases of TTLs against the cluster's quota.",
    edits: [{ file: preview, from: " + step.addedTtls * leaseBytes;", to: ";" }],
    tests,
  },
  {
    id: "N3-preview-forgets-use",
    breaks: "The preview compares only the growth of a prefix with its quota.",
    edits: [
      {
        file: preview,
        from: "return { keys: keys + (use?.keys ?? 0), bytes: bytes + (use?.bytes ?? 0) };",
        to: "return { keys, bytes };",
      },
    ],
    tests,
  },
  {
    id: "N4-ttl-is-forgotten",
    breaks: "The deadline of a deleted key's TTL is not kept, so an undo skips the key.",
    edits: [{ file: "src/core/kv/leases.ts", from: "    this.ended.record(lease);\n", to: "" }],
    tests,
  },
  {
    id: "N5-undo-moves-own-lock",
    breaks: "An undo treats the keys of Quorate's locks as data.",
    edits: [{ file: steps, from: "isOfEtcd || LOCK_KEY.test(key);", to: "isOfEtcd;" }],
    tests,
  },
  {
    id: "N5-undo-moves-etcd-lock",
    breaks: "An undo treats the keys of etcd's locks as data.",
    edits: [{ file: steps, from: "isOfEtcd || LOCK_KEY.test(key);", to: "LOCK_KEY.test(key);" }],
    tests,
  },
  {
    id: "N6-quota-checks-first-child",
    breaks: "A quota on each child checks only the first child that a transaction writes.",
    edits: [
      { file: "src/core/kv/prefix-growth.ts", from: "at = scope.next;", to: "at = total.next;" },
    ],
    tests: ["test/core/kv/usage-model.slow.test.ts"],
  },
  {
    id: "N7-undo-overwrites-later-value",
    breaks: "The undo of one change also restores a key that has changed since.",
    edits: [{ file: steps, from: " && !isSameState(left, now))", to: " && left === undefined)" }],
    tests: ["test/client/undo-change.slow.test.ts"],
  },
  {
    id: "N7-undo-touches-other-keys",
    breaks: "The undo of one change also covers the keys that it has not written.",
    edits: [
      { file: steps, from: "    if (!isChangedBy(revision, old, left)) continue;\n", to: "" },
    ],
    tests: ["test/client/undo-change.slow.test.ts"],
  },
];
