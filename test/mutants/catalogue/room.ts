/** Planted bugs: quotas and full disks. */
import type { Mutation } from "../mutation.ts";

const keeper = "src/cluster/quota-manager.ts";
const quota = "src/kv/quota.ts";

export const room: readonly Mutation[] = [
  {
    id: "W4-restored-without-space",
    breaks: "A backup that a disk has no space for is said to be restored there.",
    edits: [
      {
        file: "src/bootstrap/first-state.ts",
        from: "if (snapshot === null) {",
        to: "if (snapshot === undefined) {",
      },
    ],
    tests: ["test/bootstrap/restore.e2e.test.ts"],
  },
  {
    id: "Q1-quota-beyond-memory",
    breaks: "Nobody is warned of a quota that needs more memory than the node has.",
    edits: [
      {
        file: "src/config/sizing.ts",
        from: "bytes <= most) return null;",
        to: "bytes > 0) return null;",
      },
    ],
    tests: ["test/config/sizing.test.ts"],
  },
  {
    id: "Q1-full-is-not-full",
    breaks: "Where the memory for data is used up, more is added all the same.",
    edits: [{ file: quota, from: " + added <= quota.bytes", to: " <= quota.bytes" }],
    tests: ["test/kv/quota.test.ts"],
  },
  {
    id: "Q1-kept-history-is-free",
    breaks: "History that only clients may compact does not count against the quota.",
    edits: [{ file: quota, from: "liveBytes + historyBytes +", to: "liveBytes +" }],
    tests: ["test/kv/quota.test.ts"],
  },
  {
    id: "Q1-last-delete-counts-for-good",
    breaks: "With kept history, a cluster stays full after a delete of all keys and a compaction.",
    edits: [{ file: quota, from: "keyspace.compactableBytes", to: "keyspace.historyBytes" }],
    tests: ["test/kv/quota.test.ts"],
  },
  {
    id: "Q1-nothing-can-be-deleted",
    breaks: "Where there is no room, deletes are refused like all else.",
    edits: [
      {
        file: quota,
        from: 'return type === "grant" ? FIXED.leaseBytes : 0;',
        to: "return FIXED.leaseBytes;",
      },
    ],
    tests: ["test/kv/quota.test.ts"],
  },
  {
    id: "Q1-space-of-the-past",
    breaks: "A node that is behind refuses a write for a lack of space that has ended.",
    edits: [
      {
        file: "src/service/writes.ts",
        from: "readBarrier.waitForReadIndex(this.#deadline).then(decide);",
        to: "Promise.resolve().then(decide);",
      },
    ],
    tests: ["test/service/writes.test.ts"],
  },
  {
    id: "Q1-history-does-not-give-way",
    breaks: "History takes as much memory as it likes beside a quota.",
    edits: [
      {
        file: quota,
        from: "if (keyspace.historyBytes <= most) return;",
        to: "if (most > 0) return;",
      },
    ],
    tests: ["test/kv/quota.test.ts"],
  },
  {
    id: "Q1-large-delete-stays",
    breaks: "All that one change has deleted stays in memory, and counts as nothing.",
    edits: [
      {
        file: "src/kv/mvcc/history.ts",
        from: "return revisionAt(block, at) + 1;",
        to: "return revisionAt(block, at);",
      },
    ],
    tests: ["test/kv/quota.test.ts"],
  },
  {
    id: "Q1-gone-leases-count",
    breaks: "Writes are refused for the space of leases whose keys were all deleted.",
    edits: [
      {
        file: "src/kv/store.ts",
        from: "!this.state.leases.isFullyDetached || hasAmpleSpace",
        to: "hasAmpleSpace",
      },
    ],
    tests: ["test/kv/quota.test.ts"],
  },
  {
    id: "Q1-restored-without-quota",
    breaks:
      "A node that was restored from a snapshot has no quota, and accepts what others refuse.",
    edits: [
      {
        file: "src/kv/snapshot/reader.ts",
        from: "this.quota = decodeQuota(source);",
        to: "decodeQuota(source);",
      },
    ],
    tests: ["test/kv/quota.test.ts"],
  },
  {
    id: "Q1-largest-member-decides",
    breaks: "The quota is what the member with the most memory can hold.",
    edits: [{ file: keeper, from: "Math.min(...capacities", to: "Math.max(...capacities" }],
    tests: ["test/cluster/quota-manager.test.ts"],
  },
  {
    id: "W4-low-disk-is-forgotten",
    breaks:
      "A new leader lets writes go on before it has heard whether the disk of a member is low.",
    edits: [
      { file: keeper, from: "isComplete ? capacities : [...capacities, quota]", to: "capacities" },
    ],
    tests: ["test/cluster/quota-manager.test.ts"],
  },
  {
    id: "Q1-leased-keys-count-half",
    breaks: "The name of a key with a lease is in memory twice, and counts once.",
    edits: [
      {
        file: "src/kv/commands/changes.ts",
        from: "leases.attach(attachedTo, version.key);",
        to: "leases.attach(attachedTo, key);",
      },
    ],
    tests: ["test/kv/quota.test.ts"],
  },
];
