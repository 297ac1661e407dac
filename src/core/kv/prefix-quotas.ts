/**
 * Prefix quotas limit the live keys and bytes under a prefix, or under each of its children. Every
 * quota that covers a key applies. A command is refused only if its net growth exceeds a limit.
 *
 * ```
 * change = 0 (u8) and a quota, to set it; or 1 (u8) and a prefix (sized), to delete its quotas;
 *          or, from format 5 on, 2 (u8), a prefix (sized) and isPerChild (u8), to delete one
 * quota  = prefix (sized), isPerChild (u8), bytesMax, keysMax (each 0 (u8), or 1 and a varint)
 * ```
 */
import { type ByteReader, ByteWriter } from "../../lib/bytes.ts";
import { byteCodecs, checked, type Codec } from "../../lib/codec.ts";
import { crc32c } from "../../lib/crc32c.ts";
import { KEY_BYTES_MAX, type Key, lowerBound } from "./mvcc/key.ts";
import { compareKeys } from "./mvcc/tree.ts";
import { type Child, childOf } from "./mvcc/usage.ts";
import { FIXED_RULES } from "./rules.ts";

/** The limits on the keys under a prefix. A null limit means unlimited. */
export interface PrefixQuota {
  readonly prefix: Key;
  /** The limits apply to each child (see `childOf`) instead of to the whole prefix. */
  readonly isPerChild: boolean;
  /** In the units of `versionBytes`. */
  readonly bytesMax: number | null;
  readonly keysMax: number | null;
}

export type PrefixQuotaChange =
  /** Replaces the quota with the same `prefix` and `isPerChild`. */
  | (PrefixQuota & { readonly type: "set" })
  | { readonly type: "delete"; readonly prefix: Key }
  | { readonly type: "deleteOne"; readonly prefix: Key; readonly isPerChild: boolean };

/**
 * A quota, with a link to the next enclosing quota: the closest one whose prefix covers its own.
 */
export interface LinkedQuota {
  readonly quota: PrefixQuota;
  readonly outer: LinkedQuota | null;
}

/** The immutable table of all prefix quotas. */
export class PrefixQuotas {
  /** Sorted by prefix. */
  readonly all: readonly PrefixQuota[];
  /** Identifies the contents in the state hash. */
  readonly checksum: number;
  readonly #prefixes: readonly Key[];
  readonly #linked: LinkedQuota[] = [];

  constructor(quotas: readonly PrefixQuota[] = []) {
    this.all = quotas.toSorted(
      (a, b) => compareKeys(a.prefix, b.prefix) || Number(a.isPerChild) - Number(b.isPerChild),
    );
    this.#prefixes = this.all.map(({ prefix }) => prefix);
    const out = new ByteWriter();
    for (const quota of this.all) {
      this.#linked.push({ quota, outer: covering(this.#linked.at(-1), quota.prefix) });
      prefixQuotaCodec.encode(out, quota);
    }
    this.checksum = crc32c(out.finish());
  }

  get size(): number {
    return this.all.length;
  }

  /** The innermost quota that covers the key. Its links lead to all the others. */
  innermostOf(key: Key): LinkedQuota | null {
    let after = lowerBound(this.#prefixes, key);
    while (this.#prefixes[after] === key) after++;
    return after === 0 ? null : covering(this.#linked[after - 1], key);
  }

  /** Returns the table after a change, or null if it would have too many quotas. */
  changed(change: PrefixQuotaChange): PrefixQuotas | null {
    if (change.type === "delete") {
      return new PrefixQuotas(this.all.filter(({ prefix }) => prefix !== change.prefix));
    }
    const others = this.all.filter(
      ({ prefix, isPerChild }) => prefix !== change.prefix || isPerChild !== change.isPerChild,
    );
    if (change.type === "deleteOne") return new PrefixQuotas(others);
    const { type: _type, ...quota } = change;
    return others.length < FIXED_RULES.prefixQuotasMax
      ? new PrefixQuotas([...others, quota])
      : null;
  }
}

/** The first quota from `start` outwards that covers the key. */
function covering(start: LinkedQuota | undefined, key: Key): LinkedQuota | null {
  let link = start ?? null;
  const innermost = link?.quota.prefix ?? "";
  // Outer prefixes are prefixes of this one, so one comparison serves for all of them.
  let shared = 0;
  while (shared < innermost.length && innermost[shared] === key[shared]) shared++;
  while (link !== null && link.quota.prefix.length > shared) link = link.outer;
  return link;
}

/**
 * The quotas that limit a key, or any key with a prefix. If all those keys are in one child of a
 * per-child quota, that quota is returned as a total quota of the child.
 */
export function quotasOn(quotas: readonly PrefixQuota[], { prefix, isKey }: Child): PrefixQuota[] {
  return quotas.flatMap((quota) => {
    if (!prefix.startsWith(quota.prefix))
      return !isKey && quota.prefix.startsWith(prefix) ? quota : [];
    const child = childOf(prefix, quota.prefix.length);
    const isInChild = quota.isPerChild && !child.isKey;
    return isInChild ? { ...quota, prefix: child.prefix, isPerChild: false } : quota;
  });
}

/** Returns an error message if the change is invalid, otherwise null. */
export function validatePrefixQuota(change: PrefixQuota | { readonly prefix: Key }): string | null {
  if (change.prefix.length > KEY_BYTES_MAX) return `a prefix has at most ${KEY_BYTES_MAX} bytes`;
  if (!("bytesMax" in change)) return null;
  const limits = [change.bytesMax, change.keysMax].filter((limit) => limit !== null);
  if (limits.length === 0) return "a quota needs a limit on bytes, on keys, or on both";
  const isValid = limits.every((limit) => Number.isSafeInteger(limit) && limit >= 0);
  return isValid ? null : "the limit of a quota is a whole number from 0 to 2^53 - 1";
}

const { fields, flag, maybe, number, text, variants } = byteCodecs();
const prefix = text as Codec<Key, ByteWriter, ByteReader>;
const isValid = (change: { readonly prefix: Key }) => validatePrefixQuota(change) === null;
const INVALID = "an invalid prefix quota";

export const prefixQuotaCodec: Codec<PrefixQuota, ByteWriter, ByteReader> = checked(
  fields({ prefix, isPerChild: flag, bytesMax: maybe(number), keysMax: maybe(number) }),
  isValid,
  INVALID,
);

export const prefixQuotaChangeCodec: Codec<PrefixQuotaChange, ByteWriter, ByteReader> = variants({
  set: prefixQuotaCodec,
  delete: checked(fields({ prefix }), isValid, INVALID),
  deleteOne: checked(fields({ prefix, isPerChild: flag }), isValid, INVALID),
});

export const NO_PREFIX_QUOTAS = new PrefixQuotas();
