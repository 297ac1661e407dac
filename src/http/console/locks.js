/** The locks of Quorate's and of etcd's clients. */
import { html } from "./html.js";
import { namePath, write } from "./api.js";
import { keyLabel, nameLabel } from "./bytes.js";
import { Card, EditButton, Pager, Status, Table } from "./components.js";
import { openDialog } from "./dialog.js";
import { count, duration, NONE } from "./format.js";
import { periodically, usePages, useRead, useSlice } from "./hooks.js";
import { commit } from "./key-api.js";
import { readEtcdLocks, readLock, readLocks } from "./lease-api.js";
import { leaseHash } from "./lease-link.js";
import { queuePrefixOf } from "./lock-keys.js";
import { Time } from "./revision-times.js";
import { apiPath, keysHash } from "./routes.js";
import { useScanPeriod } from "./scan-period.js";
import { notify } from "./store.js";
import { guardedTxn } from "./transactions.js";

const PAGE = 10;

const queueHash = (name) => keysHash({ prefix: queuePrefixOf(name) });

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

/** `release` resolves to whether the holder still had the lock. */
function ReleaseButton({ name, owner, release }) {
  const ask = () => {
    openDialog({
      title: `Release lock ${name}?`,
      text: `Its holder, ${owner}, may still be working and is not notified.`,
      action: "Release",
      isDanger: true,
      async run() {
        if (!(await release())) throw new Error("This holder no longer has the lock.");
        notify(`Released ${name}`);
      },
    });
  };
  return html`<${EditButton} class="danger" onClick=${ask}>Release…<//>`;
}

function releaseButton({ name, holder }) {
  if (holder === null) return null;
  const path = apiPath(namePath("locks", name), { token: holder.token });
  const release = async () => (await write("DELETE", path)).released;
  return html`<${ReleaseButton} name=${nameLabel(name)} owner=${ownerOf(holder)}
    release=${release} />`;
}

const ETCD_COLUMNS = [
  ["etcd lock or election", etcdName],
  [
    "Lease",
    ({ holder }) => html`<a class="key" href=${leaseHash(holder.lease)}>${holder.lease}</a>`,
  ],
  ["Created at revision", ({ holder }) => String(holder.createRevision), "number"],
  ["Waiting", ({ waiting }) => count(waiting), "number"],
  ["", etcdReleaseButton, "action"],
];

function etcdName({ name, isCertain }) {
  return html`<a class="key" href=${keysHash({ prefix: `${name}/` })}>${keyLabel(name || "/")}</a>
    ${!isCertain && html`<small>may be an ordinary key</small>`}`;
}

function etcdReleaseButton({ name, holder: { key, revision, lease }, isCertain }) {
  if (!isCertain) return null;
  const release = async () => (await commit(guardedTxn([{ key, revision, value: null }]))) !== null;
  return html`<${ReleaseButton} name=${keyLabel(name)} owner="the client with lease ${lease}"
    release=${release} />`;
}

/** `scopes` is the result of `readableScopes`. */
export function LockList({ scopes }) {
  const read = (start, signal) => readLocks({ start, scopes }, signal);
  const own = useScanPeriod((trigger) => usePages(read, scopes, trigger));
  const readEtcd = (signal) => readEtcdLocks(scopes, signal);
  const etcd = useScanPeriod((trigger) => useRead(readEtcd, scopes, trigger));
  const { shown, pager } = useSlice(etcd.data?.items ?? [], PAGE);
  const error = own.error ?? etcd.error;
  const isEmpty = error === null && [own, etcd].every(({ data }) => data?.items.length === 0);
  const notes = etcd.data?.notes ?? [];
  const none = scopes.isAll && notes.length === 0 ? "No locks are held." : "No locks were found.";
  return html`
    <${Card} title="Locks">
      <${Status} data=${own.data && etcd.data} error=${error} />
      ${isEmpty && html`<p class="empty">${none}</p>`}
      <${Table} columns=${LOCK_COLUMNS} rows=${own.data?.items} keyOf=${({ name }) => name} />
      <${Pager} label="locks" ...${own.pager} />
      <${Table} columns=${ETCD_COLUMNS} rows=${shown} keyOf=${({ name }) => name} />
      <${Pager} label="etcd locks" ...${pager} />
      ${!scopes.isAll && html`<p class="hint">You see only the locks whose keys you can read.</p>`}
      ${notes.map((note) => html`<p class="hint">${note}</p>`)}
    <//>
  `;
}

export function Lock({ name }) {
  const { data, error } = useRead((signal) => readLock(name, signal), name, periodically());
  const actions = html`<a class="button" href=${leaseHash(null)}>All locks</a>`;
  const isFree = data?.holder === null && data.waiting === 0;
  return html`
    <${Card} title=${`Lock ${nameLabel(name)}`} actions=${actions}>
      <${Status} data=${data} error=${error} />
      ${isFree && error === null && html`<p class="empty">This lock is not held.</p>`}
      <${Table} columns=${LOCK_COLUMNS} rows=${data && !isFree ? [data] : []} keyOf=${() => name} />
    <//>
  `;
}
