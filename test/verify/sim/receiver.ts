/** Delivers messages to a simulated node, except from removed or replaced peers. */
import type { RaftNode } from "../../../src/core/driver/node.ts";
import type { PeerRegistry } from "../../../src/core/driver/identity.ts";
import type { KvResult } from "../../../src/core/kv/store.ts";
import type { NodeId } from "../../../src/core/raft/types.ts";
import { createPeerAdmission } from "../../../src/service/peers/admission.ts";
import type { Sender } from "../../../src/net/peer/wire/identity.ts";
import type { DiskCopies } from "./disk-copies.ts";
import type { Receiver, SimNetwork } from "./network.ts";

export interface ReceiverDeps {
  readonly id: NodeId;
  readonly node: RaftNode<KvResult>;
  readonly peerRegistry: PeerRegistry;
  readonly network: SimNetwork;
  readonly copies: DiskCopies;
  /** Runs `action` now or after a pause, unless the process has exited by then. */
  readonly run: (action: () => void) => void;
  /** The identity that the node sends. */
  readonly presents: () => Sender;
}

export function createReceiver(deps: ReceiverDeps): Receiver {
  const { id, node, peerRegistry, network, copies, run, presents } = deps;
  const isProven = (sender: Sender) => network.isGenuine(sender);
  const admitted = createPeerAdmission({
    node,
    peerRegistry,
    isProven,
    recordAddress: () => {},
    recordRequest: () => {},
    isOwnStateCorrupt: () => false,
    isInUse: () => false,
  });
  const hear = (sender: Sender, receive: () => void) =>
    run(() => {
      const answer = admitted.admit(sender);
      const { from, since, start } = sender;
      const isSaved = peerRegistry["durable"].get(from)?.start === start;
      if (answer === "yes" && since !== null && isSaved) copies.heard.set(from, { since, start });
      if (answer === "yes") receive();
      if (answer === "older") network.deliver(id, from, (receiver) => receiver.refused(sender));
      // A real peer would retry immediately.
      if (answer === "later" && isProven(sender))
        peerRegistry.record(sender.from, sender, () => hear(sender, receive));
    });
  return {
    receive: (message, sender) => hear(sender, () => node.receive([message])),
    arriving: (peer) => run(() => node.enqueue({ type: "arriving", peer })),
    disconnected: (peer) => run(() => node.enqueue({ type: "disconnected", peer })),
    admit: hear,
    hello: (sender) => hear(sender, () => {}),
    refused: ({ incarnation, since, start }) =>
      run(() => {
        const now = presents();
        const isNow = now.since === since && now.start === start;
        if (isNow && now.incarnation === incarnation) node.enqueue({ type: "rolledBack" });
      }),
    receiveSnapshot: (chunk, sender, answer) =>
      hear(sender, () => node.receiveSnapshot(chunk, answer)),
  };
}
