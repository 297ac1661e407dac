/** Handles this node's own address change, leadership transfer at shutdown, and removal. */
import type { Jobs } from "../../lib/jobs.nodejs.ts";
import { memberOf } from "../../core/raft/membership.ts";
import { internalCall } from "../../net/request/call.ts";
import { asServiceError, ServiceError } from "../../net/request/errors.ts";
import type { Gate } from "../../service/gate.ts";
import type { NodeComponents } from "../components.ts";
import type { PeerEvents } from "../peer-transport.ts";
import type { Config } from "../config/config.ts";
import type { Log } from "../process/log.ts";
import { throttled } from "../process/throttle.ts";

/** How often a node checks whether the configuration has its address. */
const CHECK_INTERVAL_MS = 1_000;
/** On a busy machine, the first transfer may take too long. */
const TRANSFER_ATTEMPTS = 2;

/** Changes the address of this node in the configuration, if --peer-url has changed. */
export function publishPeerUrl(
  { self, service, opened, peers }: NodeComponents,
  { log, jobs }: { readonly log: Log; readonly jobs: Jobs },
): void {
  let failures = 0;
  const warn = throttled((why: string) => {
    log.warn(`the cluster has not yet recorded that this node is at ${self.peerUrl}: ${why}`);
  });
  const publish = async (): Promise<void> => {
    const { configuration } = opened.node.currentMembers();
    const member = memberOf(configuration, self.id);
    if (member === undefined || member.peerUrl === self.peerUrl) return;
    // Include other moved members, because one of them may still be recorded at this address.
    const places = [...peers.moved, self];
    const moves = places.map(({ id, peerUrl }) => ({ type: "move", id, peerUrl }) as const);
    try {
      await service.members.change(moves, internalCall(service.timeouts.requestMs));
      log.info(`the cluster has recorded that this node is at ${self.peerUrl}`);
    } catch (error) {
      if (!(error instanceof ServiceError)) throw error;
      failures += 1;
      // The first failure is normal when several members move together.
      if (failures > 1) warn(error.message);
    }
  };
  jobs.every("the peer URL update", CHECK_INTERVAL_MS, publish);
}

/** Transfers leadership before shutdown, so that the cluster need not wait for an election. */
export async function resignLeadership(
  { opened, service }: NodeComponents,
  timeoutMs: number,
  log: Log,
): Promise<void> {
  for (let attempt = 1; attempt <= TRANSFER_ATTEMPTS; attempt++) {
    const { role, configuration } = opened.node.status();
    if (role !== "leader" || configuration.voters.length === 1) return;
    try {
      const call = internalCall(timeoutMs / TRANSFER_ATTEMPTS);
      const leader = await service.members.transfer(null, call);
      return log.info(`${leader} is the new leader`);
    } catch (error) {
      if (!(error instanceof ServiceError)) throw error;
      log.info(`no node took over leadership in time (${error.code})`);
    }
  }
}

/** A leader without a successor logs cluster time, so that its restart does not extend leases. */
export async function logClusterTime(
  { leaders, service, store }: NodeComponents,
  timeoutMs: number,
): Promise<void> {
  if (leaders.leader !== leaders.self || store.leases.size === 0) return;
  await service.write({ type: "clock" }, internalCall(timeoutMs)).catch(asServiceError);
}

interface Removable {
  readonly parts: NodeComponents;
  readonly gate: Gate;
  readonly peerEvents: PeerEvents;
}

/** Takes the node out of service when the cluster removes it. Resolves if it should then exit. */
export function retireOnRemoval(
  { parts, gate, peerEvents }: Removable,
  { config, log }: { readonly config: Pick<Config, "exitsWhenRemoved">; readonly log: Log },
): Promise<void> {
  const { promise: finished, resolve: finish } = Promise.withResolvers<void>();
  peerEvents.on("removed", (why) => {
    if (gate.removed !== null) return;
    const line =
      "this node was removed from the cluster: stop it, and move its data directory aside before " +
      "it joins again";
    gate.removed = line;
    gate.lostQuorum = null;
    log.error(`${line} (${why})`);
    parts.service.watches.close();
    parts.opened.node.retire();
    parts.service.onRemoved();
    if (!config.exitsWhenRemoved) return;
    // etcd's log lines, which scripts wait for.
    log.warn({ error: "the member has been permanently removed from the cluster" }, "server error");
    log.warn("data-dir used by this member must be removed");
    finish();
  });
  return finished;
}
