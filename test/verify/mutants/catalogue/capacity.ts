/** Planted bugs: quotas and full disks. */
import type { Mutation } from "../mutation.ts";

const keeper = "src/service/space/quota-manager.ts";
const quota = "src/core/kv/quota.ts";

export const capacity: readonly Mutation[] = [
  {
    id: "W4-restored-without-space",
    breaks: "A restore reports success although the disk has no space for the backup.",
    edits: [
      {
        file: "src/server/bootstrap/initial-state.ts",
        from: "if (snapshot === null) {",
        to: "if (snapshot === undefined) {",
      },
    ],
    tests: ["test/server/offline/restore.e2e.test.ts"],
  },
  {
    id: "Q1-quota-beyond-memory",
    breaks: "A quota that exceeds the node's memory causes no warning.",
    edits: [
      {
        file: "src/server/config/sizing.ts",
        from: "bytes <= most) return null;",
        to: "bytes > 0) return null;",
      },
    ],
    tests: ["test/server/config/sizing.test.ts"],
  },
  {
    id: "Q1-full-is-not-full",
    breaks: "Writes that add data are accepted beyond the quota.",
    edits: [{ file: quota, from: " + added <= quota.bytes", to: " <= quota.bytes" }],
    tests: ["test/core/kv/quota.test.ts"],
  },
  {
    id: "Q1-kept-history-is-free",
    breaks: "History that only clients may compact does not count against the quota.",
    edits: [{ file: quota, from: "liveBytes + historyBytes +", to: "liveBytes +" }],
    tests: ["test/core/kv/quota.test.ts"],
  },
  {
    id: "Q1-last-delete-counts-for-good",
    breaks: "With kept history, a cluster stays full after a delete of all keys and a compaction.",
    edits: [{ file: quota, from: "keyspace.compactableBytes", to: "keyspace.historyBytes" }],
    tests: ["test/core/kv/quota.test.ts"],
  },
  {
    id: "Q1-nothing-can-be-deleted",
    breaks: "At the quota, deletes are refused too.",
    edits: [
      {
        file: quota,
        from: 'case "prefixQuota":\n      return 0;',
        to: 'case "prefixQuota":\n      return FIXED_RULES.leaseBytes;',
      },
    ],
    tests: ["test/core/kv/quota.test.ts"],
  },
  {
    id: "Q1-space-of-the-past",
    breaks: "A lagging node refuses a write although space has been freed.",
    edits: [
      {
        file: "src/service/writes.ts",
        from: "readBarrier.waitForReadIndex(this.deadline).then(decide);",
        to: "Promise.resolve().then(decide);",
      },
    ],
    tests: ["test/service/writes.test.ts"],
  },
  {
    id: "Q1-history-does-not-give-way",
    breaks: "History is not trimmed to its share of the quota.",
    edits: [
      {
        file: quota,
        from: "if (keyspace.historyBytes <= most) return null;",
        to: "if (most > 0) return null;",
      },
    ],
    tests: ["test/core/kv/quota.test.ts"],
  },
  {
    id: "Q1-large-delete-stays",
    breaks: "The versions removed by one large delete stay in memory, and are not counted.",
    edits: [
      {
        file: "src/core/kv/mvcc/history.ts",
        from: "this.revisionAt(this.locate(position)) + 1;",
        to: "this.revisionAt(this.locate(position));",
      },
    ],
    tests: ["test/core/kv/quota.test.ts"],
  },
  {
    id: "Q1-gone-leases-count",
    breaks: "Leases whose keys were all deleted still count against the quota.",
    edits: [
      {
        file: "src/core/kv/store.ts",
        from: "!this.state.leases.isFullyDetached || hasAmpleSpace",
        to: "hasAmpleSpace",
      },
    ],
    tests: ["test/core/kv/quota.test.ts"],
  },
  {
    id: "Q1-restored-without-quota",
    breaks:
      "A node that was restored from a snapshot has no quota, and accepts what others refuse.",
    edits: [
      {
        file: "src/core/kv/snapshot/reader.ts",
        from: "this.quota = decodeQuota(source);",
        to: "decodeQuota(source);",
      },
    ],
    tests: ["test/core/kv/quota.test.ts"],
  },
  {
    id: "Q1-largest-member-decides",
    breaks: "The quota follows the member with the most memory.",
    edits: [{ file: keeper, from: "Math.min(...capacities", to: "Math.max(...capacities" }],
    tests: ["test/service/space/quota-manager.test.ts"],
  },
  {
    id: "W4-low-disk-is-forgotten",
    breaks: "A new leader clears the low-disk flag before all members have responded.",
    edits: [
      { file: keeper, from: "isComplete ? capacities : [...capacities, quota]", to: "capacities" },
    ],
    tests: ["test/service/space/quota-manager.test.ts"],
  },
];
