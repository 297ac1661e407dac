/** The error codes. The client imports nothing from the server, so a test compares the lists. */

/** Editors complete the known codes. Any other string fits too, as later releases add codes. */
export type ErrorCode = ClientErrorCode | ServerErrorCode | (string & {});

type ClientErrorCode =
  | "UNREACHABLE" // No endpoint accepts connections.
  | "NO_ANSWER" // The request timed out, or its connection broke.
  | "BAD_ANSWER" // The response is not from a Quorate node.
  | "NOT_JSON" // The value is not valid JSON.
  | "INEXACT_VALUE" // An update would damage the value by converting it.
  | "VALUES_OMITTED" // The write was applied, but the values that it read are gone.
  | "LOCK_LOST" // The lock was not renewed in time.
  | "LEASE_LOST" // The lease was not renewed in time.
  | "CLOSED"; // The client was closed.

type ServerErrorCode =
  | "AUTH_NOT_ENABLED"
  | "AUTH_OUTDATED"
  | "AUTH_REQUIRED"
  | "CERTIFICATE_REFUSED"
  | "COMMIT_TIMEOUT"
  | "CONFIG_CHANGE_IN_PROGRESS"
  | "CORRUPT"
  | "EXPECTATION_FAILED"
  | "FORWARD_FAILED"
  | "HEADERS_TOO_LARGE"
  | "HOST_NOT_ALLOWED"
  | "IDEMPOTENCY_CONFLICT"
  | "IMPORT_IN_PROGRESS"
  | "INCOMPLETE_BODY"
  | "INTERNAL"
  | "INVALID_JSON"
  | "INVALID_KEY"
  | "INVALID_PARAM"
  | "INVALID_REQUEST"
  | "INVALID_TOKEN"
  | "INVALID_VALUE"
  | "KEY_NOT_FOUND"
  | "KEY_TOO_LONG"
  | "LEASE_EXISTS"
  | "LEASE_NOT_FOUND"
  | "LOCK_HELD"
  | "MEMBER_EXISTS"
  | "MEMBER_NOT_FOUND"
  | "MEMBER_REMOVED"
  | "METHOD_NOT_ALLOWED"
  | "NOT_ACCEPTABLE"
  | "NOT_A_NUMBER"
  | "NOT_IMPLEMENTED"
  | "NOT_LEADER"
  | "NOT_READY"
  | "NO_LEADER"
  | "NO_SPACE"
  | "ORIGIN_NOT_ALLOWED"
  | "OVERLOADED"
  | "PERMISSION_DENIED"
  | "PERMISSION_NOT_GRANTED"
  | "PRECONDITION_FAILED"
  | "READ_TIMEOUT"
  | "REQUEST_TIMEOUT"
  | "REVISION_COMPACTED"
  | "REVISION_IN_FUTURE"
  | "REVISION_NOT_REACHED"
  | "ROLE_EXISTS"
  | "ROLE_NOT_FOUND"
  | "ROLE_NOT_GRANTED"
  | "ROOT_NOT_FOUND"
  | "ROOT_PROTECTED"
  | "ROOT_WITHOUT_ROLE"
  | "ROUTE_NOT_FOUND"
  | "SHUTTING_DOWN"
  | "TLS_REQUIRED"
  | "TOKEN_NOT_FOUND"
  | "TOO_MANY_REQUESTS"
  | "TOO_MANY_USERS"
  | "TOO_MANY_WATCHERS"
  | "TOO_STALE"
  | "TXN_FAILED"
  | "UNSAFE_CHANGE"
  | "UNSUPPORTED_MEDIA_TYPE"
  | "URL_TOO_LONG"
  | "USER_EXISTS"
  | "USER_NOT_FOUND"
  | "VALUE_TOO_LARGE"
  | "VERSION_MISMATCH"
  | "WRONG_PASSWORD";
