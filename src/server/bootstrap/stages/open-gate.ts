/**
 * Opens a started node to clients once it has caught up with a leader, and so has current
 * permissions. Without a quorum, the node opens once it has restored the state that it served
 * before. If it can do neither, it serves only its status. So does a node that would be open to
 * other machines, until authentication is enabled.
 */
import { setTimeout as sleep } from "node:timers/promises";
import type { Config } from "../../config/config.ts";
import { timeoutsFor } from "../../../lib/timeouts.ts";
import { hasRestoredState, isReplaying } from "../../../core/driver/restart.ts";
import type { Jobs } from "../../../lib/jobs.nodejs.ts";
import { callWithTimeout, internalCall } from "../../../net/request/call.ts";
import { asServiceError, ServiceError } from "../../../net/request/errors.ts";
import type { Gate } from "../../../service/gate.ts";
import { publicClusterId } from "../../members/cluster-id.ts";
import type { NodeComponents } from "../../components.ts";
import { canReachQuorum } from "../../members/quorum-probe.ts";
import { protectionToWaitFor } from "../../insecure-ports.ts";
import type { Log } from "../../process/log.ts";

interface Options {
  readonly config: Config;
  readonly jobs: Jobs;
  readonly log: Pick<Log, "error">;
}

/** Requests queue for this many election timeouts, and then fail with the reason for the wait. */
const QUEUE_ELECTIONS = 4;
/** More than one, because a single probe can fail while a busy process opens its connections. */
const FAILED_PROBES_MIN = 2;

export function openGate(gate: Gate, parts: NodeComponents, options: Options): void {
  const { service, opened } = parts;
  const { config, jobs, log } = options;
  const defer = (run: () => void) => service.scheduler.defer("requests queued during startup", run);
  queueRequests(gate, defer, QUEUE_ELECTIONS * config.electionMs);
  gate.waitsFor = "a leader, to confirm current permissions";
  let isCaughtUp = false;
  let failedProbes = 0;
  let mayLackData = false;
  // Null once the gate has opened, so that `auth disable` never stops a node that runs.
  let protection = protectionToWaitFor(config);
  const open = () => {
    if (protection !== null && !parts.store.users.isEnabled) {
      if (gate.needsOperator) return;
      gate.needsOperator = true;
      gate.waitsFor = protection;
      log.error(`this node serves no clients, and is ${gate.waitingMessage}`);
      return gate.serve(service, defer);
    }
    protection = null;
    gate.needsOperator = false;
    opened.node.commitRecorder.start();
    gate.waitsFor = null;
    gate.serve(service, defer);
  };
  const openWhenProtected = () => {
    open();
    if (!gate.needsOperator) return;
    const job = jobs.every("the wait for authentication", config.heartbeatMs, () => {
      open();
      if (!gate.needsOperator) job.cancel();
    });
  };
  const probe = jobs.every("the quorum probe", config.electionMs, async () => {
    if (gate.service === null || gate.needsOperator) {
      failedProbes = (await canReachQuorum(parts, config.electionMs)) ? 0 : failedProbes + 1;
      const isAlone = failedProbes >= FAILED_PROBES_MIN && !isReplaying(opened);
      // A quarantined or removed node never catches up. The gate lets only status requests pass.
      if (isCaughtUp || !(isAlone || gate.isRetired) || mayLackPermissions(parts)) return;
      if (passwordToSet(parts, options) !== null) return;
    }
    // Probing continues after the gate opens, because a peer may reveal a rollback later. After a
    // rollback, the gate reopens only once the node has caught up with a leader.
    mayLackData ||= !hasRestoredState(opened);
    if (!mayLackData) return open();
    gate.needsOperator = false;
    gate.waitsFor = "a leader, as this node may lack data that it has served before";
    gate.serve(service, defer);
  });
  probe.run();
  service.whenCaughtUp(() => {
    isCaughtUp = true;
    probe.cancel();
    void initializeCluster(gate, parts, options).then((isDone) => isDone && openWhenProtected());
  });
}

function queueRequests(gate: Gate, defer: (run: () => void) => void, timeoutMs: number): void {
  const waiting: (() => void)[] = [];
  const release = () => {
    clearTimeout(timer);
    gate.catchingUp = null;
    for (const run of waiting.splice(0)) defer(run);
  };
  const timer = setTimeout(release, timeoutMs).unref();
  gate.catchingUp = () => new Promise((resolve) => waiting.push(resolve));
  gate.whenStarted(release);
}

/** After a crash, an auth command that is not reapplied yet may already have been in effect. */
function mayLackPermissions({ opened, store }: NodeComponents): boolean {
  if (opened.commit?.isFinal === true && !isReplaying(opened)) return false;
  return opened.raft.core.log.hasUnappliedCommand((command) => store.typeOf(command) === "auth");
}

/** `--root-password`, as long as authentication is disabled. */
function passwordToSet({ store }: NodeComponents, { config }: Options): string | null {
  return store.users.isEnabled ? null : config.rootPassword;
}

/** Proposes what must precede the first client. Resolves to false if the node stops first. */
async function initializeCluster(
  gate: Gate,
  parts: NodeComponents,
  options: Options,
): Promise<boolean> {
  const { service, leaders } = parts;
  const { config, jobs } = options;
  const timeoutMs = timeoutsFor(config.electionMs).requestMs;
  while (publicClusterId(parts) === null || passwordToSet(parts, options) !== null) {
    if (jobs.signal.aborted || leaders.isRemoved) return false;
    // The first command sets the cluster id, and the leader may have failed before proposing one.
    // Authentication is enabled anonymously, so that only the first of several nodes succeeds.
    const proposal =
      publicClusterId(parts) === null
        ? service.write({ type: "clock" }, internalCall(timeoutMs))
        : service.users.enable(config.rootPassword, callWithTimeout(timeoutMs));
    const result = await proposal.catch(asServiceError);
    if (!(result instanceof ServiceError)) continue;
    if (passwordToSet(parts, options) !== null) {
      gate.waitsFor = `--root-password to take effect: ${result.message}`;
    }
    await sleep(config.electionMs);
  }
  return true;
}
