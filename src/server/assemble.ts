/** The startup stage that loads the data, and connects the components of a node. */
import { randomBytes } from "node:crypto";
import { EventEmitter } from "node:events";
import { newClusterIds } from "./bootstrap/cluster-ids.ts";
import { canRebuild } from "./bootstrap/diagnosis/at-start.ts";
import { newIncarnation, ownPeerUrl } from "./bootstrap/local-identity.ts";
import { baseFormatRaiser } from "../service/upkeep/format-upgrade.ts";
import { wallClockLogger } from "../service/upkeep/wall-clock.ts";
import { LeaderWatch } from "../service/leader/leader-watch.ts";
import type { Config } from "./config/config.ts";
import {
  followCpuLimit,
  type LogLimits,
  logLimits,
  quotaBytes,
  raftOptions,
  serviceSettings,
  snapshotLimits,
} from "./config/sizing.ts";
import { memoryLimits } from "./config/memory.ts";
import { sharedSettingsOf } from "./config/shared-settings.ts";
import { durationMs } from "./config/values.ts";
import type { Quota } from "../core/kv/commands/command.ts";
import { FORMAT, FORMAT_4 } from "../core/kv/format.ts";
import { type KvResult, KvStore } from "../core/kv/store.ts";
import type { Runtime } from "../lib/clock.ts";
import { nodeClock } from "../lib/clock.nodejs.ts";
import { isClientUrl } from "../lib/url.nodejs.ts";
import { Prng } from "../lib/random.ts";
import type { BeforeProposal, CurrentConfiguration } from "../core/driver/node-deps.ts";
import { openOrRepair, type RepairResult, type RepairOptions } from "../core/driver/repair.ts";
import type { SnapshotEvent } from "../core/driver/snapshots.ts";
import { collectGarbage } from "./process/garbage-collection.ts";
import { memberOf } from "../core/raft/membership.ts";
import type { RaftStatus } from "../core/raft/status.ts";
import type { NodeId } from "../core/raft/types.ts";
import { KvService } from "../service/kv-service.ts";
import type { KvServiceDeps } from "../service/service-parts.ts";
import { serviceLimits } from "../service/limits.ts";
import type { Headroom } from "../core/storage/headroom.ts";
import { StorageError } from "../core/storage/storage-error.ts";
import type { WalOptions } from "../core/storage/wal.ts";
import { openAuditLog } from "./audit-log.ts";
import type { Context } from "./context.ts";
import { beginRecovery, endRecovery, reportOpenedData } from "./damage.ts";
import { openPeerRegistry, recordMembership } from "./members/member-records.ts";
import { trackDrawnId } from "./members/cluster-id.ts";
import type { NodeComponents } from "./components.ts";
import { createPeerTransport, type PeerEvents } from "./peer-transport.ts";
import {
  roleChangeMessage,
  membershipMessage,
  snapshotMessage,
} from "./monitoring/status-messages.ts";
import { createGuard } from "./requests.ts";

/** Raft emits these only in its turns, and the first turn runs after `openNode` has subscribed. */
type RaftEvents = EventEmitter<{
  configuration: [now: CurrentConfiguration];
  status: [now: RaftStatus, before: RaftStatus];
}>;

/**
 * Loads the snapshot and the log, without starting Raft or opening the peer port. Rejects with
 * StorageError if the data directory must not be used.
 */
export async function openNode(
  { disk, self }: Pick<NodeComponents, "disk" | "self">,
  context: Context,
): Promise<{ readonly parts: NodeComponents; readonly peerEvents: PeerEvents }> {
  const { jobs, log, requests } = context;
  // From here on, `config.name` is the node id, which can differ from the configured name.
  const config = { ...context.config, name: self.id };
  const { total } = disk.space();
  // The headroom knows the size of the disk, but exists only once the data is open.
  let headroom: Headroom | null = null;
  const limits = logLimits(config, () => headroom?.largestTotal ?? total);
  const peerRegistry = await openPeerRegistry(disk, log);
  const random = new Prng(randomBytes(16).toString("hex"));
  const { transport, peers, peerEvents } = createPeerTransport(
    { self, peerRegistry, disk },
    random,
    context,
  );
  const guard = createGuard(log, (error, what) => requests.report(error, what));
  const leaders = new LeaderWatch(config.name, guard);
  const store = new KvStore(undefined, guard);
  const raftEvents: RaftEvents = new EventEmitter();
  const { opened, identity, damage } = await open({
    identity: self.identity,
    newIncarnation,
    canRebuild: (found) => canRebuild(disk, config, found),
    raft: {
      ...raftOptions(config, self.bootstrap, limits),
      // Raft calls this only in its turns, when the service exists.
      hasWaiters: (): boolean => service.hasWaiters,
      pauseMs: followCpuLimit(jobs),
    },
    random,
    snapshots: snapshotLimits(config, limits),
    resultsBytesMax: memoryLimits(config).results,
    ...walOptions(config, store, limits),
    disk,
    runtime: runtimeOf(context),
    transport,
    machine: store,
    beforeProposal: precedingCommands({ self, store }),
    onConfiguration: (now) => raftEvents.emit("configuration", now),
    onChange: (now, before) => raftEvents.emit("status", now, before),
    ...observersOf(context),
  });
  headroom = opened.headroom;
  self.setIdentity(identity);
  self.start = opened.start;
  self.readDrawnId = trackDrawnId({ self, store, opened });
  reportOpenedData({ damage, self, opened, peerRegistry }, config, log);
  self.peerUrl = ownPeerUrl(self, opened.node.currentMembers().configuration, config);
  const loaded = { disk, self, peerRegistry, transport, peers, opened, store, leaders };
  const service = createService(config, loaded, context);
  const parts = { ...loaded, service };
  listenToRaft(raftEvents, parts, context);
  forwardToRaft(peerEvents, parts);
  updatePeers(parts);
  return { parts, peerEvents };
}

function createService(
  config: Config,
  parts: Omit<NodeComponents, "service">,
  context: Context,
): KvService {
  const { self, transport, opened, store, leaders } = parts;
  return new KvService({
    node: opened.node,
    store,
    leaders,
    calls: transport.calls,
    ...sharedWithService(context),
    scrubStatus: () => opened.scrub.counters(),
    ...serviceOptions(config, parts, context),
    sharedSettings: () => sharedSettingsOf(config, opened.headroom.largestTotal),
    warn: (line) => context.log.warn(line),
    clusterIds: newClusterIds(self),
    wallClock: Date.now,
  });
}

/** Returns the function that logs what must precede a proposal: the format, and the wall clock. */
function precedingCommands({
  self,
  store,
}: Pick<NodeComponents, "self" | "store">): BeforeProposal {
  const raiseToBaseFormat = baseFormatRaiser(store, newClusterIds(self));
  const logWallClock = wallClockLogger((now) => Date.now() - (nodeClock.now() - now));
  return (raft, now) => {
    raiseToBaseFormat(raft, now);
    logWallClock(raft, now);
  };
}

function walOptions(config: Config, store: KvStore, limits: () => LogLimits): WalOptions {
  return {
    segmentBytesMax: () => limits().segmentBytes,
    batchBytesMax: () => limits().batchBytes,
    isArchived: config.backupTo !== null && durationMs(config.backupLogEvery) > 0,
    // A node that an older cluster has refused can still go back to its release.
    allowsFiller: () => store.format >= FORMAT_4,
  };
}

function listenToRaft(raftEvents: RaftEvents, parts: NodeComponents, context: Context): void {
  let logged = "";
  raftEvents.on("configuration", (now) => {
    onConfiguration(parts, now, context);
    // Updates of profiles are configurations too, but change nothing that the message shows.
    const message = membershipMessage(now);
    if (message !== logged) context.log.info(message);
    logged = message;
  });
  raftEvents.on("status", (now, before) => onStatus(parts, { now, before }, context));
}

function forwardToRaft(peerEvents: PeerEvents, { opened: { node } }: NodeComponents): void {
  peerEvents.on("unreachable", (peer) => node.enqueue({ type: "unreachable", peer }));
  peerEvents.on("disconnected", (peer) => node.enqueue({ type: "disconnected", peer }));
  peerEvents.on("rolledBack", () => node.enqueue({ type: "rolledBack" }));
}

function onConfiguration(parts: NodeComponents, now: CurrentConfiguration, context: Context): void {
  const { store, service, leaders } = parts;
  updatePeers(parts);
  store.guard.contained("a membership request", () => service.members.update());
  context.monitoring.eventLog.onConfiguration(now, leaders.leader);
  recordMembership(parts, now);
}

function onStatus(
  parts: NodeComponents,
  { now, before }: { readonly now: RaftStatus; readonly before: RaftStatus },
  { config, log, monitoring }: Context,
): void {
  const isSame =
    now.role === before.role && now.term === before.term && now.leader === before.leader;
  if (!isSame) log.info(roleChangeMessage(now, before));
  monitoring.eventLog.onChange(now, before);
  parts.leaders.update(now);
  if (now.isRolledBack && !before.isRolledBack) beginRecovery(parts, config, log);
  if (before.isRecovering && !now.isRecovering) endRecovery(parts, now, log);
  if (now.leader !== null && now.leader !== now.id) void parts.peers.probeLiveness(now.leader);
}

/** Gives Raft's turns priority over the time-sliced work for clients. */
function runtimeOf({ requests: { scheduler } }: Context): Runtime {
  return { ...nodeClock, defer: (run) => scheduler.deferUrgent(run), labelWork: scheduler.onWork };
}

function sharedWithService({ requests: { scheduler }, signedTokens }: Context) {
  return { clock: scheduler.clock, scheduler, signedTokens };
}

function observersOf(options: Context) {
  return {
    onApplied: (ms: number) => options.monitoring.applies.observe(performance.now(), ms),
    onSnapshot: (event: SnapshotEvent) => reportSnapshotEvent(event, options),
  };
}

/** The KV service's options that come from the settings and from the peer state. */
function serviceOptions(
  config: Config,
  parts: Pick<NodeComponents, "self" | "peers" | "transport" | "opened">,
  { log, jobs }: Context,
): Pick<KvServiceDeps, "limits" | "clientUrlOf" | "peerUrlOf" | "formatOf" | "capacity" | "audit"> {
  const { self, peers, transport } = parts;
  const { node, headroom } = parts.opened;
  const { name, auditLog: path, auditFailure } = config;
  const isStrict = auditFailure === "refuse";
  const clientUrlOf = (id: NodeId) =>
    peers.get(id)?.clientUrl ??
    memberOf(node.currentMembers().configuration, id)?.profile?.clientUrls.find(isClientUrl) ??
    null;
  return {
    limits: serviceLimits(
      config.electionMs,
      serviceSettings(config, () => headroom.largestTotal),
      memoryLimits(config).pendingWrites,
    ),
    clientUrlOf: (id) => (id === name ? config.clientUrl : clientUrlOf(id)),
    peerUrlOf: (id) => (id === name ? self.peerUrl : (peers.get(id)?.url ?? null)),
    formatOf: (id) => (id === name ? FORMAT : transport.formatOf(id)),
    capacity: capacityOf(config, headroom),
    audit: path === null ? null : openAuditLog({ node: name, path, isStrict, log }, jobs),
  };
}

/** Returns a function that reports this node's storage capacity when the leader requests it. */
function capacityOf(config: Config, headroom: Headroom): () => Quota {
  return () => ({
    bytes: quotaBytes({ quotaBytes: config.quotaBytes, diskQuotaBytes: headroom.largestTotal }),
    isDiskLow: headroom.isLow,
  });
}

function updatePeers({ peers, opened: { node } }: NodeComponents): void {
  peers.applyConfiguration(
    node.currentMembers().configuration,
    node.committedMembers().configuration,
  );
}

function reportSnapshotEvent(event: SnapshotEvent, { log, monitoring }: Context): void {
  log[event.type === "damaged" ? "error" : "info"](snapshotMessage(event));
  monitoring.eventLog.onSnapshot(event);
  // Free the old state first, so that it does not share memory with the new one.
  if (event.type === "loading") collectGarbage();
}

function open(options: RepairOptions<KvResult>): Promise<RepairResult<KvResult>> {
  return new Promise((resolve, reject) => {
    openOrRepair(options, (repaired) => {
      if (repaired instanceof StorageError) reject(repaired);
      else resolve(repaired);
    });
  });
}
