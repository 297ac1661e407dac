/** Sets up the peer port: the admission checks and the request handlers. */
import { createPeerAdmission } from "../service/peers/admission.ts";
import { withFlagsOf } from "./config/etcd/translate.ts";
import { clusterMismatchMessage } from "../service/peers/cluster-mismatch.ts";
import { PeerVerifier } from "../service/peers/peer-verifier.ts";
import { provesRollback } from "../service/peers/rollback-detection.ts";
import { FORMAT } from "../core/kv/format.ts";
import { memberOf } from "../core/raft/membership.ts";
import type { IdentityClaim } from "../net/peer/wire/call-schemas.ts";
import type { Admission, ClusterMismatch, Sender } from "../net/peer/wire/identity.ts";
import {
  createPeerServer,
  type PeerServer,
  type PeerServerOptions,
  peerServerLimits,
} from "../net/peer/serving/peer-server.ts";
import type { NodeComponents } from "./components.ts";
import { confirmPeerIdentity } from "./peer-transport.ts";
import type { Config } from "./config/config.ts";
import type { Context } from "./context.ts";
import type { LoneFounder } from "./bootstrap/stages/lone-founder.ts";
import { peerHandlers, type PeerTarget } from "./peer-handlers.ts";
import { throttled } from "./process/throttle.ts";

/** A process that was in contact within this time may still be running. */
export function livenessWindowMs({ electionMs }: Config): number {
  return 2 * electionMs;
}

export interface PeerPort extends PeerServer {
  /**
   * Starts passing peer messages to Raft. Until then, the port serves only information about this
   * node. `onRollback` is called if a peer later shows that the data directory is an older copy.
   */
  activate(onRollback: () => void): void;
}

export function createPeerPort(
  parts: NodeComponents,
  founder: Pick<LoneFounder, "onCall">,
  context: Context,
): PeerPort {
  const { config, log } = context;
  const logMismatch = throttled((mismatch: ClusterMismatch) => {
    log.error(withFlagsOf(config, clusterMismatchMessage(mismatch, parts.opened.node.status())));
  });
  let onRollback: (() => void) | null = null;
  const server = peerServer(parts, context, {
    isRunning: () => onRollback !== null,
    onRollbackDetected: () => onRollback?.(),
    onForeignCluster(mismatch, mayBeUnstarted) {
      // A founder that lists this node by mistake has no data, and must not close it.
      if (mayBeUnstarted || !founder.onCall(mismatch.foreign)) logMismatch(mismatch);
    },
  });
  return { ...server, activate: (handler) => void (onRollback = handler) };
}

interface Activation
  extends Pick<PeerTarget, "isRunning">,
    Pick<PeerServerOptions, "onForeignCluster"> {
  readonly onRollbackDetected: () => void;
}

function peerServer(parts: NodeComponents, context: Context, activation: Activation): PeerServer {
  const { config, log, requests, monitoring, connections } = context;
  const { isRunning, onForeignCluster } = activation;
  const { self, peerRegistry, opened, peers, transport } = parts;
  peers.listen();
  const { node } = opened;
  const knows = ({ id, incarnation }: IdentityClaim) => {
    if (id === self.id) return incarnation === self.incarnation;
    const member = memberOf(node.currentMembers().configuration, id);
    return peerRegistry.incarnationOf(id) === incarnation || member?.incarnation === incarnation;
  };
  const isInUse = (sender: Sender) => peers.silentMs(sender) < livenessWindowMs(config);
  const proofs = new PeerVerifier({
    guard: requests.scheduler.guard,
    knows,
    peers: () => peers.members.map(({ id }) => id),
    vouch: (peer, claim) => confirmPeerIdentity(transport, peer, claim),
    now: () => performance.now(),
    patienceMs: parts.service.timeouts.requestMs,
    onUnknown: throttled(({ from, peerUrl }: Sender) => {
      log.warn(
        `refused: a node that claims to be ${from}, which no member can confirm. If it is one ` +
          `of yours, it must be reachable from here at its --peer-url (${peerUrl})`,
      );
    }),
  });
  return createPeerServer({
    self,
    admission: admissionOf(parts, { ...activation, proofs, isInUse, log }),
    handlers: peerHandlers(parts, {
      config,
      report: monitoring.watch(parts),
      proofs,
      isInUse,
      knows,
      isRunning,
    }),
    format: FORMAT,
    urlsOf: (peer) => peers.urlsOf(peer),
    requests,
    onStream(from) {
      // etcd's log line, which startup scripts wait for.
      if (config.logsEtcdMessages)
        log.info({ peer: from }, "established TCP streaming connection with remote peer");
      return transport.noteIncomingStream(from);
    },
    onOlderRequest: (from) => transport.onOlderRequest(from),
    onReceived: (from, bytes) => monitoring.onReceived(from, bytes),
    onArriving(peer) {
      if (isRunning()) node.enqueue({ type: "arriving", peer });
    },
    limits: { ...peerServerLimits(config.electionMs), connectionsMax: connections.peers },
    onForeignCluster,
  });
}

type AdmissionParts = Pick<
  PeerTarget & Activation & Context,
  "proofs" | "isInUse" | "onRollbackDetected" | "log"
>;

function admissionOf(
  { self, peerRegistry, peers, service, store, opened: { node } }: NodeComponents,
  { proofs, isInUse, onRollbackDetected, log }: AdmissionParts,
): Admission {
  const onOutdated = throttled(({ from }: Sender) => {
    log.error(`refused: ${from} runs an older version that cannot read this data: upgrade it`);
  });
  return createPeerAdmission({
    node,
    peerRegistry,
    isProven: (sender) => proofs.isVerified(sender),
    recordAddress: (sender) => peers.recordAddress(sender),
    recordRequest: (sender) => peers.recordRequest(sender),
    isInUse,
    canReadData(sender) {
      const canRead = (sender.format ?? FORMAT) >= store.format;
      if (!canRead) onOutdated(sender);
      return canRead;
    },
    isOwnStateCorrupt(sender) {
      const isRolledBack = provesRollback(sender, self, node.currentMembers());
      if (isRolledBack) onRollbackDetected();
      return isRolledBack || service.consistencyCheck.isCorrupt;
    },
  });
}
