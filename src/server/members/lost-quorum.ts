/** Tells the operator and the clients why a node has no leader. */
import { nodeClock } from "../../lib/clock.nodejs.ts";
import type { Gate } from "../../service/gate.ts";
import type { NodeComponents } from "../components.ts";
import { formatAddress } from "../config/values.ts";
import type { Context } from "../context.ts";
import { missingForQuorum } from "./quorum-probe.ts";
import type { WatchMembersOptions } from "./reachability.ts";

const CHECK_INTERVAL_MS = 1_000;
/** An election normally begins within this many election timeouts after the last contact. */
const SILENT_ELECTIONS = 2;

/** Probes the voters while no leader is in contact, to tell a lost quorum from a slow election. */
export function watchQuorum(parts: NodeComponents, gate: Gate, options: Context): void {
  const { log, jobs, config, monitoring, signal } = options;
  const { id } = parts.self;
  const silenceMs = (): number => parts.opened.node.status().lastContactMs ?? Infinity;
  const isSilent = (): boolean => silenceMs() > SILENT_ELECTIONS * config.electionMs;
  const needsLeader = (): boolean => isSilent() && !gate.isRetired;
  let lostAt: number | null = null;
  jobs.every("the quorum check", CHECK_INTERVAL_MS, async () => {
    const missing = needsLeader() ? await missingForQuorum(parts, config.electionMs) : [];
    const isLost = missing.length > 0 && needsLeader();
    const reason = `there is no quorum: ${id} cannot reach a majority of the voters`;
    gate.lostQuorum = isLost ? reason : null;
    // When a whole cluster stops, its last node always loses the quorum.
    if (signal.aborted) return;
    // Members start one after another, so a node that has never had a leader has lost nothing.
    if (isLost && lostAt === null && Number.isFinite(silenceMs())) {
      lostAt = nodeClock.now() - silenceMs();
      log.warn(`${reason}. Requests fail until more of these are available: ${missing.join(", ")}`);
      monitoring.eventLog.add(`${id} has lost the quorum`);
    } else if (lostAt !== null && !isSilent()) {
      const seconds = Math.round((nodeClock.now() - lostAt) / 1_000);
      const text = `${id} has a quorum again after ${seconds} s`;
      lostAt = null;
      log.info(text);
      monitoring.eventLog.add(text);
    }
  });
}

/** Warns if no leader contacts a node that has just started. */
export function warnIfNoLeader(
  { self, leaders, service, transport }: NodeComponents,
  gate: Gate,
  { log, jobs, config }: WatchMembersOptions,
): void {
  const from = nodeClock.now();
  const job = jobs.every("the wait for a leader", CHECK_INTERVAL_MS, () => {
    if (leaders.leader !== null || gate.isRetired) return job.cancel();
    // The refusal of an older peer has been logged, and a recovery would split its cluster.
    if (transport.hasOlderPeer) return;
    if (nodeClock.now() - from < service.timeouts.silenceMs) return;
    log.warn(
      `no leader has reached this node: can the others reach ${self.peerUrl}? It listens on ` +
        `${config.peerListen.map(formatAddress).join()}, and a majority must be running ` +
        "with its data. If that data is lost, see quorate recover --help",
    );
    job.cancel();
  });
}
