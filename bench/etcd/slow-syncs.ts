/** Delays the syncs of a running node. strace also slows all of its other system calls. */
import { canInject, FaultInjector } from "../../test/integration/fault-injector.ts";
import { ETCD, type ServerCluster } from "./cluster.ts";

/** Returns why this machine cannot delay syncs, or null if it can. */
export async function straceMissing(): Promise<string | null> {
  return canInject() ? null : "strace is missing, or may not trace processes";
}

export function delaySyncs(
  cluster: ServerCluster,
  pid: number,
  ms: number,
): Promise<FaultInjector> {
  // Quorate's writes with an offset use O_DSYNC. etcd's are followed by a separate sync.
  const calls = `fsync,fdatasync${cluster.kind === ETCD ? "" : ",pwrite64,pwritev"}`;
  return FaultInjector.attachToAll(pid, calls, `delay_enter=${ms * 1_000}`);
}
