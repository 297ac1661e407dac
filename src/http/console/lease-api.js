/**
 * Reads locks and leases. The API lists them only for a user who may read all their keys, so for
 * other users they are found by a scan of the readable keys.
 */
import { namePath, request } from "./api.js";
import { decodeName } from "./bytes.js";
import { count, plural } from "./format.js";
import { readableScopes, readKeys, SCAN_PAGE, scanKeys, scanScopes } from "./key-api.js";
import { isTtlLease, lockNameOf, lockOfLease, TTL_LEASE_ID_END } from "./lock-keys.js";
import { LOCKS_PREFIX } from "./lock-renewals.js";
import { apiPath } from "./routes.js";
import { state } from "./store.js";
import { lockReasonOf } from "./undo.js";

const PAGE = 10;
const TIMEOUT = "2s";
const KEYS_IN_ROW = 2;
/** A scan stops after this many keys. */
const SCANNED_MAX = 100_000;
/** With more leases, etcd's locks are found by a scan of the keys, however many there are. */
const READ_LEASES_MAX = 50;
/** A write can replace the lease of a key with a TTL between the list and its read. */
const LIST_ATTEMPTS_MAX = 3;

async function readPage(path, parameters, signal) {
  const page = await request(apiPath(path, { ...parameters, timeout: TIMEOUT }), { signal });
  return { ...page, next: page.cursor ?? null };
}

/** `items` are the lease's keys. Without `page`, they are not read. */
export async function readLease(id, page, signal) {
  const lease = await readPage(`/v1/leases/${id}`, page ? { keys: true, ...page } : {}, signal);
  const items = lease.keys?.map(decodeName) ?? [];
  return { ...lease, items, expiresAt: Date.now() + lease.deadline_ms };
}

/** As `readLease` for each ID. Leases that have ended are left out. */
async function readExisting(ids, page, signal) {
  const unlessEnded = (error) => (error.code === "LEASE_NOT_FOUND" ? [] : Promise.reject(error));
  const found = await Promise.all(ids.map((id) => readLease(id, page, signal).catch(unlessEnded)));
  return found.flat();
}

/** Returns the readable keys that `isWanted` accepts, and `notes` on those that were not read. */
async function scanReadable({ items: scopes, rangeCount }, isWanted, signal) {
  const notes =
    rangeCount > 0 ? [`Your ${plural(rangeCount, "key range")} cannot be searched.`] : [];
  const items = [];
  let scanned = 0;
  for await (const item of scanScopes({ scopes, revision: null }, signal)) {
    if (scanned === SCANNED_MAX) {
      notes.push(`Only the first ${count(SCANNED_MAX)} keys were searched.`);
      break;
    }
    scanned += 1;
    if (isWanted(item)) items.push(item);
  }
  return { items, notes, scanned };
}

/** A page of a list that is in memory. Its `start` is an index. */
export function pageOf(all, start) {
  const end = (start ?? 0) + PAGE;
  return { items: all.slice(start ?? 0, end), next: end < all.length ? end : null };
}

/** Reads a page of leases, each with its first keys. Those of Quorate's locks are left out. */
export async function readLeases({ start, scopes }, signal) {
  const read = scopes.isAll ? readListedLeases : readOwnLeases;
  for (let attempt = 1; ; attempt += 1) {
    const page = await read({ start, scopes }, signal);
    if (page.items.length === page.listed || attempt === LIST_ATTEMPTS_MAX) return page;
  }
}

const isOfLock = ({ key, lease }) => lease !== null && lockOfLease(lease, [key]) !== null;

async function readListedLeases({ start }, signal) {
  const lockKeys = await Array.fromAsync(scanKeys({ prefix: LOCKS_PREFIX }, signal));
  const ofLocks = new Set(lockKeys.filter(isOfLock).map(({ lease }) => lease));
  const limit = Math.min(SCAN_PAGE, PAGE + 1 + ofLocks.size);
  const page = await readPage("/v1/leases", { cursor: start, limit }, signal);
  const ids = page.items.map(({ id }) => id).filter((id) => !ofLocks.has(id));
  const shown = ids.slice(0, PAGE);
  const leases = await readExisting(shown, { limit: KEYS_IN_ROW }, signal);
  // A lock that was renewed since the scan has a new lease.
  const items = leases.filter((lease) => lockOfLease(lease.id, lease.items) === null);
  const next = ids.length > PAGE ? String(ids[PAGE]) : page.next;
  return { items, next, listed: shown.length, scanned: lockKeys.length, notes: [] };
}

async function readOwnLeases({ start, scopes }, signal) {
  const isWanted = (item) => item.lease !== null && !isOfLock(item);
  const scan = await scanReadable(scopes, isWanted, signal);
  const byLease = Map.groupBy(scan.items, ({ lease }) => lease);
  const { items: ids, next } = pageOf([...byLease.keys()], start);
  const items = (await readExisting(ids, null, signal)).map((lease) => {
    const keys = byLease.get(lease.id).map(({ key }) => key);
    return { ...lease, items: keys.slice(0, KEYS_IN_ROW), next: keys[KEYS_IN_ROW] ?? null };
  });
  return { ...scan, items, next, listed: ids.length };
}

/** The keys of a lease that a user may read, who may not read all of them. */
export async function readOwnKeysOf(id, signal) {
  const isAttached = ({ lease }) => String(lease) === id;
  const scan = await scanReadable(await readableScopes(signal), isAttached, signal);
  return { items: scan.items.map(({ key }) => key), scanned: scan.scanned };
}

export function readLock(name, signal) {
  return readPage(namePath("locks", name), {}, signal);
}

/** Reads a page of Quorate's own locks. */
export async function readLocks({ start, scopes }, signal) {
  if (scopes.isAll) return readPage("/v1/locks", { cursor: start, limit: PAGE }, signal);
  const scan = await scanReadable(scopes, ({ key }) => lockNameOf(key) !== null, signal);
  const names = new Set(scan.items.map(({ key }) => lockNameOf(key)));
  const { items, next } = pageOf([...names], start);
  // The user may be able to read only a part of a lock's queue.
  const unlessDenied = (error) => (error.code === "PERMISSION_DENIED" ? [] : Promise.reject(error));
  const locks = await Promise.all(items.map((name) => readLock(name, signal).catch(unlessDenied)));
  return { ...scan, items: locks.flat(), next };
}

/** The IDs of leases that clients have granted. It stops at more than `READ_LEASES_MAX`. */
async function readGrantedLeases(signal) {
  const read = (cursor) => readPage("/v1/leases", { cursor, limit: READ_LEASES_MAX + 1 }, signal);
  const pages = await Promise.all([read(null), read(TTL_LEASE_ID_END)]);
  const ids = new Set(pages.flatMap(({ items }) => items.map(({ id }) => id)));
  return [...ids].filter((id) => !isTtlLease(id));
}

/** etcd's clients name the key of a lock or an election after its lease. */
function etcdReasonOf({ key, lease, value }) {
  if (lease === null || lockNameOf(key) !== null) return null;
  if (!key.endsWith(`/${BigInt(lease).toString(16)}`)) return null;
  return lockReasonOf(key, lease, { hasValue: Boolean(value) });
}

/** Returns the keys that may belong to etcd's locks, as `scanReadable` does. */
async function findEtcdLockKeys(scopes, signal) {
  const isWanted = (item) => etcdReasonOf(item) !== null;
  const ids = scopes.isAll ? await readGrantedLeases(signal) : null;
  const scanRequests = (state.overview?.store.keys ?? Infinity) / SCAN_PAGE;
  if (ids !== null && ids.length <= Math.min(READ_LEASES_MAX, scanRequests)) {
    const leases = await readExisting(ids, {}, signal);
    const all = leases.flatMap(({ id, items }) => items.map((key) => ({ key, lease: id })));
    // The read of a lease counts as a page of a scan, because each is a request.
    const found = { items: all.filter(isWanted), notes: [], scanned: ids.length * SCAN_PAGE };
    if (leases.every(({ next }) => next === null)) return found;
  }
  return scanReadable(scopes, isWanted, signal);
}

/**
 * Reads all locks and elections of etcd's clients. The oldest key below a name is its holder. The
 * keys of a lock have no value. An election cannot be told from the registrations of a service.
 */
export async function readEtcdLocks(scopes, signal) {
  const found = await findEtcdLockKeys(scopes, signal);
  const names = found.items.map(({ key }) => key);
  const keys = (await readKeys(names, null, signal)).filter((item) => item && etcdReasonOf(item));
  const oldestFirst = keys.toSorted((a, b) => a.createRevision - b.createRevision);
  const queues = Map.groupBy(oldestFirst, ({ key }) => key.slice(0, key.lastIndexOf("/")));
  const items = [...queues].map(([name, queue]) => {
    const [holder, ...waiters] = queue;
    const isCertain = etcdReasonOf(holder) === "lock";
    const isLock = queue.every(({ value }) => !value);
    return { name, holder, waiting: waiters.length, isCertain, isLock };
  });
  return { ...found, items: items.toSorted((a, b) => (a.name < b.name ? -1 : 1)) };
}
