/** Links to leases and locks. */
import { html } from "./html.js";
import { bytesOfText, nameLabel } from "./bytes.js";
import { lockOfLease } from "./lock-keys.js";
import { routeToHash } from "./routes.js";

/** `lease` is null for the list of all locks and leases. */
export function leaseHash(lease) {
  return routeToHash({ tab: "leases", lease });
}

export function LockLink({ name }) {
  const href = routeToHash({ tab: "leases", lock: bytesOfText(name) });
  return html`<a class="key" href=${href}>Lock ${nameLabel(name)}</a>`;
}

/** The lease of a lock would have ended by the time it is opened, so this links to the lock. */
export function LeaseLink({ id, keys }) {
  const lock = lockOfLease(id, keys);
  if (lock !== null) return html`<${LockLink} name=${lock} />`;
  return html`<a class="key" href=${leaseHash(id)}>${id}</a>`;
}
