/** Links to leases and locks. */
import { html } from "./html.js";
import { bytesOfText, nameLabel } from "./bytes.js";
import { isTtlLease, lockOfLease } from "./lock-keys.js";
import { routeToHash } from "./routes.js";

/** `lease` is null for the list of all locks and leases. */
export function leaseHash(lease) {
  return routeToHash({ tab: "leases", lease });
}

export function LockLink({ name }) {
  const href = routeToHash({ tab: "leases", lock: bytesOfText(name) });
  return html`<a class="key" href=${href}>Lock ${nameLabel(name)}</a>`;
}

export function LeaseLink({ id }) {
  return html`<a class="key" href=${leaseHash(id)}>${id}</a>`;
}

/** The fact about a key's lease, or false if the key has none, or only a TTL of its own. */
export function leaseFact({ key, lease }) {
  if (lease === null) return false;
  const lock = lockOfLease(lease, [key]);
  if (lock !== null) return ["Lease", html`<${LockLink} name=${lock} />`];
  return !isTtlLease(lease) && ["Lease", html`<${LeaseLink} id=${lease} />`];
}
