/** Planted bugs: a healthy majority beside lasting faults. */
import type { Mutation } from "../mutation.ts";

const follower = "src/core/raft/follower.ts";
const quota = "src/service/space/quota-manager.ts";
const takeover = "src/core/raft/takeover.ts";

export const liveness: readonly Mutation[] = [
  {
    id: "E18-no-takeover",
    breaks: "No follower replaces a leader that cannot commit.",
    edits: [{ file: takeover, from: " startTransfer(core, from);", to: " return;" }],
  },
  {
    id: "E18-takeover-without-quorum",
    breaks: "A follower asks for leadership although it could not be elected.",
    edits: [{ file: takeover, from: '=== "won"', to: '!== "lost"' }],
  },
  {
    id: "E18-hung-disk-supports",
    breaks: "A follower whose own disk hangs supports a takeover.",
    edits: [
      {
        file: takeover,
        from: 'commitTimer.phase === "writing" || core.writingMs(now) >= allowedMs',
        to: "false",
      },
    ],
  },
  {
    id: "E18-polls-delay-election",
    breaks: "After the leader has died, the polls of slow followers keep delaying their campaigns.",
    edits: [{ file: takeover, from: " || !core.hasLiveLeader", to: "" }],
    tests: ["test/verify/sim/sim.slow.test.ts"],
  },
  {
    id: "E18-idle-is-stalled",
    breaks: "A follower with nothing to commit supports a takeover.",
    edits: [{ file: takeover, from: " || last.index <= log.committed", to: "" }],
  },
  {
    id: "E18-slow-is-stalled",
    breaks: "A follower takes over from a leader whose disk is as slow as its own.",
    edits: [
      {
        file: takeover,
        from: "core.electionTimer.timeoutMs(commitTimer.equalDiskMs)",
        to: "core.electionTimer.timeoutMs()",
      },
    ],
  },
  {
    id: "E18-idle-leader-yields",
    breaks: "A leader with nothing to commit accepts a late request for a takeover.",
    edits: [{ file: takeover, from: "isAhead && isStalled", to: "isStalled" }],
  },
  {
    id: "E18-working-leader-yields",
    breaks: "A leader that is making progress accepts a request for a takeover.",
    edits: [{ file: takeover, from: "isAhead && isStalled", to: "isAhead" }],
  },
  {
    id: "E18-heard-leader-blocks",
    breaks: "A follower that hears a stalled leader refuses the poll.",
    edits: [{ file: follower, from: " || supportsTakeover", to: "" }],
  },
  {
    id: "E18-full-log-is-stalled",
    breaks: "A follower that waits for its own snapshot supports a takeover.",
    edits: [
      {
        file: follower,
        from: "return core.commitTimer.expectProgressBy(core.now);",
        to: "return;",
      },
    ],
  },
  {
    id: "E18-snapshot-is-no-progress",
    breaks: "Takeovers restart every long snapshot transfer.",
    edits: [
      {
        file: "src/core/driver/snapshots.ts",
        from: "core.now + core.electionTimer.timeoutMaxMs",
        to: "core.now",
      },
    ],
    tests: ["test/core/driver/snapshots.test.ts"],
  },
  {
    id: "E18-owed-snapshot-counts",
    breaks: "A hung leader stays while its only follower waits for a snapshot.",
    edits: [
      {
        file: "src/core/raft/leader.ts",
        from: "core.writingMs(now) >= core.electionTimer.timeoutMaxMs",
        to: "false",
      },
    ],
  },
  {
    id: "E18-past-stall-excuses",
    breaks: "After a stall of all disks, a hung leader stays three times as long again.",
    edits: [
      { file: "src/core/raft/commit-timer.ts", from: "longestMs + extensionMaxMs", to: "Infinity" },
    ],
  },
  {
    id: "E19-restart-waits-for-disk",
    breaks: "A node whose disk hangs admits no restarted peer.",
    edits: [
      {
        file: "src/core/driver/identity.ts",
        from: "this.durable.get(from)?.since === since",
        to: "this.durable.get(from) === this.known.get(from)",
      },
    ],
    tests: ["test/core/driver/identity.test.ts"],
  },
  {
    id: "E19-one-low-disk-stops-all",
    breaks: "One low disk stops the writes of a healthy majority.",
    edits: [{ file: quota, from: " && !this.#reachesSpace()", to: "" }],
    tests: ["test/service/space/quota-manager.test.ts"],
  },
  {
    id: "E19-low-leader-stays",
    breaks: "A leader without room for a snapshot keeps leading.",
    edits: [
      {
        file: "src/service/placement/placement.ts",
        from: 'if (capacity().isDiskLow) causes.push("low disk");',
        to: "",
      },
    ],
    tests: ["test/service/placement/placement.test.ts", "test/service/placement/policy.test.ts"],
  },
  {
    id: "E19-partitioned-leader-stays",
    breaks: "A leader that does not reach the members with space keeps leading.",
    edits: [
      {
        file: "src/service/placement/placement.ts",
        from: "now - tenure.startedAt >= timeouts.requestMs",
        to: "false",
      },
    ],
    tests: ["test/service/placement/placement.test.ts", "test/service/placement/policy.test.ts"],
  },
  {
    id: "M13-recovered-never-votes",
    breaks: "A node grants no vote after its recovery, although it still campaigns.",
    edits: [
      {
        file: follower,
        from: " || !mayGrant",
        to: " || !mayGrant || core.recoveredIndex !== null",
      },
    ],
    tests: ["test/verify/sim/sim.slow.test.ts"],
  },
];
