/** The tab for locks and leases. They are read through the leader, so they need a quorum. */
import { html } from "./html.js";
import { namePath, request, write } from "./api.js";
import { bytesOfText, decodeName, nameLabel } from "./bytes.js";
import { openDialog } from "./dialog.js";
import { count, NONE, plural, duration } from "./format.js";
import { periodically, usePages } from "./hooks.js";
import { Card, EditButton, Facts, KeyLink, Pager, Status, Table, timeLeft } from "./components.js";
import { Time } from "./revision-times.js";
import { navigate } from "./router.js";
import { routeToHash, keysHash, apiPath } from "./routes.js";
import { notify, state } from "./store.js";

const PAGE = 10;
const KEYS_IN_ROW = 2;
const KEYS_PAGE = 20;
const TIMEOUT = "2s";

export function Leases() {
  const { lease } = state.route;
  if (lease !== null) return html`<${Lease} key=${lease} id=${lease} />`;
  return html`<${LockList} /><${LeaseList} />`;
}

async function readPage(path, parameters, signal) {
  const page = await request(apiPath(path, { ...parameters, timeout: TIMEOUT }), { signal });
  return { ...page, next: page.cursor };
}

async function readLease(id, page, signal) {
  const lease = await readPage(`/v1/leases/${id}`, { keys: true, ...page }, signal);
  return { ...lease, keys: lease.keys.map(decodeName), expiresAt: Date.now() + lease.deadline_ms };
}

async function readLeases(cursor, signal) {
  const page = await readPage("/v1/leases", { cursor, limit: PAGE }, signal);
  const withKeys = page.items.map(({ id }) => {
    return readLease(id, { limit: KEYS_IN_ROW }, signal).catch((error) => {
      // The lease expired after it was listed.
      if (error.code === "LEASE_NOT_FOUND") return [];
      throw error;
    });
  });
  return { ...page, items: (await Promise.all(withKeys)).flat() };
}

const leaseHash = (lease) => routeToHash({ tab: "leases", lease });

const LEASE_COLUMNS = [
  ["ID", ({ id }) => html`<a class="key" href=${leaseHash(id)}>${id}</a>`],
  ["Keys", keysInRow, "wrap"],
  ["TTL", ({ ttl_ms: ms }) => duration(ms), "number"],
  ["Expires in", remaining, "number"],
  ["", ({ id }) => html`<${RevokeButton} id=${id} />`, "action"],
];

function keysInRow({ id, keys, next }) {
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

function LeaseList() {
  const { data, error, pager } = usePages(readLeases, [], periodically());
  return html`
    <${Card} title="Leases" note=${count(state.overview?.store.leases)}>
      <${Status} data=${data} error=${error} />
      ${
        data?.items.length === 0 &&
        html`<p class="empty">No leases. A key with a TTL also has one.</p>`
      }
      <${Table} columns=${LEASE_COLUMNS} rows=${data?.items} keyOf=${({ id }) => id} />
      <${Pager} label="leases" ...${pager} />
    <//>
  `;
}

function Lease({ id }) {
  const read = (cursor, signal) => readLease(id, { cursor, limit: KEYS_PAGE }, signal);
  const { data, error, pager } = usePages(read, id, periodically());
  const actions = html`
    <a class="button" href=${leaseHash(null)}>All leases</a>
    ${data && html`<${RevokeButton} id=${id} />`}
  `;
  const facts = data && [
    ["TTL", duration(data.ttl_ms)],
    ["Expires in", timeLeft(data.expiresAt)],
    ["ID in etcdctl", BigInt(id).toString(16).padStart(16, "0")],
  ];
  const columns = [["Key", (key) => html`<${KeyLink} name=${key} />`]];
  return html`
    <${Card} title=${`Lease ${id}`} actions=${actions} kind="lease">
      <${Status} data=${data} error=${error} />
      ${data && html`<${Facts} kind="facts small" facts=${facts} />`}
      ${data?.keys.length === 0 && html`<p class="empty">No keys are attached to this lease.</p>`}
      <${Table} columns=${columns} rows=${data?.keys} keyOf=${(key) => key} />
      <${Pager} label="keys" ...${pager} />
    <//>
  `;
}

function RevokeButton({ id }) {
  const ask = () => {
    openDialog({
      title: `Revoke lease ${id}?`,
      text: "All keys that are attached to this lease will be deleted.",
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

/** A lock is a queue of keys below this prefix. */
const queueHash = (name) => keysHash({ prefix: bytesOfText(`locks/${encodeURIComponent(name)}/`) });

/** A request without an owner gets a UUID from the client library, or 24 digits from the node. */
const GENERATED_OWNER = /^([\da-f]{8})(?:(?:-[\da-f]{4}){3}-[\da-f]{12}|[\da-f]{16})$/;

/** The client library appends a UUID to make each owner unique. */
function ownerOf({ owner }) {
  const [, start] = GENERATED_OWNER.exec(owner) ?? [];
  if (start !== undefined) return `Unnamed (${start})`;
  return nameLabel(owner.replace(/ [\da-f-]{36}$/, ""));
}

const LOCK_COLUMNS = [
  ["Name", ({ name }) => html`<a class="key" href=${queueHash(name)}>${nameLabel(name)}</a>`],
  ["Owner", ({ holder }) => (holder === null ? NONE : ownerOf(holder)), "wrap"],
  ["Held since", heldSince, "wide"],
  ["Fencing token", ({ holder }) => String(holder?.token ?? NONE), "number"],
  ["Waiting", ({ waiting }) => count(waiting), "number"],
  ["", releaseButton, "action"],
];

function heldSince({ holder }) {
  if (!holder?.since) return NONE;
  const age = duration(Date.now() - new Date(holder.since));
  return html`<span><${Time} at=${holder.since} /> <span class="hint">(${age})</span></span>`;
}

function releaseButton({ name, holder }) {
  const ask = () => {
    openDialog({
      title: `Release lock ${nameLabel(name)}?`,
      text: `Its holder, ${ownerOf(holder)}, may still be working ` + "and is not notified.",
      action: "Release",
      isDanger: true,
      async run() {
        const path = apiPath(namePath("locks", name), { token: holder.token });
        const { released } = await write("DELETE", path);
        if (!released) throw new Error("This holder no longer has the lock.");
        notify(`Released ${nameLabel(name)}`);
      },
    });
  };
  return holder && html`<${EditButton} class="danger" onClick=${ask}>Release…<//>`;
}

function LockList() {
  const read = (cursor, signal) => readPage("/v1/locks", { cursor, limit: PAGE }, signal);
  const { data, error, pager } = usePages(read, [], periodically());
  return html`
    <${Card} title="Locks">
      <${Status} data=${data} error=${error} />
      ${data?.items.length === 0 && html`<p class="empty">No locks are held.</p>`}
      <${Table} columns=${LOCK_COLUMNS} rows=${data?.items} keyOf=${({ name }) => name} />
      <${Pager} label="locks" ...${pager} />
    <//>
  `;
}
