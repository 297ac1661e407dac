/** Checks that leases never expire early, never gain time, and delete their keys atomically. */
import type { Change } from "../../core/watch/validate.ts";
import type { Interval } from "./workload.ts";

/** The observations of one lease and its keys, from grant to expiry. */
export interface LeaseRecord {
  readonly id: number;
  readonly ttlMs: number;
  readonly keys: readonly string[];
  /** The grant and every acknowledged renewal. Each guarantees a full TTL from its `call`. */
  readonly renewals: readonly Interval[];
  /** Sequential observations of whether the lease, or its attached keys, existed. */
  readonly observations: readonly (Interval & { readonly exists: boolean })[];
  /** The reported remaining times in milliseconds, while the lease was not being renewed. */
  readonly left: readonly number[];
}

/**
 * How much a lease's remaining time may grow between responses. It grows by the time that a deposed
 * leader counted but did not replicate.
 */
const TTL_GAIN_MAX_MS = 3_000;
const EARLIEST = -Infinity;

/** Describes every violation. */
export function leaseProblems(
  records: readonly LeaseRecord[],
  history: readonly Change[],
): readonly string[] {
  const changes = new Map<string, Change[]>();
  for (const change of history) {
    const known = changes.get(change.key);
    if (known === undefined) changes.set(change.key, [change]);
    else known.push(change);
  }
  return records.flatMap((record) => [
    ...early(record),
    ...gainedTime(record),
    ...ends(record.keys.map((key) => changes.get(key) ?? [])).map(
      (end) => `${nameOf(record)} ${end}`,
    ),
  ]);
}

/** Finds a lease that disappeared before its TTL, or reappeared afterwards. */
function early(record: LeaseRecord): string[] {
  const problems: string[] = [];
  let goneAt = Infinity;
  for (const { call, end, exists } of record.observations) {
    const calls = record.renewals.filter((renewal) => renewal.end <= call).map((each) => each.call);
    const safeUntil = Math.max(EARLIEST, ...calls) + record.ttlMs;
    if (!exists && end < safeUntil) {
      problems.push(`${nameOf(record)} was gone ${Math.round(safeUntil - end)} ms too early`);
    }
    if (exists && call > goneAt) problems.push(`${nameOf(record)} was there again`);
    if (!exists) goneAt = Math.min(goneAt, end);
  }
  if (record.renewals.some(({ call }) => call > goneAt)) {
    problems.push(`${nameOf(record)} was renewed after it was gone`);
  }
  return problems;
}

/** The remaining time of a lease that is not renewed must not grow. */
function gainedTime(record: LeaseRecord): string[] {
  let least = Infinity;
  return record.left.flatMap((left) => {
    const more = left - least;
    least = Math.min(least, left);
    return more <= TTL_GAIN_MAX_MS
      ? []
      : [`${nameOf(record)} had ${more} ms more left than before`];
  });
}

/** Each key expires once, and all at the same revision. */
function ends(changes: readonly (readonly Change[])[]): string[] {
  const present = changes.filter(({ length }) => length > 0);
  const last = present.map((all) => all.at(-1));
  const wrong = last.filter((change) => change?.kind !== "expire");
  const early = present.flatMap((all) => all.slice(0, -1)).filter(({ kind }) => kind !== "put");
  const revisions = new Set(last.map((change) => change?.revision));
  return [
    ...wrong.map((change) => `left ${change?.key} with a ${change?.kind} at its end`),
    ...early.map(({ key, kind, revision }) => `had a ${kind} of ${key} at ${revision}`),
    ...(revisions.size > 1 ? [`ended at the revisions ${[...revisions].join(", ")}`] : []),
  ];
}

function nameOf({ id, ttlMs }: LeaseRecord): string {
  return `lease ${id} of ${ttlMs} ms`;
}
