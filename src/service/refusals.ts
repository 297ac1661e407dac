/** Converts rejections from the store and the watch hub into actionable client errors. */
import { byteStringToText } from "../lib/buffer.nodejs.ts";
import type { ExceededQuota } from "../core/kv/prefix-growth.ts";
import type { KvRefusal, RefusedResult } from "../core/kv/commands/result.ts";
import type { KvStore } from "../core/kv/store.ts";
import type { Metadata } from "../core/kv/mvcc/version.ts";
import type { WatchRefusal } from "../core/watch/hub.ts";
import type { AccessRequirement } from "../core/kv/auth/users.ts";
import { deniedMessage } from "./auth/denied-message.ts";
import { quotedName } from "./auth/names.ts";
import { FIXED_RULES } from "../core/kv/rules.ts";
import { ServiceError } from "../net/request/errors.ts";
import { revisionErrorDetails } from "../net/request/revisions.ts";

const TXN_TOO_LARGE =
  "the transaction would read too much: read fewer keys in one transaction, or use a list";
const NO_SPACE =
  "the cluster has no space for this write: free what quorate du shows, or ask its operator for " +
  "more space (the log of each node names the cause and the remedy)";

/** The messages of errors about users, roles and permissions. */
const AUTH_TEXTS = {
  AUTH_REQUIRED: "authentication is required: use a token, a password or a certificate",
  AUTH_OUTDATED: "this user has changed since signing in: sign in again",
  PERMISSION_DENIED:
    "this user does not have permission for this request: root can grant it to one of the " +
    "user's roles",
  USER_EXISTS: "a user with this name already exists",
  USER_NOT_FOUND: "there is no such user",
  ROLE_EXISTS: "a role with this name already exists",
  ROLE_NOT_FOUND: "there is no such role",
  ROLE_NOT_GRANTED: "the user does not have this role",
  PERMISSION_NOT_GRANTED: "the role has no permission for exactly these keys",
  TOKEN_NOT_FOUND: "no token has this id: take an id from the list of tokens, not the token itself",
  ROOT_NOT_FOUND: "first create the user root, or give a password for it",
  ROOT_WITHOUT_ROLE: "first grant the role root to the user root",
  ROOT_PROTECTED: "root cannot be removed or restricted while authentication is enabled",
  TOO_MANY_USERS: "the limit of users, roles or tokens is reached: delete some",
} as const satisfies Partial<Record<KvRefusal, string>>;

type AuthRefused = keyof typeof AUTH_TEXTS;

export function isAuthError(code: KvRefusal): code is AuthRefused {
  return code in AUTH_TEXTS;
}

/** Whether a client with valid credentials can continue by signing in again. */
export function needsSignIn(code: string): code is "AUTH_REQUIRED" | "AUTH_OUTDATED" {
  return code === "AUTH_REQUIRED" || code === "AUTH_OUTDATED";
}

/** `user` is the user's name as a byte string. `need` is the missing permission, if known. */
export function accessRefused(
  code: AuthRefused,
  user?: string,
  need?: AccessRequirement,
): ServiceError {
  const isExplained = code === "PERMISSION_DENIED" && need !== undefined;
  const text = (isExplained ? deniedMessage(need) : null) ?? AUTH_TEXTS[code];
  if (user === undefined) return new ServiceError(code, text);
  return new ServiceError(
    code,
    text.replace(/^this user/, () => byteStringToText(user)),
  );
}

export function refusalError(refused: RefusedResult): ServiceError {
  const { code, revision } = refused;
  if (isAuthError(code)) return accessRefused(code);
  const isReplay = refused.isReplay === true;
  const about = { isReplay, details: { revision } };
  switch (code) {
    case "LEASE_NOT_FOUND":
      return noSuchLease(isReplay);
    case "LEASE_EXISTS":
      return new ServiceError(code, "a lease with this id already exists", { isReplay });
    case "NOT_A_NUMBER": {
      const text = "a counter must hold a whole number, and stay below 2^53";
      return new ServiceError(code, text, { isReplay });
    }
    case "TXN_TOO_LARGE":
      return new ServiceError("VALUE_TOO_LARGE", TXN_TOO_LARGE, about);
    case "TOO_MANY_REPLIES": {
      const text =
        "the limit of stored idempotency keys is reached: try again in a minute, or without one";
      return new ServiceError("OVERLOADED", text, { details: { idempotency_cache_full: true } });
    }
    case "NO_SPACE":
      return refused.exceeded === undefined ? noSpace() : overQuota(refused.exceeded);
    case "TOO_MANY_QUOTAS": {
      const text = `a cluster has at most ${FIXED_RULES.prefixQuotasMax} prefix quotas`;
      return new ServiceError("INVALID_PARAM", text);
    }
    case "IMPORT_IN_PROGRESS": {
      const text =
        "an import from etcd is running: writes are refused until it ends, or for " +
        `${FIXED_RULES.importLockMs / 1_000} s after it is killed`;
      return new ServiceError(code, text);
    }
    case "IDEMPOTENCY_CONFLICT":
      return new ServiceError(code, "this Idempotency-Key was used for another request");
    case "REVISION_COMPACTED":
    case "REVISION_IN_FUTURE":
      return new ServiceError(code, "there is no such revision", about);
    case "KEY_NOT_FOUND":
    case "PRECONDITION_FAILED":
    case "VERSION_MISMATCH":
      return conditionFailed(code, refused, isReplay);
  }
}

/** The lease cannot be renewed, read or revoked, and no key can be attached to it. */
export function noSuchLease(isReplay = false): ServiceError {
  const text =
    "there is no such lease: it was revoked, has expired, or belongs to one key with a ttl";
  return new ServiceError("LEASE_NOT_FOUND", text, { isReplay });
}

/** The write does not fit into the cluster's memory or disks, and certainly was not applied. */
export function noSpace(): ServiceError {
  return new ServiceError("NO_SPACE", NO_SPACE);
}

/**
 * The error for a write whose result does not fit in memory. The write was applied, so the error
 * must not say that it was refused.
 */
export function noMemoryForResult(): ServiceError {
  const text = "this node has no memory for the response: read the result of the write";
  return new ServiceError("COMMIT_TIMEOUT", text);
}

/** The error contains the present version of the key, so that the client need not read it. */
export function conditionFailed(
  code: "VERSION_MISMATCH" | "KEY_NOT_FOUND" | "PRECONDITION_FAILED",
  { current, revision }: { readonly current: Metadata | null; readonly revision: number },
  isReplay = false,
): ServiceError {
  const version = current?.version ?? 0;
  const isAboutTag = code === "PRECONDITION_FAILED";
  const tag = `has the ETag "${current?.modRevision}", which is its mod revision`;
  const state = isAboutTag ? tag : `is at version ${version}`;
  const now = current === null ? "there is no such key" : `the key ${state}`;
  const details = { version, mod_revision: current?.modRevision ?? 0, revision };
  return new ServiceError(code, `the condition does not hold: ${now}`, { details, isReplay });
}

export function behindError(): ServiceError {
  const text = "this node has no leader, or is far behind it: use another node";
  return new ServiceError("NO_LEADER", text);
}

export function watchRefused(refusal: WatchRefusal, store: KvStore): ServiceError {
  switch (refusal) {
    case "CLOSED":
      return new ServiceError("SHUTTING_DOWN", "this node is shutting down");
    case "TOO_MANY":
      return new ServiceError("TOO_MANY_WATCHERS", "this node has reached its limit of watchers");
    case "COMPACTED": {
      const text = `the changes before revision ${store.compactRevision} are compacted`;
      return new ServiceError("REVISION_COMPACTED", text, { details: revisionErrorDetails(store) });
    }
  }
}

function overQuota({ prefix, unit, limit }: ExceededQuota): ServiceError {
  const text =
    `this write would exceed the quota of ${limit} ${unit} for the prefix ${quotedName(prefix)}: ` +
    "delete keys there, or ask an operator to raise it with quorate quota set";
  return new ServiceError("NO_SPACE", text, { details: { prefix: byteStringToText(prefix) } });
}

/** Whether a prefix quota refused the write, while the cluster itself may have space. */
export function isOverPrefixQuota({ code, details }: ServiceError): boolean {
  return code === "NO_SPACE" && "prefix" in details;
}
