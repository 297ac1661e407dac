/** Validates membership changes, and turns the leader's rejections into client errors. */
import { isPeerUrl, normalizeOrigin, PEER_URL_CHARS_MAX } from "../../lib/url.nodejs.ts";
import { isPlainName, PLAIN_NAME } from "../../lib/text.ts";
import type { ChangeProblem, MemberChange } from "../../core/raft/change.ts";
import { truncatedProfile } from "../../core/raft/profile.ts";
import type { ChangeRefusal } from "../../core/raft/reconfigure.ts";
import { isNodeId, NODE_ID, NODE_ID_RULE, type NodeId } from "../../core/raft/types.ts";
import { ServiceError } from "../../net/request/errors.ts";
import { newMemberId } from "./member-ids.nodejs.ts";

/** Used in the request schemas of the APIs. */
export const MEMBER_PATTERNS = { member: NODE_ID, incarnation: PLAIN_NAME } as const;
/** Describes the member name pattern in error messages. */
export const MEMBER_RULE = NODE_ID_RULE;

export interface NewMember {
  readonly name: string;
  readonly peerUrl: string;
  /** A new voter is a learner until it has caught up. */
  readonly role: "voter" | "learner";
  /** The id of the data directory. Null accepts the first node that joins with this name. */
  readonly incarnation: string | null;
}

/**
 * Builds the change that adds a member. Like the next three functions, it throws INVALID_PARAM for
 * invalid input.
 */
export function addMemberChange({ name, peerUrl, role, incarnation }: NewMember): MemberChange {
  if (incarnation !== null && !isPlainName(incarnation)) {
    throw invalidParam('"incarnation" must be 1 to 64 characters of A-Z a-z 0-9 . _ -');
  }
  return {
    type: "add",
    id: memberName(name),
    peerUrl: parsePeerUrl(peerUrl),
    incarnation: incarnation ?? "",
    isJoining: role === "voter",
    profile: truncatedProfile({ memberId: newMemberId(), name }),
  };
}

export function memberChangeByName(
  type: "promote" | "demote" | "remove",
  name: string,
): MemberChange {
  return { type, id: memberName(name) };
}

export function peerUrlChange(name: string, peerUrl: string): MemberChange {
  return { type: "move", id: memberName(name), peerUrl: parsePeerUrl(peerUrl) };
}

export function memberName(text: string): NodeId {
  if (isNodeId(text)) return text;
  throw invalidParam(`a member name must have ${NODE_ID_RULE}`);
}

/** Normalizes the URL, so that URLs can be compared as strings. */
function parsePeerUrl(text: string): string {
  const url = text.length <= PEER_URL_CHARS_MAX && isPeerUrl(text) ? normalizeOrigin(text) : null;
  if (url !== null) return url;
  throw invalidParam('"peer_url" must be a URL without a path, such as http://10.0.0.4:5001');
}

function invalidParam(text: string): ServiceError {
  return new ServiceError("INVALID_PARAM", text);
}

/** Rejections that are not retried. */
type FinalRefusal = Exclude<ChangeRefusal, { readonly refused: "not_leader" | "not_ready" }>;

export function asMemberError(refusal: FinalRefusal): ServiceError {
  switch (refusal.refused) {
    case "in_progress": {
      const text = "another membership change is in progress: try again when it has finished";
      return new ServiceError("CONFIG_CHANGE_IN_PROGRESS", text);
    }
    case "behind": {
      const text = `${listOf(refusal.ids)} must catch up before voting: wait until its lag is zero`;
      return new ServiceError("UNSAFE_CHANGE", text);
    }
    case "unsafe": {
      const text =
        `the change would leave too few available voters for a quorum: ${listOf(refusal.ids)} ` +
        "would have to respond and keep up with the log";
      return new ServiceError("UNSAFE_CHANGE", text);
    }
    case "problem":
      return problemError(refusal);
  }
}

function problemError({ problem, id }: ChangeProblem): ServiceError {
  switch (problem) {
    case "exists": {
      const text =
        `${id} is already a member, with another address or data directory: choose another ` +
        "name, or remove the member first if it is lost";
      return new ServiceError("MEMBER_EXISTS", text);
    }
    case "url_taken":
      return new ServiceError("MEMBER_EXISTS", `another member has the peer URL given for ${id}`);
    case "unknown":
      return new ServiceError("MEMBER_NOT_FOUND", `${id} is not a member`);
    case "not_learner":
      return new ServiceError("INVALID_REQUEST", `${id} is already a voter`);
    case "not_voter":
      return new ServiceError("INVALID_REQUEST", `${id} is already a learner`);
    case "named_twice":
      return new ServiceError("INVALID_REQUEST", `${id} is named twice in one change`);
    case "no_voters":
      return new ServiceError("UNSAFE_CHANGE", "no voter would be left");
    case "too_many":
      return new ServiceError("INVALID_REQUEST", "there would be more than 255 members");
  }
}

/** `n1`, `n1 and n2`, `n1, n2 and n3`. */
function listOf(ids: readonly string[]): string {
  const last = ids.at(-1) ?? "";
  return ids.length < 2 ? last : `${ids.slice(0, -1).join(", ")} and ${last}`;
}
