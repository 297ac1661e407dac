/** The faults of the drills. Each works on Quorate and on etcd. */
import { setTimeout as sleep } from "node:timers/promises";
import type { ClusterOptions, ServerCluster } from "../etcd/cluster.ts";
import { startGoLoad } from "./loads.ts";
import type { NameServer } from "./names.ts";
import type { Outcome } from "./report.ts";

/** As long as a lock's default TTL, so that a lock survives only if it is renewed meanwhile. */
const FAULT_MS = 10_000;
/** Just below the resolver's timeout. */
const SLOW_LOOKUP_MS = 4_000;
const CROWD = { clients: 1_000, waves: 3 } as const;

interface Target {
  readonly cluster: ServerCluster;
  readonly leader: number;
  readonly names: NameServer;
  /** Counts failed requests of the fault's own etcd clients. */
  readonly onFailure: (outcome: Outcome) => void;
}

export interface Fault {
  readonly name: string;
  /** Whether the goal is that no client sees an error. */
  readonly isPlanned?: boolean;
  readonly options?: ClusterOptions;
  inject(target: Target): Promise<void>;
}

async function killLeader({ cluster, leader }: Target): Promise<void> {
  await cluster.kill(leader);
  await sleep(FAULT_MS);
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
    async inject({ cluster, onFailure }) {
      const urls = [await cluster.leaderUrl()];
      for (let wave = 0; wave < CROWD.waves; wave++) {
        const finish = startGoLoad("crowd", urls, CROWD.clients);
        for (const outcome of await finish()) if (outcome.error !== null) onFailure(outcome);
      }
    },
  },
];
