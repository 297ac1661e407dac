/** Recognizes the requests that have their own share of a saturated node. A delay costs a lock. */
import type { IncomingMessage } from "node:http";

/**
 * Whether a request renews a lock or a lease. One that acquires them counts too, because its
 * connection may carry the first renewal.
 */
export function isRenewal({ method, url = "" }: IncomingMessage): boolean {
  if (method !== "PUT" && method !== "POST") return false;
  return url.startsWith("/v1/locks/") || url.startsWith("/v1/leases");
}
