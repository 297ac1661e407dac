/** Recognizes the keys and leases of Quorate's own locks. */
import { bytesOfText } from "./bytes.js";
import { LOCKS_PREFIX } from "./lock-renewals.js";

/** The server takes the IDs of the leases of single keys with a TTL from this range. */
const TTL_LEASE_ID_MIN = 2n ** 52n;
export const TTL_LEASE_ID_END = 2n ** 53n;

export function isTtlLease(id) {
  return BigInt(id) >= TTL_LEASE_ID_MIN && BigInt(id) < TTL_LEASE_ID_END;
}

/** A lock is a queue of keys below this prefix. */
export function queuePrefixOf(name) {
  return bytesOfText(`${LOCKS_PREFIX}${encodeURIComponent(name)}/`);
}

/** The name of the lock whose queue has this key, or null. */
export function lockNameOf(key) {
  const [folder, part] = key.split("/");
  if (`${folder}/` !== LOCKS_PREFIX || !part) return null;
  try {
    const name = decodeURIComponent(part);
    return key.startsWith(queuePrefixOf(name)) ? name : null;
  } catch {
    return null; // Clients can put any key here, including one with an invalid escape.
  }
}

/** The name of the lock that a lease belongs to, or null. Each renewal replaces such a lease. */
export function lockOfLease(id, keys) {
  return keys.length === 1 && isTtlLease(id) ? lockNameOf(keys[0]) : null;
}
