/** What a node does about its own membership: when its address changes, it stops, or is removed. */
import { nodeClock } from "../../lib/node-clock.ts";
import { memberOf } from "../../raft/membership.ts";
import { ownCall } from "../../request/call.ts";
import { ServiceError } from "../../request/errors.ts";
import type { Gate } from "../../service/gate.ts";
import type { Parts } from "../assemble.ts";
import type { Config } from "../../config/config.ts";
import type { Log } from "../../process/log.ts";
import { oneAtATime } from "../../process/single-flight.ts";
import { throttled } from "../../process/throttle.ts";

/** How often a node checks whether the configuration has its address. */
const LOOK_MS = 1_000;
/** The timeout of the change. */
const CHANGE_MS = 5_000;
/** The timeout for another node to become leader. */
const TRANSFER_MS = 2_000;
/** On a busy machine, the first transfer may take too long. */
const TRANSFERS = 2;

/**
 * Changes the address of this node in the configuration, if its operator has changed --peer-url.
 * Returns how to stop.
 */
export function keepPeerUrl({ self, service, opened, peers }: Parts, log: Log): () => void {
  let failures = 0;
  const tell = throttled((why: string) => {
    log.warn(`the cluster has not yet recorded that this node is at ${self.peerUrl}: ${why}`);
  });
  const look = async (): Promise<void> => {
    const { configuration } = opened.node.currentMembers();
    const member = memberOf(configuration, self.id);
    if (member === undefined || member.peerUrl === self.peerUrl) return;
    // The configuration may have another member at this address, which has moved too.
    const places = [...peers.moved, self];
    const moves = places.map(({ id, peerUrl }) => ({ type: "move", id, peerUrl }) as const);
    try {
      await service.members.change(moves, ownCall(CHANGE_MS));
      log.info(`the cluster has recorded that this node is at ${self.peerUrl}`);
    } catch (error) {
      if (!(error instanceof ServiceError)) throw error;
      failures += 1;
      // Members that move together have to wait for each other.
      if (failures > 1) tell(error.message);
    }
  };
  return nodeClock.every(LOOK_MS, oneAtATime(look));
}

/** Transfers leadership before this node stops, so that nobody has to wait for an election. */
export async function resignLeadership({ opened, service }: Parts, log: Log): Promise<void> {
  for (let attempt = 1; attempt <= TRANSFERS; attempt++) {
    const { role, configuration } = opened.node.status();
    if (role !== "leader" || configuration.voters.length === 1) return;
    try {
      const leader = await service.members.transfer(null, ownCall(TRANSFER_MS));
      return log.info(`${leader} is the new leader`);
    } catch (error) {
      if (!(error instanceof ServiceError)) throw error;
      log.info(`no node took over leadership in time (${error.code})`);
    }
  }
}

/**
 * `onRemoved` takes the node out of service after the cluster has removed it. `finished` resolves
 * then if the node is to exit, as etcd does. `parts`: null before the node has started.
 */
export function onRemoval(
  target: () => { readonly parts: Parts | null; readonly gate: Gate },
  { config, log }: { readonly config: Pick<Config, "exitsWhenRemoved">; readonly log: Log },
) {
  const { promise: finished, resolve: finish } = Promise.withResolvers<void>();
  const onRemoved = (why: string) => {
    const { parts, gate } = target();
    if (gate.removed !== null) return;
    const line =
      "this node was removed from the cluster: stop it, and move its data directory aside before " +
      "it joins again";
    gate.removed = line;
    log.error(`${line} (${why})`);
    parts?.service.watches.close();
    parts?.opened.node.retire();
    parts?.service.depart();
    if (!config.exitsWhenRemoved) return;
    // Scripts wait for these lines of etcd.
    log.warn({ error: "the member has been permanently removed from the cluster" }, "server error");
    log.warn("data-dir used by this member must be removed");
    finish();
  };
  return { onRemoved, finished };
}
