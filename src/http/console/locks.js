/** The locks of Quorate's and of etcd's clients. */
import { html } from "./html.js";
import { namePath, write } from "./api.js";
import { keyLabel, nameLabel } from "./bytes.js";
import { Card, EditButton, Facts, Pager, Status, Table } from "./components.js";
import { openDialog } from "./dialog.js";
import { count, duration, NONE } from "./format.js";
import { unlessHidden } from "./hidden-values.js";
import { periodically, usePages, useRead, useSlice } from "./hooks.js";
import { commit, readKey } from "./key-api.js";
import { readEtcdLocks, readLock, readLocks } from "./lease-api.js";
import { leaseHash } from "./lease-link.js";
import { queuePrefixOf } from "./lock-keys.js";
import { Time } from "./revision-times.js";
import { apiPath, keysHash } from "./routes.js";
import { useScanPeriod } from "./scan-period.js";
import { notify } from "./store.js";
import { guardedTxn } from "./transactions.js";
import { previewOf } from "./values.js";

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
function ReleaseButton({ name, owner, body, release }) {
  const ask = () => {
    openDialog({
      title: `Release lock ${name}?`,
      text: `Its holder, ${owner}, may still be working and is not notified.`,
      body,
      action: "Release",
      isDanger: true,
      async run(_, { isRetry }) {
        if (await release()) return notify(`Released ${name}`);
        if (isRetry) return notify(`The holder no longer has the lock ${name}`);
        throw new Error("This holder no longer has the lock.");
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
  ["etcd lock", etcdName],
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

function etcdReleaseButton({ name, holder, isCertain }) {
  if (!isCertain) return null;
  return html`<${ReleaseButton} name=${keyLabel(name)} owner="the client with lease ${holder.lease}"
    body=${html`<${DeletedKey} item=${holder} />`} release=${() => deleteHolder(holder)} />`;
}

/** An owner may rewrite its key all the time, so only a key that was created again is kept. */
async function deleteHolder({ key, createRevision }) {
  return (await commit(guardedTxn([{ key, createRevision, value: null }]))) !== null;
}

const valueOf = (item) => (item.value === "" ? NONE : unlessHidden(previewOf(item)));

function DeletedKey({ item }) {
  const facts = [
    ["Deletes the key", html`<span class="key">${keyLabel(item.key)}</span>`],
    ["Value", valueOf(item)],
  ];
  return html`<${Facts} kind="facts small" facts=${facts} />`;
}

const REGISTRATION_COLUMNS = [
  ["Name", etcdName],
  ["Value of the oldest key", ({ holder }) => valueOf(holder), "wrap"],
  ["Keys", ({ waiting }) => count(waiting + 1), "number"],
  ["", deleteOldestButton, "action"],
];

function deleteOldestButton({ name, holder, isCertain }) {
  if (!isCertain) return null;
  const label = keyLabel(holder.key);
  const ask = () => {
    openDialog({
      title: `Delete the oldest key of ${keyLabel(name)}?`,
      text:
        "In an election, this deposes the leader. If the key registers a service, " +
        "its clients no longer find this instance. The owner of the key is not notified.",
      body: html`<${DeletedKey} item=${holder} />`,
      action: "Delete",
      isDanger: true,
      async run() {
        if (await deleteHolder(holder)) notify(`Deleted ${label}`);
        else if ((await readKey(holder.key, null)) === null) notify(`${label} is already deleted`);
        else throw new Error("Another client has created this key again, so it was not deleted.");
      },
    });
  };
  return html`<${EditButton} class="danger" onClick=${ask}>Delete oldest key…<//>`;
}

/** Keys with a value that are named after their lease. */
function Registrations({ items }) {
  const { shown, pager } = useSlice(items, PAGE);
  if (items.length === 0) return null;
  return html`
    <${Card} title="Elections and service registrations">
      <${Table} columns=${REGISTRATION_COLUMNS} rows=${shown} keyOf=${({ name }) => name} />
      <${Pager} label="elections and registrations" ...${pager} />
    <//>
  `;
}

/** `scopes` is the result of `readableScopes`. */
export function LockList({ scopes }) {
  const read = (start, signal) => readLocks({ start, scopes }, signal);
  const own = useScanPeriod((trigger) => usePages(read, scopes, trigger));
  const readEtcd = (signal) => readEtcdLocks(scopes, signal);
  const etcd = useScanPeriod((trigger) => useRead(readEtcd, scopes, trigger));
  const found = etcd.data?.items ?? [];
  const etcdLocks = found.filter(({ isLock }) => isLock);
  const { shown, pager } = useSlice(etcdLocks, PAGE);
  const error = own.error ?? etcd.error;
  const isRead = error === null && etcd.data !== undefined;
  const isEmpty = isRead && own.data?.items.length === 0 && etcdLocks.length === 0;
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
    <${Registrations} items=${found.filter(({ isLock }) => !isLock)} />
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
