/** All services of the etcd v3 API. */
import type { Backend } from "./backend.ts";
import { authHandlers } from "./auth.ts";
import { clusterHandlers } from "./cluster.ts";
import { electionHandlers } from "./election.ts";
import { type BoundMethod, bindService } from "./exchange.ts";
import { healthHandlers } from "./health.ts";
import { kvHandlers } from "./kv.ts";
import { leaseHandlers } from "./lease.ts";
import { lockHandlers } from "./lock.ts";
import { maintenanceHandlers } from "./maintenance.ts";
import { Election } from "../proto/election_pb.ts";
import { Auth, Cluster, KV, Lease, Maintenance, Watch } from "../proto/etcd_pb.ts";
import { Health } from "../proto/health_pb.ts";
import { Lock } from "../proto/lock_pb.ts";
import { watchHandlers } from "./watch.ts";

export interface ApiOptions {
  /** The interval of progress notifications for idle watches that request them. */
  readonly progressMs: number;
  /** How long the leader must have been stable before a voter is added or removed. */
  readonly stableLeaderMs: number;
}

/** Returns the methods, keyed by gRPC path. */
export function etcdApi(backend: Backend, options: ApiOptions): ReadonlyMap<string, BoundMethod> {
  const { progressMs, stableLeaderMs } = options;
  return new Map([
    ...bindService(KV, kvHandlers(backend)),
    ...bindService(Watch, watchHandlers(backend, progressMs)),
    ...bindService(Lease, leaseHandlers(backend)),
    ...bindService(Cluster, clusterHandlers(backend, stableLeaderMs)),
    ...bindService(Maintenance, maintenanceHandlers(backend)),
    ...bindService(Auth, authHandlers(backend)),
    ...bindService(Lock, lockHandlers(backend)),
    ...bindService(Election, electionHandlers(backend)),
    ...bindService(Health, healthHandlers(backend)),
  ]);
}
