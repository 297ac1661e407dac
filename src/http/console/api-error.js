/** The error of a failed request. */

/** The node, or a proxy in front of it, cannot serve requests at the moment. */
const OUTAGE_STATUSES = [0, 502, 503, 504];
/** The API names a field by its path in the body, which the user of a form has never seen. */
const FIELD_PATH = /^"(?:\w+\.)*(\w+)" in the body is invalid/;
const FIELD_TITLES = { ttl: "TTL" };

/** `code` is the API's error code, `NO_RESPONSE`, or empty for a response of a proxy. */
export class ApiError extends Error {
  constructor(status, about, { isWrite = false } = {}) {
    const { code, error, outcome, retryable = false, details = {} } = about;
    const isFromNode = code !== "" && code !== "NO_RESPONSE";
    const doubt = isWrite && !isFromNode ? ", so the change may or may not have been applied" : "";
    super(error.replace(FIELD_PATH, nameField) + doubt);
    this.status = status;
    this.code = code;
    this.details = details;
    this.isOutage = OUTAGE_STATUSES.includes(status) || code === "MEMBER_REMOVED";
    this.retryable = retryable;
    /** `unknown` for a write that may have been applied. */
    this.outcome = isWrite && (!isFromNode || outcome === "unknown") ? "unknown" : "not_applied";
  }
}

function nameField(_, field) {
  return `the ${FIELD_TITLES[field] ?? field} is invalid`;
}

export function noResponse(options) {
  return new ApiError(0, { code: "NO_RESPONSE", error: "the node did not respond" }, options);
}

export async function errorOf(response, options) {
  const { status } = response;
  const unknown = { code: "", error: `the request failed with HTTP status ${status}` };
  const about = await response.json().catch(() => null);
  return new ApiError(
    status,
    typeof about?.error === "string" ? { ...unknown, ...about } : unknown,
    options,
  );
}
