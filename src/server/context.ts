/** The first stage of startup: everything that depends only on the settings. */
import { openBackupTarget } from "../backup/targets/open-target.ts";
import { checkNodeInternals } from "../net/listener/nodejs-internals.ts";
import type { BackupTarget } from "../backup/targets/target.ts";
import { backupWarnings } from "../backup/targets/warnings.ts";
import type { Config } from "./config/config.ts";
import { withFlagsOf } from "./config/etcd/translate.ts";
import { memoryAllowances, memoryLimits, raisedLimitsWarning } from "./config/memory.ts";
import { largeQuotaWarning, smallMemoryWarning } from "./config/sizing.ts";
import { WorkProfiler } from "./process/work-profiler.ts";
import { clampToFdLimit, fdLimitWarning, openFileLimit } from "./process/descriptors.ts";
import { cpuTimeMs } from "./process/event-loop-monitor.ts";
import { freeMemory } from "./process/free-memory.ts";
import { nodeClock } from "../lib/clock.nodejs.ts";
import { NameResolver } from "./process/name-resolver.ts";
import { Jobs } from "../lib/jobs.nodejs.ts";
import type { Log } from "./process/log.ts";
import type { RequestLayer } from "../net/request/scope.ts";
import type { SignedTokens } from "../service/auth/credentials.ts";
import { openSecurity, type Security } from "./tls/security.ts";
import { PEER_CONNECTIONS_MAX } from "../net/peer/serving/peer-server.ts";
import { loopbackListenerWarning } from "./members/reachability.ts";
import { Monitoring } from "./monitoring/monitoring.ts";
import { createRequestLayer } from "./requests.ts";
import { openSignedTokens } from "./signed-tokens.ts";

export interface StartOptions {
  readonly config: Config;
  readonly log: Log;
  /** Aborted on a shutdown signal. If startup is still in progress, it is cancelled. */
  readonly signal: AbortSignal;
}

export interface Context extends StartOptions {
  readonly security: Security;
  /** Null if tokens are random strings rather than JWTs. */
  readonly signedTokens: SignedTokens | null;
  /** Null if backups are not scheduled. */
  readonly backupTarget: BackupTarget | null;
  /** The connection limits of the two ports. */
  readonly connections: { readonly clients: number; readonly peers: number };
  readonly turns: WorkProfiler;
  readonly monitoring: Monitoring;
  readonly requests: RequestLayer;
  readonly jobs: Jobs;
}

/** Loads certificates and keys, and warns about doubtful settings. Rejects with OperatorError. */
export async function createContext(options: StartOptions): Promise<Context> {
  const { config, log } = options;
  const { lookup } = new NameResolver({ log, clock: nodeClock });
  checkNodeInternals();
  const free = freeMemory(memoryAllowances().garbage);
  const turns = new WorkProfiler(() => performance.now(), cpuTimeMs, free.check);
  const jobs = new Jobs(nodeClock, (name) => turns.begin(name));
  const security = await openSecurity(config, { log, jobs }, lookup);
  const backupTarget = await openBackupTarget(config, lookup);
  const signedTokens = await openSignedTokens(config.authToken);
  const files = openFileLimit();
  const limits = memoryLimits(config);
  const wanted = { clients: limits.clientConnections, peers: PEER_CONNECTIONS_MAX };
  const warnings = [
    loopbackListenerWarning(config),
    ...backupWarnings(config.backupTo, config.backupRecipient),
    fdLimitWarning(wanted, files),
    smallMemoryWarning(),
    largeQuotaWarning(config),
    raisedLimitsWarning(config),
  ];
  for (const warning of warnings) if (warning !== null) log.warn(withFlagsOf(config, warning));
  const monitoring = new Monitoring({ config, log, security, filesMax: files }, turns);
  return {
    ...options,
    security,
    signedTokens,
    backupTarget,
    connections: clampToFdLimit(wanted, files),
    turns,
    monitoring,
    requests: createRequestLayer({ log, turns, free }, monitoring.metrics, limits.requests),
    jobs,
  };
}
