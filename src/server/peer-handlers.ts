/** Handles requests from peers, including those that arrive before Raft has started. */
import { finalStatusHandler } from "./bootstrap/swap/status.ts";
import { JoinHandler } from "../service/members/join-handler.ts";
import {
  acceptForward,
  acceptMembershipRequest,
  acceptRead,
} from "../service/leader/leader-rpc.ts";
import type { PeerVerifier } from "../service/peers/peer-verifier.ts";
import type { SelfReport } from "../service/reports/self-report.ts";
import { memberOf } from "../core/raft/membership.ts";
import type { CallRefused, IdentityClaim } from "../net/peer/wire/call-schemas.ts";
import type { Sender } from "../net/peer/wire/identity.ts";
import type { PeerHandlers } from "../net/peer/wire/peer-calls.ts";
import type { Config } from "./config/config.ts";
import { originReply } from "./bootstrap/stages/origin.ts";
import type { NodeComponents } from "./components.ts";
import { confirmPeerIdentity } from "./peer-transport.ts";

export interface PeerTarget {
  readonly config: Config;
  readonly report: SelfReport;
  readonly proofs: PeerVerifier;
  /**
   * Whether another process with the sender's name was active so recently that it must be running.
   */
  isInUse(sender: Sender): boolean;
  knows(claim: IdentityClaim): boolean;
  /** False until it is confirmed that this node may take part in the cluster. */
  isRunning(): boolean;
}

export function peerHandlers(parts: NodeComponents, target: PeerTarget): PeerHandlers {
  const { node } = parts.opened;
  const { service } = parts;
  const joins = joinsOf(parts);
  const refused = (): CallRefused => {
    const { leader, term } = node.status();
    return { type: "refused", reason: "not_leader", leader, term };
  };
  return {
    messages(_sender, messages) {
      if (target.isRunning()) node.receive(messages);
    },

    async forward({ from }, proposals) {
      return target.isRunning() ? acceptForward(node, { from, proposals }) : refused();
    },

    async readIndex({ from }, request) {
      return target.isRunning() ? acceptRead(node, from, request) : refused();
    },

    // A node that is still starting knows no leader, and so refuses these.
    renew: (_sender, renewals) => service.renewer.accept(renewals),

    lateWrites: ({ from }, forwardsSlowly) => service.placement.onLateWrites(from, forwardsSlowly),

    commitIndex: () => node.status().committed,

    hello: (sender) => helloReply(parts, target, sender),

    vouch: (_sender, claim) => target.knows(claim),

    async members({ from }, request) {
      if (target.isRunning()) return acceptMembershipRequest(node, { from, request });
      return request.type === "change"
        ? { type: "changed", result: { refused: "not_leader" } }
        : { type: "transferred", result: "not_leader" };
    },

    snapshot({ from }, chunk) {
      if (!target.isRunning()) return Promise.resolve({ type: "refused", reason: "not_wanted" });
      return new Promise((resolve) => node.receiveSnapshot({ ...chunk, from }, resolve));
    },

    async digest({ from }, request) {
      // A digest request can quarantine this node, so only the leader may send one.
      const isFromLeader = target.isRunning() && node.status().leader === from;
      const { consistencyCheck } = service;
      return isFromLeader ? consistencyCheck.respond(request) : consistencyCheck.decline();
    },

    async join(sender, profile) {
      if (target.isRunning()) return joins.admit(sender, profile);
      return { type: "later", why: "it is starting" };
    },

    origin: (sender, founding) => originReply(parts, target.config, { sender, founding }),

    swap: finalStatusHandler(parts.disk, parts.self.cluster),

    report: () => target.report.build(),

    traffic: (_sender, by) => service.traffic.rows(by),

    // A node that is still starting will catch up anyway before it serves clients.
    catchUp: async () => !target.isRunning() || service.catchUpForPeer(),
  };
}

async function helloReply(
  { self, peerRegistry, peers, transport, service, store, opened: { node } }: NodeComponents,
  target: PeerTarget,
  sender: Sender,
) {
  const { from, incarnation } = sender;
  const isProven = await target.proofs.verify(sender);
  const knowsAnother = () => (peerRegistry.incarnationOf(from) ?? incarnation) !== incarnation;
  // A new data directory that reuses an active name cannot be verified, but still gets an
  // explanation.
  if (!isProven && !(knowsAnother() && target.isInUse(sender))) return null;
  // The sender relies on the response, so persist its incarnation first. Only verified members are
  // recorded.
  if (isProven && memberOf(node.currentMembers().configuration, from) !== undefined) {
    await new Promise<void>((resolve) => peerRegistry.record(from, sender, resolve));
    // A node sends a hello to all members as soon as it has started.
    const hasReturned = transport.retryNow(from);
    if (target.isRunning()) {
      if (hasReturned) node.enqueue({ type: "reachable", peer: from });
      service.reports.onHello(sender).catch(store.guard.reporter("the report of a member"));
    }
  }
  return {
    name: self.id,
    fresh: !target.isRunning(),
    knowsAnother: knowsAnother(),
    silentMs: peers.silentMs(sender),
    clientUrl: target.config.clientUrl,
  };
}

function joinsOf({ self, service, transport }: NodeComponents): JoinHandler {
  return new JoinHandler({
    self,
    members: service.members,
    timeouts: service.timeouts,
    catchUp: () => service.catchUpForPeer(),
    vouch: (peer, claim) => confirmPeerIdentity(transport, peer, claim),
  });
}
