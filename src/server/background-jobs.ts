/** Starts Raft and all recurring work of a node. */
import { IDLE_CHECK_INTERVAL_MS, IdleCollector } from "./process/idle-collector.ts";
import { announceReady } from "./process/ready.ts";
import { allocatedBytes, startCollection } from "./process/garbage-collection.ts";
import { stopPretenuring } from "./process/v8-flags.ts";
import type { Gate } from "../service/gate.ts";
import { SCRUB_STEP_MS } from "../core/storage/scrub.ts";
import { startBackups } from "./backups.ts";
import type { Context } from "./context.ts";
import { startMemberDiscovery } from "./members/moved-members.ts";
import { publishPeerUrl } from "./members/own-membership.ts";
import { publishProfile } from "./members/own-profile.ts";
import { warnIfNoLeader, watchQuorum } from "./members/lost-quorum.ts";
import { watchMembers } from "./members/reachability.ts";
import type { NodeComponents } from "./components.ts";
import { startDivergenceCheck } from "./quarantine.ts";
import { statusMessage, stuckDiskMessage } from "./monitoring/status-messages.ts";
import { watchSpace } from "./monitoring/space-monitor.ts";

/** How often the other nodes are probed, which also refreshes their client URLs. */
const LIVENESS_INTERVAL_MS = 5_000;
/** How often each node fetches the reports of the others: see member-settings.ts. */
const REPORTS_INTERVAL_MS = 30_000;
const SELF_SIGNED_INTERVAL_MS = 5_000;

export function startBackgroundJobs(parts: NodeComponents, gate: Gate, context: Context): void {
  const { config, jobs, monitoring } = context;
  jobs.onStop(monitoring.loopMonitor.start());
  jobs.onStop(parts.opened.node.start(jobs.runDue));
  parts.service.start(jobs);
  startDivergenceCheck(parts, context);
  announceReady(() => gate.health.isReady, config.clientUrl, context);
  parts.service.whenCaughtUp(() => {
    stopPretenuring();
    parts.service.lag.startProbe(jobs);
  });
  watchQuorum(parts, gate, context);
  warnIfNoLeader(parts, gate, context);
  startMembershipJobs(parts, context);
  startMaintenanceJobs(parts, context);
}

function startMembershipJobs(parts: NodeComponents, context: Context): void {
  const { config, jobs, security } = context;
  const { peers, service } = parts;
  startMemberDiscovery(parts, { config, jobs, dispatcher: security.dispatcher });
  jobs
    .every("the liveness probe of members", LIVENESS_INTERVAL_MS, () => {
      for (const { id } of peers.members) void peers.probeLiveness(id);
    })
    .run();
  const poll = jobs.every("the poll of reports", REPORTS_INTERVAL_MS, async () => {
    await service.reports.refresh().done;
  });
  service.whenCaughtUp(poll.run);
  publishProfile(parts, context);
  if (!config.keepsRecordedPeerUrl) publishPeerUrl(parts, context);
  watchMembers(parts, context);
}

function startMaintenanceJobs(parts: NodeComponents, context: Context): void {
  const { config, log, jobs, backupTarget, security } = context;
  const { opened, service } = parts;
  watchSpace(parts, context);
  const { silenceMs } = service.timeouts;
  jobs.every("the disk check", silenceMs, () => {
    const { writingMs } = opened.node.status();
    if (writingMs >= silenceMs) log.warn(stuckDiskMessage(writingMs));
  });
  jobs.every("the scrub", SCRUB_STEP_MS, () => opened.scrub.step());
  jobs.every("the renewal of certificates", SELF_SIGNED_INTERVAL_MS, security.renewSelfSigned);
  const collector = new IdleCollector({
    activeMs: () => performance.eventLoopUtilization().active,
    allocatedBytes,
    dataBytes: () => parts.store.heldBytes + opened.raft.core.log.bytes,
    operations: () => parts.store.revision + service.load.reads.count,
    collect: startCollection,
  });
  jobs.every("the idle collection", IDLE_CHECK_INTERVAL_MS, () => collector.step());
  if (backupTarget !== null) startBackups(parts, backupTarget, context);
  if (config.statusSeconds > 0) {
    let logged = "";
    jobs.every("the status line", 1_000 * config.statusSeconds, () => {
      const status = statusMessage(opened.node.status(), service.storeStatus());
      if (status !== logged) log.info(status);
      logged = status;
    });
  }
}
