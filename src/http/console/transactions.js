/** The console's writes as transactions. A guard makes one fail if its key has changed. */
import { bytes } from "./format.js";

/** The limit of `POST /v1/txn`. */
export const BODY_BYTES_MAX = 8 * 1024 * 1024;

function named(key) {
  return { key: btoa(key), key_encoding: "base64" };
}

function guardsOf({ key, revision, createRevision }) {
  if (createRevision !== undefined) return [{ ...named(key), create_revision: createRevision }];
  return revision === null ? [] : [{ ...named(key), mod_revision: revision }];
}

/**
 * Builds a guarded transaction from changes of the form `{ key, revision, value, ttl }`. The key
 * must have that mod revision, or must not exist if it is 0. Versions cannot be used, because they
 * restart when a key is deleted and recreated. A null value deletes the key.
 *
 * With `createRevision` in place of `revision`, the key may have been updated, but not recreated.
 * A change whose `revision` is null has no guard.
 */
export function guardedTxn(changes) {
  return {
    compare: changes.flatMap(guardsOf),
    success: changes.map(({ key, value, ttl }) => {
      if (value === null) return { delete: named(key) };
      return { put: { ...named(key), value: btoa(value), encoding: "base64", ttl } };
    }),
  };
}

/** Returns an error message if the transaction is too large, or else null. */
export function sizeError(transaction) {
  const size = JSON.stringify(transaction).length;
  if (size <= BODY_BYTES_MAX) return null;
  const limit = `the limit is ${bytes(BODY_BYTES_MAX)}`;
  return `The transaction would have ${bytes(size)}, but ${limit}. Nothing was changed.`;
}
