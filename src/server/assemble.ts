/** Creates and connects the parts of a node. None of them listens or runs yet. */
import { randomBytes } from "node:crypto";
import type { Config } from "../config/config.ts";
import type { Histogram } from "../lib/histogram.ts";
import { Prng } from "../lib/random.ts";
import type { Turns } from "../lib/turns.ts";
import type { Quota } from "../kv/commands/command.ts";
import { FORMAT } from "../kv/format.ts";
import { LOWERED_FORMAT } from "../kv/snapshot/oldest-format.ts";
import { type KvResult, KvStore } from "../kv/store.ts";
import type { NodeIdentity, PeerBook } from "../node/identity.ts";
import { nodeClock } from "../lib/node-clock.ts";
import { isClientUrl } from "../lib/node-url.ts";
import type { OpenNode } from "../node/open-node.ts";
import { openOrRepair, type Repaired, type RepairOptions } from "../node/repair.ts";
import type { CurrentConfiguration, RaftNode } from "../node/node.ts";
import type { SnapshotEvent } from "../node/snapshots.ts";
import { isJoint, memberOf } from "../raft/membership.ts";
import type { NodeId } from "../raft/types.ts";
import type { SignedTokens } from "../service/auth/credentials.ts";
import { KvService, type KvServiceDeps } from "../service/kv-service.ts";
import { serviceLimits } from "../service/limits.ts";
import { LeaderWatch } from "../cluster/leader-watch.ts";
import type { Headroom } from "../storage/headroom.ts";
import { type NodeDisk, openNodeDisk } from "../storage/node-disk.ts";
import { StorageError } from "../storage/storage-error.ts";
import type { Claim, HelloReply } from "../transport/call-schemas.ts";
import { HttpTransport, transportLimits } from "../transport/http-transport.ts";
import type { RefusalCode } from "../transport/identity.ts";
import { PeerCallError } from "../transport/peer-link.ts";
import { beginRecovery, endRecovery, isNewsOfLoss, openPeerBook, logFound } from "./damage.ts";
import { identityFor, newClusterIds } from "../bootstrap/first-start.ts";
import { hasToJoin } from "../bootstrap/join.ts";
import { LocalIdentity, newIncarnation, ownPeerUrl } from "../bootstrap/local-identity.ts";
import { joinByPeers, type PeerJoinOptions } from "../bootstrap/peer-join.ts";
import { Peers } from "../cluster/peers.ts";
import { openAuditLog } from "./audit-log.ts";
import type { EventLog } from "./monitoring/event-log.ts";
import { collectGarbage } from "../process/v8-flags.ts";
import { failStop } from "../process/lifetime.ts";
import {
  clientMemoryBytes,
  fitted,
  quotaBytes,
  raftOptions,
  segmentBytes,
  serviceSettings,
  snapshotLimits,
} from "../config/sizing.ts";
import type { Log } from "../process/log.ts";
import type { Security } from "../tls/security.ts";
import { changeLine, membersLine, SlowDisk, snapshotLine } from "./report.ts";
import { guardOf } from "./requests.ts";
import { warnOfFullDisk } from "./space-watch.ts";
import type { RequestLayer } from "../request/scope.ts";
import type { Runtime } from "../lib/clock.ts";

export interface Parts {
  readonly disk: NodeDisk;
  readonly self: LocalIdentity;
  readonly book: PeerBook;
  readonly transport: HttpTransport;
  readonly peers: Peers;
  readonly opened: OpenNode<KvResult>;
  readonly store: KvStore;
  readonly leaders: LeaderWatch;
  readonly service: KvService;
}

/** What the operator can do about a refusal. */
const ADVICE: Partial<Readonly<Record<RefusalCode, string>>> = {
  // Both nodes log this, as neither can know which of them is the new one.
  CLUSTER_MISMATCH: "one side was recreated without the other, or restored from another backup",
  NAME_IN_USE: "stop the other process; if it has exited, this node will be admitted soon",
  WRONG_INCARNATION: "stop the other process; if it is gone, remove this member and join it again",
};

/** The timeout of a request to another node for who it is, or for a confirmation. */
const HELLO_TIMEOUT_MS = 1_000;

export interface AssembleOptions extends Pick<PeerJoinOptions, "releasePeerPort"> {
  readonly config: Config;
  readonly log: Log;
  readonly security: Pick<Security, "connectorTo" | "dispatcher" | "peerPort">;
  /** Null: tokens are random. */
  readonly signedTokens: SignedTokens | null;
  /** Fires when the start should be given up. */
  readonly signal: AbortSignal;
  /** Measures what the event loop is used for. */
  readonly turns: Turns;
  readonly requests: RequestLayer;
  /** Get the durations of writes to the disk, and what happens. */
  readonly monitoring: {
    readonly fsyncs: Histogram;
    readonly applies: Histogram;
    readonly eventLog: EventLog;
  };
  /** The cluster has removed this node. It may be called more than once. */
  readonly onRemoved: (why: string) => void;
  /** The node starts to ask a cluster to let it join, which may take any time. */
  readonly onJoining: () => void;
}

/**
 * Locks the data directory, and reads its content. A node that joins a cluster becomes a member.
 * Throws StorageError or StartError if the directory must not be used, and AbortError when the
 * signal fires.
 */
export async function assemble(options: AssembleOptions): Promise<Parts> {
  const { log, monitoring } = options;
  const { disk, config: given } = await openDisk(options);
  const self = new LocalIdentity(await identityOf(disk, options), given.peerUrl);
  // From here on the name is the id of the node, which can differ from the name in the settings.
  const config = { ...given, name: self.id };
  const book = await openPeerBook(disk, log);
  const random = new Prng(randomBytes(16).toString("hex"));
  let node: RaftNode<KvResult> | null = null;
  let service: KvService | null = null;
  const { transport, peers } = connect(options, { self, book, disk, random, nodeOf: () => node });
  const guard = guardOf(log, (error, what) => options.requests.report(error, what));
  const leaders = new LeaderWatch(config.name, guard);
  const store = new KvStore(undefined, guard);
  const { opened, identity, damage } = await open({
    identity: self.identity,
    newIncarnation,
    raft: raftOptions(config, self.bootstrap),
    random,
    snapshots: snapshotLimits(config),
    segmentBytesMax: segmentBytes(config),
    disk,
    runtime: runtimeOf(options),
    transport,
    machine: store,
    onConfiguration: (now) => {
      if (node !== null) follow(peers, node);
      guard.contained("a membership request", () => service?.members.update());
      log.info(membersLine(now));
      monitoring.eventLog.onConfiguration(now, leaders.leader);
      noteVoters({ disk, self }, now);
    },
    onChange: (now, before) => {
      log.info(changeLine(now, before));
      monitoring.eventLog.onChange(now, before);
      leaders.update(now);
      if (now.isRolledBack && !before.isRolledBack) beginRecovery({ disk, self, opened }, log);
      if (before.isRecovering && !now.isRecovering) endRecovery({ disk, self, opened }, now, log);
      if (now.leader !== null && now.leader !== now.id) void peers.ask(now.leader);
    },
    ...observersOf(options),
  });
  self.become(identity);
  self.start = opened.start;
  logFound({ damage, self, opened }, log);
  node = opened.node;
  self.peerUrl = ownPeerUrl(self, node.currentMembers().configuration, config);
  service = new KvService({
    node,
    store,
    leaders,
    calls: transport.calls,
    ...sharedWithService(options),
    scrubStatus: () => opened.scrub.counters(),
    ...serviceOptions(config, { log, self, peers, transport, opened }),
    clusterIds: newClusterIds(self),
    foundedAt: foundedAt({ self, book, opened, store }),
  });
  follow(peers, node);
  return { disk, self, book, transport, peers, opened, store, leaders, service };
}

/** A founder that has a snapshot, but has heard no peer, was restored. A bump may follow that. */
function foundedAt(parts: Pick<Parts, "self" | "book" | "opened" | "store">): number {
  const { self, book, opened, store } = parts;
  const { snapshotIndex, configuration } = opened.node.status();
  const isUnheard = configuration.members.every(({ id }) => book.get(id) === null);
  return store.format === LOWERED_FORMAT && self.since === 0 && isUnheard ? snapshotIndex + 1 : 0;
}

function identityOf(disk: NodeDisk, options: AssembleOptions): Promise<NodeIdentity> {
  const { config, log, signal, security } = options;
  if (hasToJoin(disk, config)) options.onJoining();
  return identityFor(disk, config, {
    log,
    signal,
    dispatcher: security.dispatcher,
    token: config.joinToken,
    joinByPeers: (incarnation) => joinByPeers(incarnation, options),
  });
}

/** Raft's turns come before the sliced work for clients. */
function runtimeOf({ requests: { scheduler } }: AssembleOptions): Runtime {
  return { ...nodeClock, defer: (run) => scheduler.first(run), doing: scheduler.onWork };
}

function sharedWithService({ requests: { scheduler }, signedTokens }: AssembleOptions) {
  return { clock: scheduler.clock, scheduler, signedTokens };
}

function observersOf(options: AssembleOptions) {
  return {
    onApplied: (ms: number) => options.monitoring.applies.observe(performance.now(), ms),
    onSnapshot: (event: SnapshotEvent) => tellOfSnapshot(event, options),
  };
}

interface ServiceParts extends Pick<Parts, "self" | "peers" | "transport" | "opened"> {
  readonly log: Log;
}

/** What the service takes from the settings, and from what this node knows of the others. */
function serviceOptions(
  config: Config,
  { log, self, peers, transport, opened: { node, headroom } }: ServiceParts,
): Pick<KvServiceDeps, "limits" | "clientUrlOf" | "peerUrlOf" | "formatOf" | "capacity" | "audit"> {
  const { name, auditLog: path, auditFailure } = config;
  const isStrict = auditFailure === "refuse";
  const clientUrlOf = (id: NodeId) =>
    peers.get(id)?.clientUrl ??
    memberOf(node.currentMembers().configuration, id)?.profile?.clientUrls.find(isClientUrl) ??
    null;
  return {
    limits: serviceLimits(config.electionMs, serviceSettings(config), clientMemoryBytes()),
    clientUrlOf: (id) => (id === name ? config.clientUrl : clientUrlOf(id)),
    peerUrlOf: (id) => (id === name ? self.peerUrl : (peers.get(id)?.url ?? null)),
    formatOf: (id) => (id === name ? FORMAT : transport.formatOf(id)),
    capacity: capacityOf(config, headroom),
    audit: path === null ? null : openAuditLog({ node: name, path, isStrict, log }),
  };
}

/** How much data this node can hold. The leader asks for it. */
function capacityOf(config: Config, headroom: Headroom): () => Quota {
  const bytes = quotaBytes(config);
  return () => ({ bytes, isDiskLow: headroom.isLow });
}

/** Opens the disk, and adjusts the settings to its size. */
async function openDisk({
  config,
  log,
  monitoring,
  turns,
}: AssembleOptions): Promise<{ readonly disk: NodeDisk; readonly config: Config }> {
  const slowDisk = new SlowDisk(log, config.electionMs);
  const disk = await openNodeDisk({
    path: config.dataDir,
    fail: (_error, what) => failStop(log, new StorageError(what)),
    onSync: (ms) => {
      turns.begin("the work after a disk write");
      slowDisk.onSync(ms);
      monitoring.fsyncs.observe(performance.now(), ms);
    },
    bytesMax: config.diskQuotaBytes,
    onFull: warnOfFullDisk(log),
  });
  return { disk, config: fitted(config, disk.space()) };
}

/** Makes the connections to the other nodes, which open when their addresses are known. */
function connect(
  { config, log, security, onRemoved }: AssembleOptions,
  parts: {
    readonly self: LocalIdentity;
    readonly book: PeerBook;
    readonly disk: NodeDisk;
    readonly random: Prng;
    /** Null: it is not open yet. */
    readonly nodeOf: () => RaftNode<KvResult> | null;
  },
): Pick<Parts, "transport" | "peers"> {
  const { self, book, disk, random, nodeOf } = parts;
  const peers = new Peers(
    self.id,
    (urls) => transport.setPeers(urls),
    (peer) => hello(transport, peer),
  );
  const transport: HttpTransport = new HttpTransport({
    self,
    limits: transportLimits(config.heartbeatMs),
    random,
    readAt: (name, range, done) => disk.readAt(name, range, done),
    ...(security.connectorTo !== null && { connectorTo: security.connectorTo }),
    epochOf: (peer) => peers.get(peer)?.epoch ?? null,
    knownOf: (peer) => book.get(peer),
    onUnreachable: (peer) => nodeOf()?.enqueue({ type: "unreachable", peer }),
    onRefused: (peer, code, text) => {
      const advice = ADVICE[code] === undefined ? "" : `: ${ADVICE[code]}`;
      // A node with --allow-plain may still try the http:// of a member that has moved to TLS.
      const hasMoved = code === "TLS_REQUIRED" && (peers.get(peer)?.candidates.length ?? 0) > 1;
      // The other code is normal when two nodes meet for the first time.
      const isExpected = hasMoved || code === "INCARNATION_PENDING";
      log[isExpected ? "debug" : "error"](`refused: ${text}${advice}`);
      if (code === "REMOVED") onRemoved(text);
      if (isNewsOfLoss(code, self)) nodeOf()?.enqueue({ type: "rolledBack" });
      if (code === "NOT_ME" || code === "CLUSTER_MISMATCH" || hasMoved) peers.mistook(peer);
    },
  });
  return { transport, peers };
}

/** Notes the number of voters: whether a node can recover from a loss depends on it. */
function noteVoters({ disk, self }: Pick<Parts, "disk" | "self">, now: CurrentConfiguration): void {
  const voters = now.configuration.voters.length;
  // While the node recovers, its log may be gone, and have only the first configuration.
  const isCertain = self.joined && self.since !== null && now.index > 0;
  const isFinal = now.isCommitted && !isJoint(now.configuration);
  if (isCertain && isFinal && voters !== self.voters) self.change(disk, { voters });
}

function follow(peers: Peers, node: RaftNode<KvResult>): void {
  peers.follow(node.currentMembers().configuration, node.committedMembers().configuration);
}

function tellOfSnapshot(event: SnapshotEvent, { log, monitoring }: AssembleOptions): void {
  log[event.type === "damaged" ? "error" : "info"](snapshotLine(event));
  monitoring.eventLog.onSnapshot(event);
  // Otherwise the old state would stay in memory while a part of the new one is loaded.
  if (event.type === "loading") collectGarbage();
}

/** Asks a node who it is. Resolves to null if it does not answer. */
export function hello(transport: HttpTransport, peer: NodeId): Promise<HelloReply | null> {
  return answerOf(transport.calls.hello(peer, null, HELLO_TIMEOUT_MS));
}

/** Asks a node whether the claim is true. False: it is not, or there is no answer. */
export async function vouch(
  transport: HttpTransport,
  peer: NodeId,
  claim: Claim,
): Promise<boolean> {
  return (await answerOf(transport.calls.vouch(peer, claim, HELLO_TIMEOUT_MS))) ?? false;
}

async function answerOf<Reply>(asked: Promise<Reply>): Promise<Reply | null> {
  try {
    return await asked;
  } catch (error) {
    if (error instanceof PeerCallError) return null;
    throw error;
  }
}

function open(options: RepairOptions<KvResult>): Promise<Repaired<KvResult>> {
  return new Promise((resolve, reject) => {
    openOrRepair(options, (repaired) => {
      if (repaired instanceof StorageError) reject(repaired);
      else resolve(repaired);
    });
  });
}
