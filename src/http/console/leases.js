/** The tab for locks and leases. They are read through the leader, so they need a quorum. */
import { html, useRef } from "./html.js";
import { write } from "./api.js";
import { decodeUtf8 } from "./bytes.js";
import { openDialog } from "./dialog.js";
import { plural, duration } from "./format.js";
import { usePages, useRead } from "./hooks.js";
import { Card, EditButton, Facts, KeyLink, Pager, Status, Table, timeLeft } from "./components.js";
import { readableScopes } from "./key-api.js";
import { pageOf, readLease, readLeases, readOwnKeysOf } from "./lease-api.js";
import { leaseHash, LeaseLink, LockLink } from "./lease-link.js";
import { lockOfLease } from "./lock-keys.js";
import { Lock, LockList } from "./locks.js";
import { navigate } from "./router.js";
import { useScanPeriod } from "./scan-period.js";
import { notify, state } from "./store.js";

const KEYS_PAGE = 20;

export function Leases() {
  const { lease, lock } = state.route;
  if (lease !== null) return html`<${Lease} key=${lease} id=${lease} />`;
  if (lock !== null) return html`<${Lock} name=${decodeUtf8(lock) ?? lock} />`;
  return html`<${Lists} />`;
}

function Lists() {
  const { data: scopes, error } = useRead(readableScopes, [], state.refreshes);
  if (scopes === undefined) return html`<${Status} data=${scopes} error=${error} />`;
  return html`<${LockList} scopes=${scopes} /><${LeaseList} scopes=${scopes} />`;
}

const LEASE_COLUMNS = [
  ["ID", ({ id }) => html`<${LeaseLink} id=${id} />`],
  ["Keys", keysInRow, "wrap"],
  ["TTL", ({ ttl_ms: ms }) => duration(ms), "number"],
  ["Expires in", remaining, "number"],
  ["", ({ id }) => html`<${RevokeButton} id=${id} />`, "action"],
];

function keysInRow({ id, items: keys, next }) {
  if (keys.length === 0) return html`<span class="hint">No keys</span>`;
  return html`<span class="chips">
    ${keys.map((key) => html`<${KeyLink} name=${key} />`)}
    ${next !== null && html`<a href=${leaseHash(id)}>and more</a>`}
  </span>`;
}

function remaining({ expiresAt, ttl_ms: ttlMs }) {
  const left = Math.max(0, expiresAt - Date.now());
  return html`<span>
    ${timeLeft(expiresAt)}<progress aria-hidden="true" max=${ttlMs} value=${left} />
  </span>`;
}

function LeaseList({ scopes }) {
  const read = (start, signal) => readLeases({ start, scopes }, signal);
  const { data, error, pager } = useScanPeriod((trigger) => usePages(read, scopes, trigger));
  const none = scopes.isAll ? "There are no leases." : "No leases were found.";
  return html`
    <${Card} title="Leases" note="without locks and the TTLs of single keys">
      <${Status} data=${data} error=${error} />
      ${data?.items.length === 0 && html`<p class="empty">${none}</p>`}
      <${Table} columns=${LEASE_COLUMNS} rows=${data?.items} keyOf=${({ id }) => id} />
      <${Pager} label="leases" ...${pager} />
      ${!scopes.isAll && html`<p class="hint">You see only the leases of your keys.</p>`}
      ${data?.notes.map((note) => html`<p class="hint">${note}</p>`)}
    <//>
  `;
}

/** With `isPartial`, the lease also has keys that the user may not read. */
async function readLeasePage(id, cursor, signal) {
  try {
    return await readLease(id, { cursor, limit: KEYS_PAGE }, signal);
  } catch (error) {
    if (error.code !== "PERMISSION_DENIED") throw error;
    const lease = await readLease(id, null, signal);
    const { items, scanned } = await readOwnKeysOf(id, signal);
    return { ...lease, ...pageOf(items, cursor), scanned, isPartial: true };
  }
}

function Lease({ id }) {
  const read = (cursor, signal) => readLeasePage(id, cursor, signal);
  const { data, error, pager } = useScanPeriod((trigger) => usePages(read, id, trigger));
  // The link to the lock must outlast the lease.
  const lock = useRef(null);
  if (data !== undefined) lock.current = lockOfLease(id, data.items);
  const actions = html`
    <a class="button" href=${leaseHash(null)}>All leases</a>
    ${data && !data.isPartial && lock.current === null && html`<${RevokeButton} id=${id} />`}
  `;
  const facts = data && [
    ["TTL", duration(data.ttl_ms)],
    ["Expires in", timeLeft(data.expiresAt)],
    ["ID in etcdctl", BigInt(id).toString(16).padStart(16, "0")],
  ];
  const columns = [["Key", (key) => html`<${KeyLink} name=${key} />`]];
  const isEmpty = data?.items.length === 0 && !data.isPartial;
  return html`
    <${Card} title=${`Lease ${id}`} actions=${actions} kind="lease">
      <${Status} data=${data} error=${error} />
      ${
        lock.current !== null &&
        html`<p class="hint">
          Each renewal of a lock replaces its lease. See <${LockLink} name=${lock.current} />.
        </p>`
      }
      ${data && html`<${Facts} kind="facts small" facts=${facts} />`}
      ${isEmpty && html`<p class="empty">No keys are attached to this lease.</p>`}
      <${Table} columns=${columns} rows=${data?.items} keyOf=${(key) => key} />
      ${data?.isPartial && html`<p class="hint">This lease has keys that you cannot read.</p>`}
      <${Pager} label="keys" ...${pager} />
    <//>
  `;
}

function RevokeButton({ id }) {
  const ask = () => {
    openDialog({
      title: `Revoke lease ${id}?`,
      text: "All keys that are attached to this lease will be deleted, and its locks released.",
      action: "Revoke",
      isDanger: true,
      async run() {
        const { deleted } = await write("DELETE", `/v1/leases/${id}`);
        notify(`Revoked lease ${id} and deleted ${plural(deleted, "key")}`);
        if (state.route.lease !== null) navigate(leaseHash(null));
      },
    });
  };
  return html`<${EditButton} class="danger" onClick=${ask}>Revoke…<//>`;
}
