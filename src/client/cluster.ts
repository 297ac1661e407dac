/** Reads and changes the membership and leadership of a cluster. */
import {
  oneOf,
  optional,
  optionalList,
  validateKey,
  validateObject,
  validateOptions,
} from "./arguments.ts";
import { inLane } from "./transport/call.ts";
import type { Caller, CallOptions } from "./transport/caller.ts";
import { QuorateError } from "./error.ts";
import type { HttpRequest } from "./transport/http-client.ts";
import { ADMIN_FIELDS, OPTIONS } from "./known-fields.ts";
import { toCamelCaseKeys } from "./status.ts";

/** A member, as seen by the responding node. */
export interface Member {
  readonly name: string;
  /** `leaving`: a voter until the current change is complete, and then no longer a member. */
  readonly role: "voter" | "learner" | "leaving";
  /** Whether the member votes in the outgoing half of a joint configuration. */
  readonly outgoing: boolean;
  /** A learner that becomes a voter as soon as it has caught up. */
  readonly joining: boolean;
  /** The URL at which other nodes reach the member. */
  readonly peerUrl: string;
  /** The URL at which clients reach the member, or null if it is not known yet. */
  readonly clientUrl: string | null;
  readonly incarnation: string;
  readonly since: number;
  /** The Raft match index. This and the following fields are null unless the leader responded. */
  readonly matched: number | null;
  /** The number of log entries by which the member is behind the leader. */
  readonly lag: number | null;
  /** The time since the leader last heard from the member. */
  readonly lastContactMs: number | null;
  /** Whether the member has caught up with the log, which a learner needs for promotion. */
  readonly keepsUp: boolean | null;
  /** Whether the member has lost data, and does not vote until it has recovered from its peers. */
  readonly inDoubt: boolean | null;
}

export interface ClusterStatus {
  readonly clusterId: string;
  readonly leader: string | null;
  readonly term: number;
  /** The index of the log entry with this configuration. */
  readonly configurationIndex: number;
  /** The commit index. */
  readonly committed: number;
  /** Whether a membership change is in progress. */
  readonly changing: boolean;
  readonly members: readonly Member[];
}

/** A member to add. */
export interface NewMember {
  readonly name: string;
  readonly peerUrl: string;
  /** Defaults to `voter`. A new voter is a learner until it has caught up. */
  readonly role?: "voter" | "learner" | undefined;
}

/** Membership changes that are applied atomically. */
export interface MemberChanges {
  readonly add?: readonly NewMember[] | undefined;
  /** Learners to promote. The change fails with UNSAFE_CHANGE if one has not caught up. */
  readonly promote?: readonly string[] | undefined;
  /** Voters that become learners. */
  readonly demote?: readonly string[] | undefined;
  readonly remove?: readonly string[] | undefined;
  /** Members with a new peer URL. */
  readonly move?: readonly { readonly name: string; readonly peerUrl: string }[] | undefined;
}

export interface LeaderStatus {
  readonly leader: string;
  /** The leader's client URL, or null if the responding node does not know it. */
  readonly clientUrl: string | null;
  readonly term: number;
}

const MEMBERS = "/v1/cluster/members";
const LEADER = "/v1/cluster/leader";
const validateRole = oneOf("voter", "learner");

/**
 * Reads and changes the members of a cluster. A change resolves when it is complete. It is refused
 * with CONFIG_CHANGE_IN_PROGRESS, MEMBER_EXISTS, MEMBER_NOT_FOUND or UNSAFE_CHANGE.
 */
export class Cluster {
  readonly #caller: Caller;

  constructor(caller: Caller) {
    this.#caller = caller;
  }

  /** Returns the leader's view of the cluster, or another node's if the leader is unreachable. */
  async status(options: CallOptions = {}): Promise<ClusterStatus> {
    validateOptions(options, OPTIONS.call);
    const path = "/v1/cluster";
    const call = { kind: "read", method: "GET", path } as const;
    const found = parseStatus(await this.#caller.call(call, inLane("local", options)));
    const leader = found.members.find(({ name }) => name === found.leader);
    const isFromLeader = leader === undefined || leader.matched !== null;
    if (isFromLeader || leader.clientUrl === null) return found;
    try {
      return parseStatus(await this.#caller.callOne(leader.clientUrl, call, options));
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      return found; // The leader has changed, or this client cannot reach it.
    }
  }

  /** Returns the members, sorted by name. */
  async members(options: CallOptions = {}): Promise<readonly Member[]> {
    return (await this.status(options)).members;
  }

  /** Adds a member, which does not have to run yet. */
  async add(member: NewMember, options: CallOptions = {}): Promise<ClusterStatus> {
    const json = memberJson("a member", member);
    return this.#change({ method: "POST", path: MEMBERS, json }, options);
  }

  /** Removes a member. The removed node then rejects all requests. */
  async remove(name: string, options: CallOptions = {}): Promise<ClusterStatus> {
    return this.#change({ method: "DELETE", path: pathOf(name) }, options);
  }

  /** Promotes a learner to a voter. Rejects with UNSAFE_CHANGE if it has not caught up. */
  async promote(name: string, options: CallOptions = {}): Promise<ClusterStatus> {
    return this.#change({ method: "POST", path: `${pathOf(name)}/promote` }, options);
  }

  /** Demotes a voter to a learner. */
  async demote(name: string, options: CallOptions = {}): Promise<ClusterStatus> {
    return this.#change({ method: "POST", path: `${pathOf(name)}/demote` }, options);
  }

  /** Makes several changes in one step, such as the replacement of a member. */
  async change(changes: MemberChanges, options: CallOptions = {}): Promise<ClusterStatus> {
    const { add, promote, demote, remove, move } = validateObject(
      "the changes",
      changes,
      ADMIN_FIELDS.changes,
    );
    const json = {
      add: optionalList("add", add, memberJson),
      promote: optionalList("promote", promote, validateKey),
      demote: optionalList("demote", demote, validateKey),
      remove: optionalList("remove", remove, validateKey),
      move: optionalList("move", move, movedMemberJson),
    };
    return this.#change({ method: "PATCH", path: MEMBERS, json }, options);
  }

  /** The current leader. */
  async leader(options: CallOptions = {}): Promise<LeaderStatus> {
    validateOptions(options, OPTIONS.call);
    const call = { kind: "read", method: "GET", path: LEADER } as const;
    return toCamelCaseKeys(await this.#caller.call<object>(call, options)) as LeaderStatus;
  }

  /** Transfers leadership to `target` or, without one, to the most up-to-date follower. */
  async transfer(target?: string, options: CallOptions = {}): Promise<LeaderStatus> {
    validateOptions(options, OPTIONS.call);
    const json = { target: optional(validateKey, "the target", target) };
    const call = { kind: "idempotent", method: "POST", path: LEADER, json } as const;
    return toCamelCaseKeys(await this.#caller.call<object>(call, options)) as LeaderStatus;
  }

  async #change(change: HttpRequest, options: CallOptions): Promise<ClusterStatus> {
    validateOptions(options, OPTIONS.call);
    return parseStatus(await this.#caller.call({ kind: "idempotent", ...change }, options));
  }
}

function parseStatus(body: object): ClusterStatus {
  return toCamelCaseKeys(body) as ClusterStatus;
}

function memberJson(argument: string, member: NewMember): object {
  const { name, peerUrl, role } = validateObject(argument, member, ADMIN_FIELDS.member);
  return {
    name: validateKey("name", name),
    peer_url: validateKey("peerUrl", peerUrl),
    role: optional(validateRole, "role", role),
  };
}

function movedMemberJson(argument: string, member: Omit<NewMember, "role">): object {
  const { name, peerUrl } = validateObject(argument, member, ADMIN_FIELDS.movedMember);
  return memberJson(argument, { name, peerUrl });
}

function pathOf(name: string): string {
  return `${MEMBERS}/${encodeURIComponent(validateKey("a name", name))}`;
}
