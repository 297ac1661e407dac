/** The HTTP status and write outcome of every error code. */
import { describe, expect, test } from "vitest";
import { type Code, HttpError, STATUS_CODES } from "../../src/http/errors.ts";
import { type ErrorCode, ServiceError } from "../../src/net/request/errors.ts";

/** The expected error codes, by status. */
const TABLE: Readonly<Record<number, readonly Code[]>> = {
  400: [
    "INVALID_JSON",
    "INVALID_VALUE",
    "INVALID_KEY",
    "INVALID_PARAM",
    "INCOMPLETE_BODY",
    "TLS_REQUIRED",
    "INVALID_REQUEST",
    "REVISION_IN_FUTURE",
  ],
  401: ["AUTH_REQUIRED", "AUTH_OUTDATED", "INVALID_TOKEN", "WRONG_PASSWORD"],
  403: ["ORIGIN_NOT_ALLOWED", "CERTIFICATE_REFUSED", "PERMISSION_DENIED"],
  404: [
    "KEY_NOT_FOUND",
    "ROUTE_NOT_FOUND",
    "LEASE_NOT_FOUND",
    "MEMBER_NOT_FOUND",
    "USER_NOT_FOUND",
    "ROLE_NOT_FOUND",
    "ROLE_NOT_GRANTED",
    "PERMISSION_NOT_GRANTED",
    "TOKEN_NOT_FOUND",
  ],
  405: ["METHOD_NOT_ALLOWED"],
  406: ["NOT_ACCEPTABLE"],
  408: ["REQUEST_TIMEOUT"],
  409: [
    "VERSION_MISMATCH",
    "LOCK_HELD",
    "TXN_FAILED",
    "IDEMPOTENCY_CONFLICT",
    "LEASE_EXISTS",
    "NOT_A_NUMBER",
    "MEMBER_EXISTS",
    "UNSAFE_CHANGE",
    "CONFIG_CHANGE_IN_PROGRESS",
    "AUTH_NOT_ENABLED",
    "USER_EXISTS",
    "ROLE_EXISTS",
    "ROOT_NOT_FOUND",
    "ROOT_WITHOUT_ROLE",
    "ROOT_PROTECTED",
    "TOO_MANY_USERS",
  ],
  410: ["REVISION_COMPACTED", "MEMBER_REMOVED"],
  412: ["PRECONDITION_FAILED"],
  413: ["VALUE_TOO_LARGE"],
  414: ["KEY_TOO_LONG", "URL_TOO_LONG"],
  415: ["UNSUPPORTED_MEDIA_TYPE"],
  417: ["EXPECTATION_FAILED"],
  421: ["HOST_NOT_ALLOWED"],
  429: ["TOO_MANY_WATCHERS", "TOO_MANY_REQUESTS"],
  431: ["HEADERS_TOO_LARGE"],
  500: ["INTERNAL"],
  501: ["NOT_IMPLEMENTED"],
  503: [
    "NO_LEADER",
    "NOT_LEADER",
    "NOT_READY",
    "OVERLOADED",
    "TOO_STALE",
    "SHUTTING_DOWN",
    "CORRUPT",
    "IMPORT_IN_PROGRESS",
  ],
  504: ["COMMIT_TIMEOUT", "FORWARD_FAILED", "REVISION_NOT_REACHED", "READ_TIMEOUT"],
  507: ["NO_SPACE"],
};

/** The codes after which a write's outcome is unknown. */
const UNKNOWN: readonly Code[] = ["COMMIT_TIMEOUT", "FORWARD_FAILED", "INTERNAL"];

describe.each(Object.entries(TABLE))("HTTP status %s", (status, codes) => {
  test.each(codes)("%s has the documented status", (code) => {
    expect(STATUS_CODES[code]).toBe(Number(status));
  });
});

test("the table lists every error code", () => {
  expect(Object.keys(STATUS_CODES).sort()).toEqual(Object.values(TABLE).flat().sort());
});

/** The codes that only the HTTP API has. */
const HTTP_ONLY: ReadonlySet<Code> = new Set<Code>([
  "INVALID_JSON",
  "INCOMPLETE_BODY",
  "TLS_REQUIRED",
  "CERTIFICATE_REFUSED",
  "ORIGIN_NOT_ALLOWED",
  "ROUTE_NOT_FOUND",
  "METHOD_NOT_ALLOWED",
  "NOT_ACCEPTABLE",
  "REQUEST_TIMEOUT",
  "TXN_FAILED",
  "URL_TOO_LONG",
  "UNSUPPORTED_MEDIA_TYPE",
  "EXPECTATION_FAILED",
  "HOST_NOT_ALLOWED",
  "HEADERS_TOO_LARGE",
  "NOT_IMPLEMENTED",
]);

test.each(Object.keys(STATUS_CODES) as Code[])(
  "%s has the right outcome and retryable flag",
  (code) => {
    const text = "something went wrong";
    const { outcome, retryable } = HTTP_ONLY.has(code)
      ? new HttpError(code, text)
      : new ServiceError(code as ErrorCode, text);
    expect(outcome).toBe(UNKNOWN.includes(code) ? "unknown" : "not_applied");
    // A write that may have been applied must not be retried blindly.
    if (outcome === "unknown") expect(retryable).toBe(false);
    if (STATUS_CODES[code] === 503)
      expect({ outcome, retryable }).toMatchObject({ retryable: true });
  },
);
