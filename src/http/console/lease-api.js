/**
 * Reads locks and leases. The API lists them only for a user who may read all their keys, so for
 * other users they are found by a scan of the readable keys.
 */
import { namePath, request } from "./api.js";
import { decodeName } from "./bytes.js";
import { count, plural } from "./format.js";
import { readableScopes, readKeys, SCAN_PAGE, scanScopes } from "./key-api.js";
import { isTtlLease, lockNameOf, TTL_LEASE_ID_END } from "./lock-keys.js";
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

/**
 * Reads a page of the leases that clients have granted, each with its first keys. A lock and a key
 * with a TTL also have a lease, but each renewal or write replaces it.
 */
export function readLeases({ start, scopes }, signal) {
  return scopes.isAll ? readListedLeases(start, signal) : readOwnLeases({ start, scopes }, signal);
}

/** The first IDs of the leases that clients have granted, from `start` on. */
async function readGrantedIds({ start, limit }, signal) {
  const cursors = BigInt(start ?? 0) < TTL_LEASE_ID_END ? [start, TTL_LEASE_ID_END] : [start];
  const read = (cursor) => readPage("/v1/leases", { cursor, limit }, signal);
  const pages = await Promise.all(cursors.map(read));
  const ids = new Set(pages.flatMap(({ items }) => items.map(({ id }) => id)));
  return [...ids].filter((id) => !isTtlLease(id)).slice(0, limit);
}

async function readListedLeases(start, signal) {
  const ids = await readGrantedIds({ start, limit: PAGE + 1 }, signal);
  const items = await readExisting(ids.slice(0, PAGE), { limit: KEYS_IN_ROW }, signal);
  return { items, next: ids[PAGE] ?? null, notes: [] };
}

async function readOwnLeases({ start, scopes }, signal) {
  const isWanted = ({ lease }) => lease !== null && !isTtlLease(lease);
  const scan = await scanReadable(scopes, isWanted, signal);
  const byLease = Map.groupBy(scan.items, ({ lease }) => lease);
  const { items: ids, next } = pageOf([...byLease.keys()], start);
  const items = (await readExisting(ids, null, signal)).map((lease) => {
    const keys = byLease.get(lease.id).map(({ key }) => key);
    return { ...lease, items: keys.slice(0, KEYS_IN_ROW), next: keys[KEYS_IN_ROW] ?? null };
  });
  return { ...scan, items, next };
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

/** etcd's clients name the key of a lock or an election after its lease. */
function etcdReasonOf({ key, lease, value }) {
  if (lease === null || lockNameOf(key) !== null) return null;
  if (!key.endsWith(`/${BigInt(lease).toString(16)}`)) return null;
  return lockReasonOf(key, lease, { hasValue: Boolean(value) });
}

/** Returns the keys that may belong to etcd's locks, as `scanReadable` does. */
async function findEtcdLockKeys(scopes, signal) {
  const isWanted = (item) => etcdReasonOf(item) !== null;
  const first = { start: null, limit: READ_LEASES_MAX + 1 };
  const ids = scopes.isAll ? await readGrantedIds(first, signal) : null;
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
 * Reads the locks, elections and service registrations of etcd's clients. The `holder` of each is
 * its oldest key. `isLock` is true if all its keys have empty values. Elections and service
 * registrations use the same key format, so the result does not distinguish between them.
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
