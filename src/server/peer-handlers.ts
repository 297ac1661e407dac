/** Handles the requests of other nodes, also before this node takes part in the cluster. */
import type { RaftNode } from "../node/node.ts";
import type { PeerBook } from "../node/identity.ts";
import type { ConsistencyCheck } from "../cluster/consistency-check.ts";
import type { Joins } from "../cluster/joins.ts";
import { acceptForward, acceptMembers, acceptRead } from "../cluster/leader-rpc.ts";
import type { SelfReport } from "../cluster/self-report.ts";
import type { CallRefused, Claim } from "../transport/call-schemas.ts";
import type { NodeId } from "../raft/types.ts";
import type { Identity, Sender } from "../transport/identity.ts";
import type { PeerHandlers } from "../transport/peer-calls.ts";

export interface PeerTarget {
  readonly self: Identity;
  readonly clientUrl: string;
  readonly book: PeerBook;
  /** For how long all other processes of the sender's name have been silent. */
  silentMs(sender: Sender): number;
  /** Whether that time is so short that another process must be running. */
  isInUse(sender: Sender): boolean;
  readonly node: Pick<
    RaftNode<unknown>,
    | "receive"
    | "receiveSnapshot"
    | "submit"
    | "awaitCommit"
    | "readIndex"
    | "status"
    | "currentMembers"
    | "change"
    | "transfer"
  >;
  readonly consistencyCheck: Pick<ConsistencyCheck, "answer">;
  readonly report: SelfReport;
  readonly joins: Pick<Joins, "admit">;
  isMember(id: NodeId): boolean;
  /** Whether this node, or another member, can confirm who the sender is. */
  prove(sender: Sender): Promise<boolean>;
  knows(claim: Claim): boolean;
  /** False: it is not certain yet that this node may take part in the cluster. */
  isRunning(): boolean;
  /** As in KvService. */
  catchUpForPeer(): Promise<boolean>;
}

export function peerHandlers(target: PeerTarget): PeerHandlers {
  const { self, clientUrl, book, node, consistencyCheck } = target;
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

    async readIndex(_sender, mayLease) {
      return target.isRunning() ? acceptRead(node, mayLease ? "lease" : "quorum") : refused();
    },

    async hello(sender) {
      const { from, incarnation } = sender;
      const isProven = await target.prove(sender);
      const knowsAnother = () => (book.incarnationOf(from) ?? incarnation) !== incarnation;
      // A new data directory under a name in use cannot be proven, but gets the reason.
      if (!isProven && !(knowsAnother() && target.isInUse(sender))) return null;
      // The sender relies on the answer, so its incarnation is on disk first. Strangers have none.
      if (isProven && target.isMember(from)) {
        await new Promise<void>((resolve) => book.record(from, sender, resolve));
      }
      return {
        name: self.id,
        fresh: !target.isRunning(),
        knowsAnother: knowsAnother(),
        silentMs: target.silentMs(sender),
        clientUrl,
      };
    },

    vouch: (_sender, claim) => target.knows(claim),

    async members({ from }, question) {
      if (target.isRunning()) return acceptMembers(node, { from, question });
      return question.type === "change"
        ? { type: "changed", result: { refused: "not_leader" } }
        : { type: "transferred", result: "not_leader" };
    },

    snapshot({ from }, chunk) {
      if (!target.isRunning()) return Promise.resolve({ type: "refused", reason: "not_wanted" });
      return new Promise((resolve) => node.receiveSnapshot({ ...chunk, from }, resolve));
    },

    async digest({ from }, question) {
      // The question can put this node in quarantine, so only the leader may ask it.
      const isHeard = target.isRunning() && node.status().leader === from;
      return isHeard
        ? consistencyCheck.answer(question)
        : { chain: null, page: null, capacity: null };
    },

    async join(sender, profile) {
      if (target.isRunning()) return target.joins.admit(sender, profile);
      return { type: "later", why: "it is starting" };
    },

    report: () => target.report.make(),

    // A node that does not run yet catches up before it serves clients.
    catchUp: async () => !target.isRunning() || target.catchUpForPeer(),
  };
}
