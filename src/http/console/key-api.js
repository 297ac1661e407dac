/**
 * Reads and writes keys, as byte strings. Reads come from the node's own state, so they also work
 * without a quorum.
 */
import { namePath, refreshAfter, request, write } from "./api.js";
import { keyAfterFolder, decodeField, decodeName } from "./bytes.js";
import { withIdempotencyKey } from "./idempotency.js";
import { apiPath } from "./routes.js";
import { state } from "./store.js";

export const SCAN_PAGE = 1_000;
const BATCH_KEYS = 200;

/** `revision` is null for the current state. */
function readAt(revision = null) {
  return { consistency: "stale", revision, min_revision: revision ? null : state.minRevision };
}

function itemOf(item) {
  if (item === null) return null;
  const { key, key_encoding: keyEncoding, value, encoding, ttl_ms: ttlMs } = item;
  return {
    key: decodeField(key, keyEncoding),
    value: value === undefined ? null : decodeField(value, encoding),
    version: item.version,
    createRevision: item.create_revision,
    revision: item.mod_revision,
    lease: item.lease ?? null,
    expiresAt: ttlMs === undefined ? null : Date.now() + ttlMs,
  };
}

function listPath(prefix, parameters) {
  return apiPath("/v1/kv", { key_encoding: "base64", prefix: btoa(prefix), ...parameters });
}

/**
 * Reads one page of the keys below a prefix. With `isGrouped`, keys in subfolders are entries with
 * `isFolder`. `next` is the `from` of the next page, or null on the last one.
 */
export async function listKeys({ prefix, from, revision, limit, isGrouped, withValues }, signal) {
  const path = listPath(prefix, {
    ...readAt(revision),
    from: from ? btoa(from) : null,
    delimiter: isGrouped ? btoa("/") : null,
    keys_only: !withValues,
    limit,
  });
  const page = await request(path, { signal });
  const folders = page.prefixes.map((name) => ({ key: decodeName(name), isFolder: true }));
  const items = [...folders, ...page.items.map(itemOf)].sort((a, b) => (a.key < b.key ? -1 : 1));
  const next = page.cursor === null ? null : after(items.at(-1));
  return { items, next, revision: page.revision };
}

/** The maximum key size. The API also rejects a longer `from`. */
const KEY_BYTES_MAX = 4_096;

/** The first possible key after an entry of a list. */
function after({ key, isFolder }) {
  if (isFolder) return keyAfterFolder(key);
  if (key.length < KEY_BYTES_MAX) return `${key}\0`;
  const stem = key.replace(/\xff+$/, "");
  return stem.slice(0, -1) + String.fromCharCode(stem.charCodeAt(stem.length - 1) + 1);
}

/** Yields all keys below a prefix, without values, in order. */
export async function* scanKeys({ prefix, revision }, signal) {
  let from = prefix;
  while (from !== null) {
    const page = await listKeys({ prefix, from, revision, limit: SCAN_PAGE }, signal);
    yield* page.items;
    from = page.next;
  }
}

export async function countKeys({ prefix, revision }, signal) {
  const path = listPath(prefix, { ...readAt(revision), count_only: true });
  return (await request(path, { signal })).count;
}

/** Reads keys with their values. A key that does not exist is null. */
export async function readKeys(keys, revision, signal) {
  if (keys.length === 0) return [];
  if (keys.length <= BATCH_KEYS) {
    const body = { keys: keys.map((key) => ({ key: btoa(key), encoding: "base64" })) };
    const path = apiPath("/v1/batch/get", readAt(revision));
    try {
      return (await request(path, { method: "POST", body, signal })).items.map(itemOf);
    } catch (error) {
      // The values may be too large for one response.
      if (keys.length === 1 || error.code !== "VALUE_TOO_LARGE") throw error;
    }
  }
  const half = Math.ceil(keys.length / 2);
  const first = await readKeys(keys.slice(0, half), revision, signal);
  return [...first, ...(await readKeys(keys.slice(half), revision, signal))];
}

export async function readKey(key, revision, signal) {
  return (await readKeys([key], revision, signal))[0];
}

/** Sends a guarded transaction, and returns its response. */
export async function transact(path, body, idempotencyKey) {
  try {
    return await request(path, { method: "POST", body, idempotencyKey, isWrite: true });
  } catch (error) {
    if (error.code !== "PERMISSION_DENIED") throw error;
    // A node checks the guards first, and so names the permission to read. This transaction has no
    // guards and writes nothing, so it is refused only for a missing permission to write.
    await request(path, { method: "POST", body: { failure: body.success } });
    error.message = `the console must read a key before it changes it, but ${error.message}`;
    throw error;
  }
}

/**
 * Runs a transaction from transactions.js. Returns its revision, or null if a guard failed. `scope`
 * is that of `withIdempotencyKey`.
 */
export async function commit(body, scope) {
  const options = { scope, isUnguarded: body.compare.length === 0 };
  const written = withIdempotencyKey(JSON.stringify(body), options, (idempotencyKey) => {
    return transact("/v1/txn", body, idempotencyKey);
  });
  const { succeeded, revision } = await refreshAfter(written);
  return succeeded ? revision : null;
}

/** Returns `{ deleted, revision }`. */
export function deletePrefix(prefix) {
  return write("DELETE", listPath(prefix, {}), { isUnguarded: true });
}

/** Returns the prefixes and keys that the user may read, and the number of readable ranges. */
export async function readableKeys(signal) {
  const { user } = await request("/v1/auth", { signal });
  const { roles } = await request(namePath("users", user), { signal });
  const found = await Promise.all(
    roles.map((role) => request(namePath("roles", role), { signal })),
  );
  const readable = found.flatMap((role) => role.permissions).filter((p) => p.right !== "write");
  const entries = new Map();
  for (const { key, prefix, key_encoding: encoding } of readable) {
    if ((key ?? prefix) === undefined) continue;
    const entry = { key: decodeField(key ?? prefix, encoding), isFolder: prefix !== undefined };
    entries.set(JSON.stringify(entry), entry);
  }
  const items = [...entries.values()].sort((a, b) => (a.key < b.key ? -1 : 1));
  return { items, rangeCount: readable.filter(({ start }) => start !== undefined).length };
}

/**
 * Returns `{ items, rangeCount, isAll }` for a scan of all that the user may read. No item covers
 * another. The API cannot list a range, so the ranges are only counted.
 */
export async function readableScopes(signal) {
  try {
    await listKeys({ prefix: "", limit: 1 }, signal);
    return { items: [{ key: "", isFolder: true }], rangeCount: 0, isAll: true };
  } catch (error) {
    if (error.code !== "PERMISSION_DENIED") throw error;
    const { items, rangeCount } = await readableKeys(signal);
    const covers = (outer, inner) =>
      outer !== inner && outer.isFolder && inner.key.startsWith(outer.key);
    const outermost = items.filter((item) => !items.some((other) => covers(other, item)));
    return { items: outermost, rangeCount, isAll: false };
  }
}

/** Yields the keys in the `items` of `readableScopes`. */
export async function* scanScopes({ scopes, revision }, signal) {
  for (const { key, isFolder } of scopes) {
    if (isFolder) yield* scanKeys({ prefix: key, revision }, signal);
    else yield* (await readKeys([key], revision, signal)).filter(Boolean);
  }
}
