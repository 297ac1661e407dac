/** Says which permission a user lacks. */
import type { AccessRequirement } from "../../core/kv/auth/users.ts";
import { prefixEnd } from "../../core/kv/mvcc/key.ts";
import type { KeyRange } from "../../core/kv/mvcc/query.ts";
import { quotedName } from "./names.ts";

const DENIED = "this user does not have permission";
const ADVICE = "root can grant it to one of the user's roles";

/** Returns null if the requirement has nothing to name. */
export function deniedMessage(need: AccessRequirement): string | null {
  if (need === "user") return null;
  if (need === "operator") return `${DENIED} to operate the cluster: ${ADVICE}`;
  // The other user is not named, because it may be the owner of a token.
  if (need === "root" || "user" in need) {
    return `${DENIED} for this request: it needs the role root`;
  }
  const keys = need.isOfLease ? "every key of the lease" : describeRange(need);
  return `${DENIED} to ${need.right} ${keys}: ${ADVICE}`;
}

function describeRange({ key, end }: KeyRange): string {
  if (end === undefined) return `the key ${quotedName(key)}`;
  if (end === null) return key <= "\0" ? "all keys" : `all keys from ${quotedName(key)}`;
  if (end === prefixEnd(key)) return `all keys with the prefix ${quotedName(key)}`;
  return `all keys from ${quotedName(key)} up to ${quotedName(end)}`;
}
