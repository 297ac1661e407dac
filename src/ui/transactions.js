/** The console's writes as transactions. Each fails if a key has changed since it was read. */
import { bytes, count } from "./format.js";

/** The limits of `POST /v1/txn`. */
const OPERATIONS_MAX = 128;
export const BODY_BYTES_MAX = 8 * 1024 * 1024;

function named(key) {
  return { key: btoa(key), key_encoding: "base64" };
}

/**
 * Builds a guarded transaction from changes of the form `{ key, revision, value, ttl }`. The key
 * must have that mod revision, or must not exist if it is 0. Versions cannot be used, because they
 * restart when a key is deleted and recreated. A null value deletes the key.
 */
export function guardedTxn(changes) {
  return {
    compare: changes.map(({ key, revision }) => ({ ...named(key), mod_revision: revision })),
    success: changes.map(({ key, value, ttl }) => {
      if (value === null) return { delete: named(key) };
      return { put: { ...named(key), value: btoa(value), encoding: "base64", ttl } };
    }),
  };
}

/**
 * Builds the transaction that restores the old values of `{ key, old, current }` differences, where
 * null is a missing key. An existing key keeps its current expiry.
 */
export function restoreTxn(differences) {
  return guardedTxn(
    differences.map(({ key, old, current }) => {
      const value = old === null ? null : old.value;
      return { key, revision: current?.revision ?? 0, value, ttl: current ? "keep" : undefined };
    }),
  );
}

/** Returns an error message if there are too many keys for one transaction, or else null. */
export function countError(keyCount) {
  if (keyCount <= OPERATIONS_MAX) return null;
  const limit = `one transaction can change at most ${OPERATIONS_MAX}`;
  const advice = "Select fewer keys, or use a longer prefix.";
  return `${count(keyCount)} keys are selected, but ${limit}. ${advice}`;
}

/** Returns an error message if the transaction is too large, or else null. */
export function sizeError(transaction) {
  const size = JSON.stringify(transaction).length;
  if (size <= BODY_BYTES_MAX) return null;
  const limit = `the limit is ${bytes(BODY_BYTES_MAX)}`;
  return `The transaction would have ${bytes(size)}, but ${limit}. Nothing was changed.`;
}

/** Merges two ordered streams of keys, and yields those that were written or deleted in between. */
export async function* diffKeys(olds, currents) {
  const next = async (stream) => (await stream.next()).value ?? null;
  let [old, current] = await Promise.all([next(olds), next(currents)]);
  while (old !== null || current !== null) {
    const key = current === null || (old !== null && old.key < current.key) ? old.key : current.key;
    const [isOld, isCurrent] = [old?.key === key, current?.key === key];
    if (!isOld || !isCurrent || old.revision !== current.revision) {
      yield { key, old: isOld ? old : null, current: isCurrent ? current : null };
    }
    if (isOld) old = await next(olds);
    if (isCurrent) current = await next(currents);
  }
}
