/** The table of the error codes of the HTTP API. The compiler requires a meaning for each code. */
import { type Code, HttpError, STATUS_CODES } from "../../src/http/errors.ts";
import { isErrorCode, ServiceError } from "../../src/net/request/errors.ts";
import { code, table } from "./markdown.ts";

const MEANINGS: Readonly<Record<Code, string>> = {
  INVALID_REQUEST: "The request is malformed.",
  INVALID_JSON: "The body is not a JSON object.",
  INVALID_KEY: "The key is empty or badly encoded.",
  INVALID_VALUE: "The value is badly encoded.",
  INVALID_PARAM: "A parameter or field is invalid.",
  INCOMPLETE_BODY: "The body was cut off.",
  TLS_REQUIRED: "The port requires `https://`.",
  REVISION_IN_FUTURE: "The revision does not exist yet.",
  AUTH_REQUIRED: "Credentials are missing.",
  AUTH_OUTDATED: "The credentials changed during the request.",
  INVALID_TOKEN: "The token is wrong, expired or revoked.",
  WRONG_PASSWORD: "The user name or password is wrong.",
  PERMISSION_DENIED: "The user lacks a permission.",
  CERTIFICATE_REFUSED: "The client certificate is missing or invalid.",
  ORIGIN_NOT_ALLOWED: "The origin is not in `--allow-origin`.",
  ROUTE_NOT_FOUND: "No such route.",
  KEY_NOT_FOUND: "No such key.",
  LEASE_NOT_FOUND: "The lease is unknown, expired or revoked.",
  MEMBER_NOT_FOUND: "No such member.",
  USER_NOT_FOUND: "No such user.",
  ROLE_NOT_FOUND: "No such role.",
  TOKEN_NOT_FOUND: "No token has this ID.",
  ROLE_NOT_GRANTED: "The user does not have the role.",
  PERMISSION_NOT_GRANTED: "The role does not have the permission.",
  METHOD_NOT_ALLOWED: "The route does not support the method.",
  NOT_ACCEPTABLE: "The requested representation is unavailable.",
  REQUEST_TIMEOUT: "The request arrived too slowly.",
  VERSION_MISMATCH: "A condition on the key failed.",
  TXN_FAILED: "A comparison failed.",
  NOT_A_NUMBER: "The counter or its result is not a safe integer.",
  LEASE_EXISTS: "The lease ID is in use.",
  LOCK_HELD: "Another owner holds the lock, or a renewal's token no longer does.",
  IDEMPOTENCY_CONFLICT: "The idempotency key belongs to another request.",
  MEMBER_EXISTS: "The name or peer URL is in use.",
  UNSAFE_CHANGE: "The membership change would endanger the quorum.",
  CONFIG_CHANGE_IN_PROGRESS: "Another membership change is running.",
  AUTH_NOT_ENABLED: "Authentication is disabled.",
  USER_EXISTS: "The user name is in use.",
  ROLE_EXISTS: "The role name is in use.",
  ROOT_NOT_FOUND: "Authentication needs the user `root`.",
  ROOT_WITHOUT_ROLE: "The user `root` needs the role `root`.",
  ROOT_PROTECTED: "The change would lock out `root`.",
  TOO_MANY_USERS: "There are too many users, roles or tokens.",
  REVISION_COMPACTED: "The revision has been compacted.",
  MEMBER_REMOVED: "This node was removed from the cluster.",
  PRECONDITION_FAILED: "A conditional header failed.",
  VALUE_TOO_LARGE: "The value, body or result is too large.",
  KEY_TOO_LONG: "The key is too long.",
  URL_TOO_LONG: "The URL is too long.",
  UNSUPPORTED_MEDIA_TYPE: "The content type or encoding is unsupported.",
  EXPECTATION_FAILED: "`Expect` is not `100-continue`.",
  HOST_NOT_ALLOWED: "`Host` is not a name of this node.",
  TOO_MANY_REQUESTS: "A rate limit was exceeded.",
  TOO_MANY_WATCHERS: "There are too many watches.",
  HEADERS_TOO_LARGE: "The headers are too large.",
  INTERNAL: "The request hit a bug, which is logged.",
  NOT_IMPLEMENTED: "`Transfer-Encoding` has a coding besides `chunked`.",
  NO_LEADER: "No leader is available, or the node is far behind it.",
  NOT_LEADER: "This node is not the leader, and forwarding was disabled.",
  NOT_READY: "The node cannot serve requests yet.",
  OVERLOADED: "A queue or memory limit was reached.",
  TOO_STALE: "The node's lag exceeds `max_stale`.",
  SHUTTING_DOWN: "The node is shutting down.",
  IMPORT_IN_PROGRESS: "`quorate import etcd` is running.",
  CORRUPT: "The node is quarantined, or a CORRUPT alarm is active.",
  READ_TIMEOUT: "The read did not finish in time.",
  REVISION_NOT_REACHED: "The node did not reach `min_revision` in time.",
  COMMIT_TIMEOUT: "The write was not confirmed in time.",
  FORWARD_FAILED: "The connection to the leader failed.",
  NO_SPACE:
    "The storage quota, a prefix quota or a disk is full, or an operator raised a NOSPACE alarm.",
};

/** The codes for which `retryable` depends on the request. */
const RETRYABLE_BY_REQUEST: Readonly<Partial<Record<Code, string>>> = {
  LOCK_HELD: "yes, except for a renewal",
  NOT_READY: "yes, except for a read at a past time that the cluster has not recorded",
  // A request for a lock is safe to repeat, even if its outcome is unknown.
  COMMIT_TIMEOUT: "only for a request that waits for a lock",
  FORWARD_FAILED: "only for a request that waits for a lock",
};

export function errorCodes(): string {
  const rows = (Object.keys(MEANINGS) as Code[])
    .sort((a, b) => STATUS_CODES[a] - STATUS_CODES[b])
    .map((name) => {
      const error = isErrorCode(name) ? new ServiceError(name, "") : new HttpError(name, "");
      const usual = error.retryable ? "yes" : "no";
      const retryable = RETRYABLE_BY_REQUEST[name] ?? usual;
      return [code(name), `${STATUS_CODES[name]}`, code(error.outcome), retryable, MEANINGS[name]];
    });
  return table(["Code", "Status", "Outcome", "Retryable", "Meaning"], rows);
}
