/** Starts a node, step by step, and stops it. */
import { backupSourceOf } from "./backup-source.ts";
import type { Config } from "../config/config.ts";
import { clientServerLimits } from "../http/limits.ts";
import { Turns } from "../lib/turns.ts";
import { join } from "../node/identity.ts";
import { recoveringIdentity } from "../node/repair.ts";
import { nodeClock } from "../lib/node-clock.ts";
import type { NodeId } from "../raft/types.ts";
import type { SignedTokens } from "../service/auth/credentials.ts";
import { startAutoCompaction } from "../service/auto-compaction.ts";
import { Gate } from "../service/gate.ts";
import { SCRUB_STEP_MS } from "../storage/scrub.ts";
import { peerServerLimits } from "../transport/peer-server.ts";
import { forceNewCluster } from "../bootstrap/force-new-cluster.ts";
import { openTarget } from "../backup/open-target.ts";
import type { BackupTarget } from "../backup/target.ts";
import { startBackups } from "../backup/schedule.ts";
import { assemble, hello, type Parts } from "./assemble.ts";
import { ClientListener } from "./client-listener.ts";
import { RECOVERING_LINE } from "./damage.ts";
import { affordable, fewFilesLine, filesMax } from "../process/descriptors.ts";
import { publicClusterId } from "./members/cluster-id.ts";
import { keepsEtcdId } from "../cluster/node-member-ids.ts";
import { awaitEqualData } from "../bootstrap/etcd-agreement.ts";
import { convertEtcdData } from "../bootstrap/etcd-conversion.ts";
import { permissionToStart } from "../bootstrap/first-start.ts";
import { isToJoin } from "../bootstrap/join.ts";
import { PUT_BACK } from "../cluster/put-back.ts";
import { Monitoring } from "./monitoring/monitoring.ts";
import type { Running } from "../process/lifetime.ts";
import { connectionsFor, DRAIN_MS, largeQuotaLine } from "../config/sizing.ts";
import { listen, reserveAll, withTls } from "../bootstrap/listen.ts";
import { processorMs } from "../process/event-loop-monitor.ts";
import type { Log } from "../process/log.ts";
import { findMembers, heedInitialCluster } from "./members/moved-members.ts";
import { keepPeerUrl, onRemoval, resignLeadership } from "./members/own-membership.ts";
import { publishProfile } from "./members/own-profile.ts";
import { inUseMs, peerServer } from "./peer-port.ts";
import { startDivergenceCheck, watchOverState } from "./quarantine.ts";
import {
  awaitLeader,
  unreachableLine,
  watchMembers,
  type WatchMembersOptions,
} from "./members/reachability.ts";
import { statusLine } from "./report.ts";
import { openSignedTokens } from "./signed-tokens.ts";
import { openSecurity, type Security } from "../tls/security.ts";
import { announceReady } from "../process/ready.ts";
import { watchSpace } from "./space-watch.ts";
import { openGate } from "./open-gate.ts";
import { createRequestLayer } from "./requests.ts";

export interface ServeOptions {
  readonly config: Config;
  readonly log: Log;
  /** Fires when the start should be given up. */
  readonly signal: AbortSignal;
  /** The result of `checkOpenPorts`. */
  readonly confirmOpenPorts: (parts: Parts, log: Log) => Promise<void>;
}

interface Options extends ServeOptions {
  readonly security: Security;
  readonly signedTokens: SignedTokens | null;
  /** Where backups are kept. Null: nowhere. */
  readonly backupTarget: BackupTarget | null;
  /** How many files this process may have open. */
  readonly files: number;
}

const wantedConnections = {
  clients: Math.min(clientServerLimits.connectionsMax, connectionsFor()),
  peers: peerServerLimits.connectionsMax,
};

/** How often the other nodes are asked for their client URLs. */
const CLIENT_URLS_MS = 5_000;

/**
 * Starts a node. Raft starts last, when it is certain that the node may take part in the cluster.
 * Rejects with StorageError or StartError if it cannot start, and with AbortError when the signal
 * fires.
 */
export async function serve(given: ServeOptions): Promise<Running> {
  const options = await prepare(given);
  const { config, log, signal, security } = options;
  const gate = new Gate();
  let parts: Parts | null = null;
  const shared = { config, log, ...startMeasuring(options) };
  const { turns, monitoring } = shared;
  const connections = affordable(wantedConnections, options.files);
  const clients = new ClientListener(gate, {
    ...shared,
    connectionsMax: connections.clients,
    cluster: () => (parts === null ? null : publicClusterId(parts)),
  });
  // It answers clients at once, also while it waits for a cluster to join.
  await clients.listen(config, security.clientPort);
  const releasePeerPort = await reserveAll(config.peerListen, "--peer-listen");
  const onJoining = () => void (gate.waitsFor = "a member to accept this node");
  const { onRemoved, finished } = onRemoval(() => ({ parts, gate }), options);
  const hooks = { onRemoved, onJoining, releasePeerPort };
  parts = await assemble({ ...options, ...shared, ...hooks });
  await options.confirmOpenPorts(parts, log);
  gate.waitsFor = null;
  heedInitialCluster(parts, config, log);
  // It is set when the node begins to run.
  let quarantine: ((why: string) => void) | null = null;
  const { self, opened, transport, service } = parts;
  const peers = peerServer(parts, {
    ...shared,
    connectionsMax: connections.peers,
    isRunning: () => quarantine !== null,
    onPutBack: () => quarantine?.(PUT_BACK),
  });
  await releasePeerPort();
  await listen(peers.listener, withTls(config.peerListen, security.peerPort), "--peer-listen");
  log.info(`clients: ${config.clientUrl}, peers: ${config.peerUrl}, data: ${config.dataDir}`);
  if (!self.joined) await firstStart(parts, options);
  signal.throwIfAborted();
  openGate(gate, parts, config.electionMs);
  quarantine = watchOverState({ parts, gate, cutClients: () => clients.cut() }, log);
  const stops = [
    monitoring.longTurns.start(),
    opened.node.start(),
    service.start(),
    startDivergenceCheck(parts, log),
    findMembers(parts, config, security.dispatcher),
    ...startReports(parts, { ...options, monitoring, turns, gate }),
  ];
  return {
    finished,
    async stop() {
      await resignLeadership(parts, log);
      gate.stop();
      service.watches.close();
      service.locks.close();
      await clients.close(DRAIN_MS);
      for (const stop of stops) stop();
      await peers.app.close();
      await transport.close();
      await new Promise<void>((resolve) => opened.wal.write(null, resolve));
    },
  };
}

function startMeasuring(options: Options) {
  const turns = new Turns(() => performance.now(), processorMs);
  const monitoring = new Monitoring(options, turns);
  return {
    turns,
    monitoring,
    requests: createRequestLayer(options.log, turns, monitoring.metrics),
  };
}

/** Reads the files with keys, and warns of settings. Rejects with StartError if one is no use. */
async function prepare(given: ServeOptions): Promise<Options> {
  const security = await openSecurity(given.config, given.log);
  const { backupTo } = given.config;
  const backupTarget = backupTo === null ? null : await openTarget(backupTo);
  const signedTokens = await openSignedTokens(given.config.authToken);
  const options = { ...given, security, signedTokens, backupTarget, files: filesMax() };
  warnOfSettings(options);
  await convertEtcdData(given);
  if (given.config.forcesNewCluster) await forceNewCluster(given.config, given.log);
  return options;
}

/** Warns of settings that work, but probably not as intended. */
function warnOfSettings({ config, log, files }: Options): void {
  const lines = [
    unreachableLine(config),
    fewFilesLine(wantedConnections, files),
    largeQuotaLine(config),
  ];
  for (const line of lines) if (line !== null) log.warn(line);
}

/**
 * Starts with a new data directory. A founder asks the others whether it had another one before. A
 * node that has joined need not ask, as the cluster has added it with this incarnation.
 */
async function firstStart(parts: Parts, { config, log, signal }: ServeOptions): Promise<void> {
  const { disk, self, opened, transport } = parts;
  const { voters } = self.bootstrap;
  const onWaiting = () => {
    const others = self.bootstrap.members.filter(({ id }) => id !== self.id);
    const list = others.map(({ id, peerUrl }) => `${id} (${peerUrl})`).join(", ");
    log.info(
      `waiting for the other members before the first start: ${list}. If the membership has ` +
        "changed since the cluster was created, start this node with --join",
    );
  };
  const questions = {
    identity: self.identity,
    voters,
    hello: (peer: NodeId) => hello(transport, peer),
    onWaiting,
    inUseMs: inUseMs(config),
  };
  const isNew = self.since !== null && self.since > 0;
  if (!isNew && keepsEtcdId(self.cluster)) await awaitEqualData(parts, { log, signal });
  const answer = isNew ? "new" : await permissionToStart(questions, signal);
  const { incarnation } = self;
  let { identity } = self;
  if (answer === "lost" && self.since !== null) {
    log.error("the data directory is empty, but this node has run before: its data is lost");
    log.warn(RECOVERING_LINE);
    identity = recoveringIdentity(identity, incarnation);
    opened.raft.startRecovering(incarnation);
  }
  await new Promise<void>((resolve) => join(disk, identity, resolve));
  self.become({ ...identity, joined: true });
}

/** Starts what is repeated. Returns how to stop it. */
function startReports(
  parts: Parts,
  options: Options & WatchMembersOptions & { readonly turns: Turns; readonly gate: Gate },
): (() => void)[] {
  const { config, log, backupTarget } = options;
  const { opened, service, peers } = parts;
  const askAll = () => {
    for (const { id } of peers.members) void peers.ask(id);
  };
  const tellStatus = () => log.info(statusLine(opened.node.status(), service.storeStatus()));
  const { statusSeconds, autoCompaction } = config;
  const compaction = { ...parts, node: opened.node, scheduler: service.scheduler };
  askAll();
  return [
    announceReady(() => options.gate.service !== null && parts.leaders.leader !== null, log),
    publishProfile(parts, config),
    ...(config.keepsRecordedPeerUrl ? [] : [keepPeerUrl(parts, log)]),
    watchMembers(parts, options),
    watchSpace(parts, options),
    nodeClock.every(SCRUB_STEP_MS, () => opened.scrub.step()),
    ...(isToJoin(config) ? [awaitLeader(parts, log)] : []),
    ...(autoCompaction === null ? [] : [startAutoCompaction(compaction, autoCompaction)]),
    nodeClock.every(CLIENT_URLS_MS, askAll),
    ...(backupTarget === null ? [] : [startBackups(backupSourceOf(parts), backupTarget, options)]),
    ...(statusSeconds > 0 ? [nodeClock.every(1_000 * statusSeconds, tellStatus)] : []),
  ];
}
