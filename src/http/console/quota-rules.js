/** Finds the prefix quotas that limit a prefix or key, and how much of them it uses. */

/** A quota is shown as nearly full from this share on. */
const WARNING_SHARE = 0.8;

/** Whether the quota counts exactly the keys of this child. */
function limits(quota, { prefix, isKey }) {
  if (!quota.each_child) return !isKey && quota.prefix === prefix;
  if (!prefix.startsWith(quota.prefix)) return false;
  const end = prefix.indexOf("/", quota.prefix.length + 1) + 1;
  return isKey ? end === 0 : end > 0 && end === prefix.length;
}

/**
 * Returns `{ maxBytes, share, limit, unit }` for `{ prefix, isKey, bytes, keys }`, or null if no
 * quota limits it. `limit` and `unit` are those of the limit with the largest used `share`.
 */
export function quotaOf(child, quotas) {
  const own = quotas.filter((quota) => limits(quota, child));
  if (own.length === 0) return null;
  const lowest = (field) => Math.min(...own.map((quota) => quota[field] ?? Infinity));
  const [byBytes, byKeys] = ["bytes", "keys"].map((unit) => {
    const limit = lowest(`max_${unit}`);
    return { unit, limit, share: limit === 0 ? 1 : child[unit] / limit };
  });
  const isKeys = byBytes.limit === Infinity || byKeys.share > byBytes.share;
  return { ...(isKeys ? byKeys : byBytes), maxBytes: byBytes.limit };
}

export function toneOf(share) {
  return share >= 0.99 ? "red" : share >= WARNING_SHARE ? "amber" : "calm";
}
