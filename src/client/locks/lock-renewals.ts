/**
 * Recognizes the renewals of locks among past changes, for the console and `quorate history`. A
 * renewal is a put that leaves the value of a leased lock key unchanged. Keys and values are byte
 * strings.
 */
import { isLockKey } from "../undo/undo.ts";

/** A version of a key, as an event of a watch describes it. */
export interface KeyVersion {
  readonly value: string;
  readonly lease?: number | string | undefined;
}

/** The prefix of the keys of Quorate's own locks and elections. */
export const LOCKS_PREFIX = "locks/";

/** Whether a view leaves out renewals. It does if it covers the locks' keys among others. */
export function hidesRenewals({ prefix }: { readonly prefix?: string | undefined }): boolean {
  return prefix !== undefined && prefix !== "locks" && "locks".startsWith(prefix);
}

/** Whether a put is a renewal. It is not if the previous version is unknown. */
export function isRenewal(key: string, written: KeyVersion, previous: KeyVersion | null): boolean {
  if (written.lease === undefined || previous?.lease === undefined) return false;
  // Without a lease id, this excludes the locks of etcd, which are renewed without a put.
  return written.value === previous.value && isLockKey(key, null);
}
