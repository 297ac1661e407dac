/** Checks changes of users before they are written: what is in the log, all nodes must read. */
import type { AuthChange } from "../../kv/auth/change.ts";
import { USER_BYTES_MAX } from "../../kv/auth/users.ts";
import { isKeySize, KEY_BYTES_MAX } from "../../kv/key.ts";
import type { KeyRange } from "../../kv/query.ts";
import { ServiceError } from "../../request/errors.ts";
import { accessRefused } from "../refusals.ts";

/** Throws a ServiceError if a name or a key is too long. */
export function checkChange(change: AuthChange): void {
  if ("user" in change) checkName(change.user);
  if ("role" in change) checkName(change.role);
  if (change.type === "grantPermission") checkRange(change.permission);
  if (change.type === "putRole") for (const range of change.permissions) checkRange(range);
  // No role has a permission for a key that cannot be.
  if (change.type === "revokePermission" && !isRange(change.range)) {
    throw accessRefused("PERMISSION_NOT_GRANTED");
  }
}

function checkName(name: string): void {
  if (name.length <= USER_BYTES_MAX) return;
  const text = `a name has at most ${USER_BYTES_MAX} bytes, and this one has ${name.length}`;
  throw new ServiceError("INVALID_PARAM", text);
}

function checkRange(range: KeyRange): void {
  if (isRange(range)) return;
  const text = `a permission is for keys of 1 to ${KEY_BYTES_MAX} bytes`;
  throw new ServiceError("INVALID_PARAM", text);
}

function isRange({ key, end }: KeyRange): boolean {
  if (end === undefined) return isKeySize(key.length);
  return key.length <= KEY_BYTES_MAX && (end === null || end.length <= KEY_BYTES_MAX);
}
