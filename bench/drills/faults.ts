/** The faults of the drills. Each works on Quorate and on etcd. */
import { setTimeout as sleep } from "node:timers/promises";
import { must } from "../../src/lib/assert.ts";
import type { ClusterOptions, ServerCluster } from "../etcd/cluster.ts";
import { delaySyncs, straceMissing } from "../etcd/slow-syncs.ts";
import { cpuLimitMissing, withCpuLimit } from "./cpu-limit.ts";
import { startGoLoad } from "./loads.ts";
import type { NameServer } from "./names.ts";
import type { Outcome } from "./report.ts";

/** As long as a lock's default TTL, so that a lock survives only if it is renewed meanwhile. */
const FAULT_MS = 10_000;
/** Just below the resolver's timeout. */
const SLOW_LOOKUP_MS = 4_000;
const CROWD = { clients: 1_000, waves: 3 } as const;
/** Long enough for several elections, and for a lock to need several renewals. */
const SLOW_DISK_MS = 20_000;
/** The limit also holds for `calmMs` before the burst, and after it. */
const BURST = { clients: 64, calmMs: 5_000 } as const;
/** The CPU limit of each node. */
const CORES = Number(process.env["CORES"] || 0.1);
/** Long enough for V8 to compile the code that the steady loads run. */
const WARM_UP_MS = 60_000;

interface Target {
  readonly cluster: ServerCluster;
  readonly leader: number;
  readonly names: NameServer;
  /** Takes the outcomes of the fault's own etcd clients. Only their failures count. */
  readonly onOutcomes: (outcomes: readonly Outcome[]) => void;
}

export interface Fault {
  readonly name: string;
  /** Whether the goal is that no client sees an error. */
  readonly isPlanned?: boolean;
  /** Whether the fault slows all members alike, so that a new leader would not help. */
  readonly slowsAll?: boolean;
  readonly options?: ClusterOptions;
  /** How long the steady loads run before the fault, if longer than usual. */
  readonly warmUpMs?: number;
  /** Returns why this machine cannot inject the fault, or null if it can. */
  missing?(): Promise<string | null>;
  inject(target: Target): Promise<void>;
}

async function killLeader({ cluster, leader }: Target): Promise<void> {
  await cluster.kill(leader);
  await sleep(FAULT_MS);
}

/** Delays each sync of the leader, or of all members. */
function slowDisks(name: string, syncMs: number, slowsAll: boolean): Fault {
  return {
    name,
    slowsAll,
    missing: straceMissing,
    async inject({ cluster, leader }) {
      const pids = cluster.pids.filter((_, at) => slowsAll || at === leader);
      const injectors = await Promise.all(pids.map((pid) => delaySyncs(cluster, pid, syncMs)));
      await sleep(SLOW_DISK_MS);
      await Promise.all(injectors.map((injector) => injector.detach()));
    },
  };
}

function cpuLimit(name: string): Fault {
  return {
    name,
    slowsAll: true,
    missing: cpuLimitMissing,
    inject: ({ cluster, onOutcomes }) =>
      withCpuLimit({ pids: cluster.pids, cores: CORES }, async () => {
        await sleep(BURST.calmMs);
        const finish = startGoLoad("burst", cluster.urls, BURST.clients);
        await sleep(FAULT_MS);
        onOutcomes(await finish());
        await sleep(BURST.calmMs);
      }),
  };
}

export const FAULTS: readonly Fault[] = [
  {
    name: "Rolling restart",
    isPlanned: true,
    async inject({ cluster }) {
      for (const at of cluster.urls.keys()) {
        await cluster.kill(at, "SIGTERM");
        cluster.start(at);
        await cluster.ready([at]);
      }
    },
  },
  { name: "Killed leader", inject: killLeader },
  {
    name: "Frozen leader",
    async inject({ cluster, leader }) {
      cluster.signal("SIGSTOP", [leader]);
      await sleep(FAULT_MS);
      cluster.signal("SIGCONT", [leader]);
    },
  },
  {
    name: "One-way link",
    options: { isPartitionable: true },
    async inject({ cluster, leader }) {
      cluster.dropTrafficTo(leader);
      await sleep(FAULT_MS);
      cluster.heal();
    },
  },
  {
    name: "Slow DNS, killed leader",
    options: { domain: "drill.test" },
    async inject(target) {
      target.names.delayMs = SLOW_LOOKUP_MS;
      await killLeader(target);
      target.names.delayMs = 0;
    },
  },
  {
    name: "1,000 reconnecting clients",
    async inject({ cluster, onOutcomes }) {
      const urls = [await cluster.leaderUrl()];
      for (let wave = 0; wave < CROWD.waves; wave++) {
        const finish = startGoLoad("crowd", urls, CROWD.clients);
        onOutcomes(await finish());
      }
    },
  },
  slowDisks("Leader's disk slow, 2 s", 2_000, false),
  {
    name: "Leader's disk hangs, follower restarts",
    missing: straceMissing,
    async inject({ cluster, leader }) {
      const pid = must(cluster.pids[leader], "the leader is not running");
      const follower = cluster.after(leader);
      await cluster.kill(follower, "SIGTERM");
      const injector = await delaySyncs(cluster, pid, SLOW_DISK_MS);
      cluster.start(follower);
      await sleep(SLOW_DISK_MS);
      await injector.detach();
    },
  },
  slowDisks("All disks slow, 0.7 s", 700, true),
  slowDisks("All disks slow, 2 s", 2_000, true),
  cpuLimit("CPU limit, new nodes"),
  { ...cpuLimit("CPU limit, warm nodes"), warmUpMs: WARM_UP_MS },
];
