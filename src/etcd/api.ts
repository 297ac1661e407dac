/** All services of the etcd v3 API. */
import type { Backend } from "./backend.ts";
import { authHandlers } from "./auth.ts";
import { clusterHandlers } from "./cluster.ts";
import { electionHandlers } from "./election.ts";
import { type BoundMethod, served } from "./exchange.ts";
import { healthHandlers } from "./health.ts";
import { kvHandlers } from "./kv.ts";
import { leaseHandlers } from "./lease.ts";
import { lockHandlers } from "./lock.ts";
import { maintenanceHandlers } from "./maintenance.ts";
import { Election } from "./proto/election_pb.ts";
import { Auth, Cluster, KV, Lease, Maintenance, Watch } from "./proto/etcd_pb.ts";
import { Health } from "./proto/health_pb.ts";
import { Lock } from "./proto/lock_pb.ts";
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
    ...served(KV, kvHandlers(backend)),
    ...served(Watch, watchHandlers(backend, progressMs)),
    ...served(Lease, leaseHandlers(backend)),
    ...served(Cluster, clusterHandlers(backend, stableLeaderMs)),
    ...served(Maintenance, maintenanceHandlers(backend)),
    ...served(Auth, authHandlers(backend)),
    ...served(Lock, lockHandlers(backend)),
    ...served(Election, electionHandlers(backend)),
    ...served(Health, healthHandlers(backend)),
  ]);
}
