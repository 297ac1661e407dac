/**
 * Lets a node join through the peer port, as etcd does. The joining node has no credentials. An
 * operator has added its peer URL, and it proves that it listens there by confirming its
 * incarnation when this node calls that URL. Until then, it gets no data and nothing is recorded.
 *
 * Only then does the caller learn the members. Before that, a caller that knows the cluster's
 * `--initial-cluster` and token can learn its founding id.
 */
import { isUnstartedMember, peerUrlsOf } from "../../core/raft/change.ts";
import { memberOf } from "../../core/raft/membership.ts";
import type { Member, NodeId, Profile } from "../../core/raft/types.ts";
import { internalCall } from "../../net/request/call.ts";
import { ServiceError } from "../../net/request/errors.ts";
import type { IdentityClaim, JoinReply } from "../../net/peer/wire/call-schemas.ts";
import type { Identity, Sender } from "../../net/peer/wire/identity.ts";
import { distinctNodeId } from "./member-names.ts";
import type { Members } from "./members.ts";
import type { Timeouts } from "../../lib/timeouts.ts";

export interface JoinHandlerDeps {
  readonly self: Pick<Identity, "id" | "cluster">;
  readonly members: Pick<Members, "current" | "change">;
  /** Resolves to whether this node has applied, in time, everything that is committed now. */
  catchUp(): Promise<boolean>;
  /**
   * Asks the node at a peer URL to confirm an incarnation. False if it denies that or does not
   * respond.
   */
  vouch(peer: NodeId, claim: IdentityClaim): Promise<boolean>;
  readonly timeouts: Pick<Timeouts, "requestMs">;
}

export class JoinHandler {
  readonly #deps: JoinHandlerDeps;
  /**
   * The peer URLs being verified. Each gets only one call at a time, which limits the work that
   * unauthenticated peers can cause.
   */
  readonly #checking = new Set<string>();

  constructor(deps: JoinHandlerDeps) {
    this.#deps = deps;
  }

  async admit(sender: Sender, profile: Profile): Promise<JoinReply> {
    if (!(await this.#deps.catchUp())) return later("it has no leader");
    const { peerUrl } = sender;
    const member = this.#memberAt(peerUrl);
    if (member === undefined) {
      const why = `no member has the peer URL ${peerUrl}: add it with "etcdctl member add" first`;
      return { type: "refused", why };
    }
    if (member.id === this.#deps.self.id) return later(`it has the peer URL ${peerUrl} itself`);
    if (this.#checking.has(peerUrl)) return later(`another node is joining as ${peerUrl}`);
    this.#checking.add(peerUrl);
    try {
      return await this.#admit(member, sender, profile);
    } catch (error) {
      if (!(error instanceof ServiceError)) throw error;
      return later(error.message);
    } finally {
      this.#checking.delete(peerUrl);
    }
  }

  /**
   * Lets the sender join as `member`. If that member had another data directory before, it keeps
   * its membership, and the new node must recover.
   */
  async #admit(member: Member, sender: Sender, profile: Profile): Promise<JoinReply> {
    const { self, members } = this.#deps;
    const { from, incarnation, peerUrl } = sender;
    if (!(await this.#deps.vouch(member.id, { id: member.id, incarnation }))) {
      return later(`it cannot reach this node at ${member.peerUrl}`);
    }
    const before = members.current().configuration;
    if (isUnstartedMember(before, member)) {
      const isTaken = from !== member.id && memberOf(before, from) !== undefined;
      const id = isTaken ? distinctNodeId(from, member.profile?.memberId ?? "") : from;
      const claim = { type: "claim", id, peerUrl: member.peerUrl, incarnation, profile } as const;
      await members.change([claim], internalCall(this.#deps.timeouts.requestMs));
    }
    const { configuration, isCommitted } = members.current();
    const joined = this.#memberAt(peerUrl);
    const isProven = joined?.epoch === member.epoch || joined?.incarnation === incarnation;
    if (joined === undefined || !isProven || !isCommitted || configuration.outgoing.length > 0) {
      return later("another membership change is in progress");
    }
    return { type: "joined", cluster: self.cluster, id: joined.id, configuration };
  }

  #memberAt(peerUrl: string): Member | undefined {
    const { members } = this.#deps.members.current().configuration;
    return members.find((member) => peerUrlsOf(member).includes(peerUrl));
  }
}

function later(why: string): JoinReply {
  return { type: "later", why };
}
