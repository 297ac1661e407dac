/**
 * Finds out whether a swap is waiting for this member although it has no data from etcd. Such a
 * member waits for the others in turn, so only the operator can end the wait.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { asCallError, PeerCallError } from "../../../net/peer/sending/peer-link.ts";
import { createBootstrapTransport } from "../bootstrap-transport.ts";
import { newIncarnation } from "../local-identity.ts";
import { GIVE_UP, SWAP_ADVICE } from "./advice.ts";
import { AWAITED_REPLY } from "./status.ts";
import type { SwapOptions } from "./swap.ts";

const POLL_INTERVAL_MS = 2_000;
const WHAT = "the end of a swap that needs this member, which has no data from etcd";
const ADVICE = `${SWAP_ADVICE.lost}. ${GIVE_UP}`;

export interface EmptiedMemberOptions extends Pick<SwapOptions, "config" | "security" | "log"> {
  readonly isStarting: () => boolean;
  readonly onWaiting: SwapOptions["onWaiting"];
}

/** Asks the members of --initial-cluster until one waits for this member, or startup ends. */
export async function reportIfSwapWaits(options: EmptiedMemberOptions): Promise<void> {
  const { log, isStarting, onWaiting } = options;
  for (;;) {
    await sleep(POLL_INTERVAL_MS, undefined, { ref: false });
    if (!isStarting()) return;
    if (!(await isAwaited(options)) || !isStarting()) continue;
    log.warn(`waiting for ${WHAT}. ${ADVICE}`);
    return onWaiting(WHAT, ADVICE);
  }
}

async function isAwaited(options: EmptiedMemberOptions): Promise<boolean> {
  const { name, initialCluster } = options.config;
  const others = new Map([...(initialCluster ?? [])].filter(([id]) => id !== name));
  const self = { cluster: "unknown", id: name, incarnation: newIncarnation() };
  const transport = createBootstrapTransport(self, options);
  transport.setPeers(others);
  const replies = await Promise.all(
    [...others.keys()].map((peer) =>
      transport.calls.swap(peer, "", transport.callTimeoutMs).catch(asCallError),
    ),
  );
  await transport.close();
  return replies.some((reply) => !(reply instanceof PeerCallError) && AWAITED_REPLY.equals(reply));
}
