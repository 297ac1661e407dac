/** Planted bugs: cluster time in heartbeats and votes. */
import type { Mutation } from "../mutation.ts";

export const clusterTime: readonly Mutation[] = [
  {
    id: "X8-time-only-from-log",
    breaks: "A new leader continues from the last entry, so a failover extends leases.",
    edits: [
      {
        file: "src/core/raft/leader.ts",
        from: "core.times.after(core.log)",
        to: "core.log.lastTime",
      },
    ],
    tests: ["test/verify/sim/idle-lease.slow.test.ts"],
  },
  {
    id: "X8-heartbeat-time-ignored",
    breaks: "A follower does not keep the time of a heartbeat.",
    edits: [
      {
        file: "src/core/raft/follower.ts",
        from: "core.times.note(m.term, m.time, core.log);",
        to: "",
      },
    ],
    tests: ["test/verify/sim/idle-lease.slow.test.ts"],
  },
  {
    id: "X8-vote-time-ignored",
    breaks: "A candidate that has missed heartbeats does not learn the time from its voters.",
    edits: [
      {
        file: "src/core/raft/candidate.ts",
        from: "core.times.note(core.log.lastTerm, m.time, core.log);",
        to: "",
      },
    ],
    tests: ["test/verify/sim/idle-lease.slow.test.ts"],
  },
  {
    id: "X8-election-counts",
    breaks: "A new leader adds the longest election to the time, so leases end early.",
    edits: [
      {
        file: "src/core/raft/leader.ts",
        from: "core.times.after(core.log)",
        to: "core.times.after(core.log) + 2 * core.options.electionMs",
      },
    ],
    tests: ["test/verify/sim/idle-lease.slow.test.ts"],
  },
  {
    id: "X8-time-never-logged",
    breaks: "A restart of all nodes loses all the time since the last write.",
    edits: [
      {
        file: "src/service/leases.ts",
        from: "end === null && leases.size === 0",
        to: "end === null",
      },
    ],
    tests: ["test/verify/sim/idle-lease.slow.test.ts"],
  },
  {
    id: "X8-time-of-any-term",
    breaks: "A new leader continues from the time of a leader whose entries it lacks.",
    edits: [
      {
        file: "src/core/raft/announced-times.ts",
        from: "this.of(lastTerm) ?? 0",
        to: "...this.byTerm.values()",
      },
    ],
    tests: ["test/core/raft/cluster-time.test.ts"],
  },
  {
    id: "X8-pause-announced",
    breaks: "A heartbeat announces a pause that the leader then takes back.",
    edits: [
      {
        file: "src/core/raft/leader.ts",
        from: "core.times.of(core.term)",
        to: "core.clusterTime()",
      },
    ],
    tests: ["test/core/raft/cluster-time.test.ts"],
  },
];
