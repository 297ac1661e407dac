/**
 * Comparisons of a key with what a client expects: the conditions of a put or a delete, and the
 * compares of a transaction.
 *
 * ```
 * conditions = count (u8), then each: kind (u8: 1-based index in KINDS), and its number
 *              (varint) unless the kind fixes it
 * compare    = target (u8), relation (u8), key (sized), end, and the operand: a number
 *              (varint), or for `value` bytes (sized)
 * end        = see query.ts
 * ```
 */
import { type ByteReader, byteString, MalformedError, type Uint64 } from "../../../lib/bytes.ts";
import type { CommandWriter } from "../format.ts";
import { decodeRange, encodeRange, type KeyRange, itemAtIndex } from "../mvcc/query.ts";
import { FIXED_RULES } from "../rules.ts";
import { storedValueBytes, type LiveVersion, type StoredValue } from "../mvcc/version.ts";

/** The index is the encoded value. A missing key compares as zero, and fails any value compare. */
const TARGETS = ["version", "createRevision", "modRevision", "lease", "value"] as const;
const RELATIONS = ["=", "!=", "<", ">"] as const;

export type CompareTarget = (typeof TARGETS)[number];
export type Relation = (typeof RELATIONS)[number];

type Comparison = { readonly relation: Relation } & (
  | { readonly target: Exclude<CompareTarget, "value">; readonly number: Uint64 }
  | { readonly target: "value"; readonly value: Uint8Array }
);

/** Must hold for every key in the range. An empty range is compared like a missing key. */
export type Compare = KeyRange & Comparison;

/** A precondition on the key of a put or delete. Only the forms in KINDS can be encoded. */
export interface Condition {
  readonly target: "version" | "createRevision" | "modRevision";
  readonly relation: "=" | "!=";
  readonly number: number;
}

export const EXISTS: Condition = { target: "createRevision", relation: "!=", number: 0 };
export const ABSENT: Condition = { target: "createRevision", relation: "=", number: 0 };

/** The encodable conditions. If a kind has no fixed `number`, the number follows it. */
const KINDS: readonly (Omit<Condition, "number"> & { readonly number?: number })[] = [
  { target: "version", relation: "=" },
  { target: "modRevision", relation: "=" },
  { target: "modRevision", relation: "!=" },
  EXISTS,
  ABSENT,
];

/** The maximum number of conditions on one put or delete. */
export const CONDITIONS_MAX = FIXED_RULES.conditionsMax;

/** The condition's index in KINDS, or -1 if it cannot be encoded. */
export function conditionKindIndex({ target, relation, number }: Condition): number {
  return KINDS.findIndex(
    (kind) =>
      kind.target === target && kind.relation === relation && (kind.number ?? number) === number,
  );
}

export function encodeConditions(out: CommandWriter, conditions: readonly Condition[]): void {
  out.u8(conditions.length);
  for (const condition of conditions) {
    const kind = conditionKindIndex(condition);
    out.u8(kind + 1);
    if (KINDS[kind]?.number === undefined) out.varint(condition.number);
  }
}

export function decodeConditions(source: ByteReader): Condition[] {
  const count = source.u8();
  if (count > CONDITIONS_MAX) throw new MalformedError("too many conditions");
  const conditions: Condition[] = [];
  while (conditions.length < count) {
    const kind = itemAtIndex(KINDS, source.u8() - 1);
    conditions.push({ ...kind, number: kind.number ?? source.varint() });
  }
  return conditions;
}

export function encodeCompare(out: CommandWriter, compare: Compare): void {
  out.u8(TARGETS.indexOf(compare.target));
  out.u8(RELATIONS.indexOf(compare.relation));
  encodeRange(out, compare);
  if (compare.target === "value") out.sized(compare.value);
  else out.lease(compare.number);
}

export function decodeCompare(source: ByteReader): Compare {
  const target = itemAtIndex(TARGETS, source.u8());
  const relation = itemAtIndex(RELATIONS, source.u8());
  const range = decodeRange(source);
  if (target === "value") return { ...range, relation, target, value: source.sized() };
  return numberCompare(range, { relation, target, number: source.varint64() });
}

/**
 * Builds a numeric compare. It avoids object spread, which is slow, because Kubernetes sends a
 * compare with every write.
 */
export function numberCompare(
  { key, end }: KeyRange,
  { relation, target, number }: Extract<Comparison, { readonly number: unknown }>,
): Compare {
  if (end === undefined) return { key, relation, target, number };
  return { key, end, relation, target, number };
}

/** The error code of the first condition that fails, or null if all hold. */
export function failedConditionCode(
  conditions: readonly Condition[],
  live: LiveVersion | null,
): "VERSION_MISMATCH" | "KEY_NOT_FOUND" | "PRECONDITION_FAILED" | null {
  const failed = conditions.find((condition) => !evaluateComparison(condition, live));
  if (failed === undefined) return null;
  if (failed.target !== "version") return "PRECONDITION_FAILED";
  return live === null ? "KEY_NOT_FOUND" : "VERSION_MISMATCH";
}

/** Evaluates a comparison against the key's current version, which is null for a missing key. */
export function evaluateComparison(comparison: Comparison, live: LiveVersion | null): boolean {
  const { relation } = comparison;
  if (comparison.target !== "value") {
    return relates(live?.[comparison.target] ?? 0, relation, comparison.number);
  }
  if (live === null) return false;
  const { value } = comparison;
  const { stored } = live;
  return relates(
    valuePrefix(stored, value.length + 1),
    relation,
    valuePrefix(value, stored.length + 1),
  );
}

/** A byte string of the first `length` bytes of a value, for bytewise comparison. */
function valuePrefix(stored: StoredValue, length: number): string {
  return byteString(storedValueBytes(stored), 0, Math.min(length, stored.length));
}

function relates<Of extends string | Uint64>(a: Of, relation: Relation, b: Of): boolean {
  switch (relation) {
    case "=":
      return a === b;
    case "!=":
      return a !== b;
    case "<":
      return a < b;
    case ">":
      return a > b;
  }
}
