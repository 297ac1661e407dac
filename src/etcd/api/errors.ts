/**
 * The errors of the etcd API. Clients match errors by message, so the messages and codes are
 * exactly etcd's (`api/v3rpc/rpctypes/error.go` in etcd 3.7).
 */
import { Code, RpcError } from "../../net/grpc/status.ts";
import {
  type ErrorCode,
  NeedsOperatorError,
  ServiceError,
  SignInTimeoutError,
} from "../../net/request/errors.ts";
import { isOverPrefixQuota } from "../../service/refusals.ts";

const ERRORS = {
  emptyKey: [Code.invalidArgument, "key is not provided"],
  keyNotFound: [Code.invalidArgument, "key not found"],
  valueProvided: [Code.invalidArgument, "value is provided"],
  leaseProvided: [Code.invalidArgument, "lease is provided"],
  tooManyOps: [Code.invalidArgument, "too many operations in txn request"],
  duplicateKey: [Code.invalidArgument, "duplicate key given in txn request"],
  invalidSortOption: [Code.invalidArgument, "invalid sort option"],
  requestTooLarge: [Code.invalidArgument, "request is too large"],
  compacted: [Code.outOfRange, "mvcc: required revision has been compacted"],
  futureRevision: [Code.outOfRange, "mvcc: required revision is a future revision"],
  noSpace: [Code.resourceExhausted, "mvcc: database space exceeded"],
  leaseTtlTooLarge: [Code.outOfRange, "too large lease TTL"],
  leaseNotFound: [Code.notFound, "requested lease not found"],
  leaseExists: [Code.failedPrecondition, "lease already exists"],
  memberNotFound: [Code.notFound, "member not found"],
  memberExists: [Code.failedPrecondition, "Peer URLs already exists"],
  badMemberUrls: [Code.invalidArgument, "given member URLs are invalid"],
  notEnoughStarted: [
    Code.failedPrecondition,
    "re-configuration failed due to not enough started members",
  ],
  tooManyLearners: [Code.failedPrecondition, "too many learner members in cluster"],
  notLearner: [Code.failedPrecondition, "can only promote a learner member"],
  learnerNotReady: [
    Code.failedPrecondition,
    "can only promote a learner member which is in sync with leader",
  ],
  unhealthy: [Code.unavailable, "unhealthy cluster"],
  badTransferee: [Code.failedPrecondition, "bad leader transferee"],
  notLeader: [Code.failedPrecondition, "not leader"],
  noLeader: [Code.unavailable, "no leader"],
  leaderChanged: [Code.unavailable, "leader changed"],
  stopped: [Code.unavailable, "server stopped"],
  timeout: [Code.unavailable, "request timed out"],
  timeoutLostLeader: [
    Code.unavailable,
    "request timed out, possibly due to previous leader failure",
  ],
  tooManyRequests: [Code.resourceExhausted, "too many requests"],
  corrupt: [Code.dataLoss, "corrupt cluster"],
  authNotEnabled: [Code.failedPrecondition, "authentication is not enabled"],
  rootUserNotFound: [Code.failedPrecondition, "root user does not exist"],
  rootRoleNotFound: [Code.failedPrecondition, "root user does not have root role"],
  userExists: [Code.failedPrecondition, "user name already exists"],
  userNotFound: [Code.failedPrecondition, "user name not found"],
  roleExists: [Code.failedPrecondition, "role name already exists"],
  roleNotFound: [Code.failedPrecondition, "role name not found"],
  roleNotGranted: [Code.failedPrecondition, "role is not granted to the user"],
  permissionNotGranted: [Code.failedPrecondition, "permission is not granted to the role"],
  permissionNotGiven: [Code.invalidArgument, "permission not given"],
  userEmpty: [Code.invalidArgument, "user name is empty"],
  roleEmpty: [Code.invalidArgument, "role name is empty"],
  invalidAuthManagement: [Code.invalidArgument, "invalid auth management"],
  authFailed: [Code.invalidArgument, "authentication failed, invalid user ID or password"],
  authOldRevision: [Code.invalidArgument, "revision of auth store is old"],
  invalidAuthToken: [Code.unauthenticated, "invalid auth token"],
  permissionDenied: [Code.permissionDenied, "permission denied"],
  noDowngrade: [Code.failedPrecondition, "no inflight downgrade job"],
  badDowngradeVersion: [Code.invalidArgument, "invalid downgrade target version"],
} as const satisfies Record<string, readonly [Code, string]>;

/** Creates the etcd error with this name. */
export function etcdError(what: keyof typeof ERRORS): RpcError {
  const [code, text] = ERRORS[what];
  return new RpcError(code, `etcdserver: ${text}`);
}

const BY_SERVICE_CODE: Partial<Readonly<Record<ErrorCode, keyof typeof ERRORS>>> = {
  INVALID_KEY: "emptyKey",
  KEY_TOO_LONG: "requestTooLarge",
  VALUE_TOO_LARGE: "requestTooLarge",
  KEY_NOT_FOUND: "keyNotFound",
  REVISION_COMPACTED: "compacted",
  REVISION_IN_FUTURE: "futureRevision",
  LEASE_NOT_FOUND: "leaseNotFound",
  LEASE_EXISTS: "leaseExists",
  NO_SPACE: "noSpace",
  MEMBER_NOT_FOUND: "memberNotFound",
  MEMBER_EXISTS: "memberExists",
  UNSAFE_CHANGE: "notEnoughStarted",
  CONFIG_CHANGE_IN_PROGRESS: "unhealthy",
  NO_LEADER: "noLeader",
  NOT_READY: "stopped",
  SHUTTING_DOWN: "stopped",
  MEMBER_REMOVED: "stopped",
  OVERLOADED: "tooManyRequests",
  TOO_MANY_WATCHERS: "tooManyRequests",
  TOO_MANY_REQUESTS: "tooManyRequests",
  TOO_MANY_USERS: "tooManyRequests",
  AUTH_REQUIRED: "userEmpty",
  AUTH_OUTDATED: "authOldRevision",
  INVALID_TOKEN: "invalidAuthToken",
  WRONG_PASSWORD: "authFailed",
  PERMISSION_DENIED: "permissionDenied",
  AUTH_NOT_ENABLED: "authNotEnabled",
  USER_EXISTS: "userExists",
  USER_NOT_FOUND: "userNotFound",
  ROLE_EXISTS: "roleExists",
  ROLE_NOT_FOUND: "roleNotFound",
  ROLE_NOT_GRANTED: "roleNotGranted",
  PERMISSION_NOT_GRANTED: "permissionNotGranted",
  ROOT_NOT_FOUND: "rootUserNotFound",
  ROOT_WITHOUT_ROLE: "rootRoleNotFound",
  ROOT_PROTECTED: "invalidAuthManagement",
  READ_TIMEOUT: "timeout",
  // The write may have been applied, and clients do not retry after these errors.
  COMMIT_TIMEOUT: "timeout",
  FORWARD_FAILED: "timeoutLostLeader",
  CORRUPT: "corrupt",
};

/** Returns gRPC's spelling of a code, such as `InvalidArgument` or `OK`. */
export function nameOfCode(code: Code): string {
  const [name = ""] = Object.entries(Code).find(([, each]) => each === code) ?? [];
  return name === "ok" ? "OK" : `${name.charAt(0).toUpperCase()}${name.slice(1)}`;
}

/** Formats the error as grpc-go does. */
export function formatRpcError({ code, message }: RpcError): string {
  return `rpc error: code = ${nameOfCode(code)} desc = ${message}`;
}

/** Converts an error for the client. Returns null for an unexpected error, which is a bug. */
export function asRpcError(error: unknown): RpcError | null {
  if (error instanceof RpcError) return error;
  if (!(error instanceof ServiceError)) return null;
  // Clients would take etcd's message to mean that the whole cluster is full.
  if (isOverPrefixQuota(error)) return new RpcError(Code.resourceExhausted, error.message);
  // etcd's Go client ends its watches if a sign-in fails with one of etcd's own messages.
  if (error instanceof SignInTimeoutError) return new RpcError(Code.unavailable, error.message);
  // etcd's "server stopped" has the same code, but would hide the remedy.
  if (error instanceof NeedsOperatorError) return new RpcError(Code.unavailable, error.message);
  const known = BY_SERVICE_CODE[error.code];
  if (known !== undefined) return etcdError(known);
  if (error.code === "IMPORT_IN_PROGRESS") return new RpcError(Code.unavailable, error.message);
  if (error.code === "INTERNAL") return new RpcError(Code.internal, error.message);
  const code = error.code === "INVALID_PARAM" ? Code.invalidArgument : Code.unknown;
  return new RpcError(code, error.message);
}
