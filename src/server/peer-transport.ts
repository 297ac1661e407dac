/** The outgoing connections of a node to its peers. */
import { EventEmitter } from "node:events";
import { Peers } from "../service/peers/peers.ts";
import type { Random } from "../lib/random.ts";
import type { NodeId } from "../core/raft/types.ts";
import type { IdentityClaim, HelloReply } from "../net/peer/wire/call-schemas.ts";
import { HttpTransport, transportLimits } from "../net/peer/sending/http-transport.ts";
import type { RefusalCode } from "../net/peer/wire/identity.ts";
import { PeerCallError } from "../net/peer/sending/peer-link.ts";
import type { Context } from "./context.ts";
import { revealsDataLoss } from "./damage.ts";
import type { NodeComponents } from "./components.ts";
import { throttled } from "./process/throttle.ts";

/** What the operator can do about a refusal. */
const ADVICE: Partial<Readonly<Record<RefusalCode, string>>> = {
  // Both nodes log this, because neither can tell which cluster is the newer one.
  CLUSTER_MISMATCH:
    "one side was recreated without the other, or restored from another backup or by another " +
    "release",
  NAME_IN_USE: "stop the other process; if it has exited, this node will be admitted soon",
  // Without drawn ids, this is also the refusal of a cluster that was founded separately.
  WRONG_INCARNATION:
    "stop the other process. If it is gone, keep this data directory: it may have the only copy " +
    "of the data. Join again with an empty one only if the other members serve your keys",
};

/** Events caused by peer responses. The node subscribes before it sets any peer address. */
export type PeerEvents = EventEmitter<{
  unreachable: [peer: NodeId];
  disconnected: [peer: NodeId];
  /** The data directory of this node is an older copy. */
  rolledBack: [];
  /** The cluster has removed this node. It may be emitted more than once. */
  removed: [reason: string];
}>;

export interface PeerTransport extends Pick<NodeComponents, "transport" | "peers"> {
  readonly peerEvents: PeerEvents;
}

/** A connection opens when the address of its peer is known. */
export function createPeerTransport(
  { self, peerRegistry, disk }: Pick<NodeComponents, "self" | "peerRegistry" | "disk">,
  random: Random,
  { config, log, security }: Context,
): PeerTransport {
  const peerEvents: PeerEvents = new EventEmitter();
  const peers = new Peers(
    self.id,
    (urls) => transport.setPeers(urls),
    (peer) => sendHello(transport, peer),
  );
  const transport: HttpTransport = new HttpTransport({
    self,
    limits: transportLimits(config),
    random,
    readAt: (name, range, done) => disk.readAt(name, range, done),
    connectorTo: security.connectorTo,
    epochOf: (peer) => peers.get(peer)?.epoch ?? null,
    knownOf: (peer) => peerRegistry.get(peer),
    onUnreachable: (peer) => peerEvents.emit("unreachable", peer),
    onDisconnected(peer) {
      log.info(`the connections to ${peer} have ended, and no new one could be opened`);
      peerEvents.emit("disconnected", peer);
    },
    onSnapshotProblem: throttled((problem: string) =>
      log.warn(
        `a member cannot catch up, because its snapshot keeps failing: ${problem}. Check that ` +
          "member, its link, and the limits of any proxy on the way",
      ),
    ),
    onRefused: (peer, code, text) => {
      const advice = ADVICE[code] === undefined ? "" : `: ${ADVICE[code]}`;
      // A node with --allow-plain may still try the old http:// URL of a member that now uses TLS.
      const hasMoved = code === "TLS_REQUIRED" && (peers.get(peer)?.candidates.length ?? 0) > 1;
      // INCARNATION_PENDING is normal when two nodes meet for the first time.
      const isExpected = hasMoved || code === "INCARNATION_PENDING";
      log[isExpected ? "debug" : "error"](`refused: ${text}${advice}`);
      if (code === "REMOVED") peerEvents.emit("removed", text);
      if (revealsDataLoss(code, self)) peerEvents.emit("rolledBack");
      if (code === "NOT_ME" || code === "CLUSTER_MISMATCH" || hasMoved) peers.dropAddress(peer);
    },
  });
  return { transport, peers, peerEvents };
}

/** Requests a peer's identity. Resolves to null if the peer does not respond. */
export function sendHello(transport: HttpTransport, peer: NodeId): Promise<HelloReply | null> {
  return responseOrNull(transport.calls.hello(peer, null, transport.callTimeoutMs));
}

/** Asks a peer to confirm a claimed identity. Resolves to false if the peer does not respond. */
export async function confirmPeerIdentity(
  transport: HttpTransport,
  peer: NodeId,
  claim: IdentityClaim,
): Promise<boolean> {
  return (
    (await responseOrNull(transport.calls.vouch(peer, claim, transport.callTimeoutMs))) ?? false
  );
}

async function responseOrNull<Reply>(call: Promise<Reply>): Promise<Reply | null> {
  try {
    return await call;
  } catch (error) {
    if (error instanceof PeerCallError) return null;
    throw error;
  }
}
