/**
 * Starts a node in named stages, and stops it.
 *
 * - `choosePorts`: the system chooses the ports of a lone node on port 0.
 * - `createContext`: certificates, metrics, the request layer and the job runner.
 * - `prepareDirectory`: `decideStartup` chooses to create, open, join, convert or refuse.
 * - `openClientPort`: probes respond, and the gate holds back other requests.
 * - `prepareData`: a swap from etcd completes, or a member that was added again rejoins.
 * - `openDisk`: the data directory is locked.
 * - `resolveIdentity`: the node learns its cluster and its id. A new node joins or restores here.
 * - `openNode`: the snapshot and the log are loaded.
 * - `openPeerPort`, `confirmFirstStart`: peers can identify the node, and check a new directory.
 * - `startServing`: Raft and the background jobs run.
 */
import { ReadOnlyNodeDisk } from "../core/storage/disk.nodejs.ts";
import { DamageError, StorageError } from "../core/storage/storage-error.ts";
import { damageAdvice } from "./bootstrap/diagnosis/at-start.ts";
import { nodeDirectoryOf } from "./bootstrap/directory/data-directory.ts";
import { choosePorts } from "./bootstrap/choose-ports.ts";
import { listen, reserveAddresses, attachTlsOptions } from "./bootstrap/listen.ts";
import { checkPortsOfNewMember } from "./bootstrap/new-member-ports.ts";
import { ROLLBACK_REASON } from "../service/peers/rollback-detection.ts";
import { STOP_NOTICE_MS } from "./config/sizing.ts";
import type { RunningServer } from "./process/lifetime.ts";
import { Gate } from "../service/gate.ts";
import { openNode } from "./assemble.ts";
import { startBackgroundJobs } from "./background-jobs.ts";
import { ClientListener } from "./client-listener.ts";
import { type Context, createContext, type StartOptions } from "./context.ts";
import { publicClusterId } from "./members/cluster-id.ts";
import { LoneFounder } from "./bootstrap/stages/lone-founder.ts";
import { applyInitialCluster } from "./members/moved-members.ts";
import { logClusterTime, resignLeadership, retireOnRemoval } from "./members/own-membership.ts";
import {
  confirmFirstStart,
  deleteOlderData,
  openDisk,
  prepareData,
  prepareDirectory,
  resolveIdentity,
} from "./bootstrap/stages/open-data.ts";
import { openGate } from "./bootstrap/stages/open-gate.ts";
import type { NodeComponents } from "./components.ts";
import { createPeerPort, type PeerPort } from "./peer-port.ts";
import { setUpQuarantine } from "./quarantine.ts";
import { checkRootPassword } from "./root-password.ts";

/** The end of `--stop-timeout`, which is left for closing the peer port and the log on disk. */
const CLOSING_MS = 750;
/** Within these shares of the rest, the transfer and all requests end. Archiving has all of it. */
const TRANSFER_SHARE = 0.45;
const SERVING_SHARE = 0.6;

export interface RunningNode extends RunningServer {
  readonly parts: NodeComponents;
}

/** The client port is open throughout startup. The gate holds requests until the node is ready. */
interface ClientPort {
  readonly gate: Gate;
  readonly clients: ClientListener;
}

interface Ports extends ClientPort {
  readonly peerPort: PeerPort;
}

/**
 * Starts a node. Raft starts last, when it is certain that the node may take part in the cluster.
 * Rejects with StorageError or OperatorError if it cannot start, and with AbortError when the
 * signal fires.
 */
export function serve(options: StartOptions): Promise<RunningNode> {
  const { config } = options;
  return runStages(options).catch((cause: unknown) => {
    if (!(cause instanceof DamageError)) throw cause;
    const disk = new ReadOnlyNodeDisk(nodeDirectoryOf(config.dataDir));
    const advice = damageAdvice(disk, config, cause.message);
    throw new StorageError(`${cause.message}. ${advice}`, { cause });
  });
}

async function runStages(options: StartOptions): Promise<RunningNode> {
  const context = await createContext({ ...options, config: await choosePorts(options.config) });
  const { config, log } = context;
  await checkPortsOfNewMember(config);
  const directory = await prepareDirectory(context);
  const { gate, clients } = await openClientPort(context);
  const releasePeerPort = await reserveAddresses(config.peerListen, "--peer-listen");
  await prepareData({ directory, gate, releasePeerPort }, context);

  const disk = await openDisk(directory, context);
  const stage = { directory, disk, gate, releasePeerPort };
  const { self, isConfirmed } = await resolveIdentity(stage, context);
  const { parts, peerEvents } = await openNode({ disk, self }, context);
  const finished = retireOnRemoval({ parts, gate, peerEvents }, context);
  clients.reportClusterId(() => publicClusterId(parts));
  applyInitialCluster(parts, config, log);

  await releasePeerPort();
  const closeClients = (): void => clients.closeConnections();
  const founder = new LoneFounder({ parts, gate, closeClients }, context);
  const peerPort = await openPeerPort(parts, founder, context);
  if (!self.joined) {
    await founder.waitForCall();
    await confirmFirstStart(parts, isConfirmed, context);
  }
  context.signal.throwIfAborted();

  const ports = { gate, clients, peerPort };
  startServing(parts, ports, context);
  const stop = async (): Promise<void> => {
    await shutDown(parts, ports, context);
    disk.lock.removeEntry();
  };
  return { parts, finished, stop };
}

async function openClientPort(context: Context): Promise<ClientPort> {
  const gate = new Gate();
  const connectionsMax = context.connections.clients;
  const clients = new ClientListener(gate, { ...context, connectionsMax });
  await clients.listen(context.config, context.security.clientPort);
  return { gate, clients };
}

async function openPeerPort(
  parts: NodeComponents,
  founder: LoneFounder,
  context: Context,
): Promise<PeerPort> {
  const { config, log, security } = context;
  const peerPort = createPeerPort(parts, founder, context);
  await listen(
    peerPort.listener,
    attachTlsOptions(config.peerListen, security.peerPort),
    "--peer-listen",
  );
  log.info(`clients: ${config.clientUrl}, peers: ${config.peerUrl}, data: ${config.dataDir}`);
  return peerPort;
}

function startServing(
  parts: NodeComponents,
  { gate, clients, peerPort }: Ports,
  context: Context,
): void {
  openGate(gate, parts, context);
  parts.service.whenCaughtUp(() => void checkRootPassword(parts, context));
  parts.service.whenCaughtUp(() => void deleteOlderData(parts.self.cluster, context));
  const quarantine = setUpQuarantine(
    { parts, gate, closeClients: () => clients.closeConnections() },
    context,
  );
  peerPort.activate(() => quarantine(ROLLBACK_REASON));
  startBackgroundJobs(parts, gate, context);
}

async function shutDown(parts: NodeComponents, ports: Ports, context: Context): Promise<void> {
  const { service, transport, opened } = parts;
  const { config, jobs } = context;
  // Archiving begins at once, so that slow clients and a slow location share the time.
  const drained = stopServing(parts, ports, context);
  const archiveMs = 1_000 * config.stopTimeout - CLOSING_MS;
  await Promise.all([drained, service.backups.scheduled?.flush(drained, archiveMs)]);
  jobs.stop();
  await ports.peerPort.app.close();
  await transport.close();
  await new Promise<void>((resolve) => opened.node.commitRecorder.finish(resolve));
}

async function stopServing(
  parts: NodeComponents,
  ports: Ports,
  { config, log }: Context,
): Promise<void> {
  const timeoutMs = 1_000 * config.stopTimeout - CLOSING_MS;
  const endsAt = performance.now() + SERVING_SHARE * timeoutMs;
  await resignLeadership(parts, TRANSFER_SHARE * timeoutMs, log);
  await Promise.all([
    ports.clients.announceStop(STOP_NOTICE_MS),
    logClusterTime(parts, STOP_NOTICE_MS),
  ]);
  ports.gate.stop();
  parts.service.watches.close();
  parts.service.locks.close();
  await ports.clients.close(Math.max(0, endsAt - performance.now()));
}
