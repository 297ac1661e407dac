/** Checks that each lock has one holder at a time, and that only holders write its guarded key. */
import type { Change } from "../../core/watch/validate.ts";
import { realTimeViolations, type Interval } from "./workload.ts";

/** One attempt to acquire a lock, with a unique owner name. */
export interface Attempt {
  readonly lock: string;
  /** The key that represents the attempt in the lock's queue. */
  readonly key: string;
  /** `held` means that another client holds the lock. */
  readonly outcome: "ok" | "held" | "failed" | "unknown";
}

/** An interval in which a client certainly held a lock: before its TTL, and before its release. */
export interface Hold extends Interval {
  readonly lock: string;
  readonly token: number;
}

/** A write that is conditional on the writer's fencing token. */
export interface GuardedWrite {
  readonly lock: string;
  /** The key that the lock guards. */
  readonly key: string;
  readonly token: number;
  /** Unique. */
  readonly value: string;
  readonly outcome: "ok" | "refused" | "failed" | "unknown";
  /** The write's revision; null if it was not applied or its outcome is unknown. */
  readonly revision: number | null;
}

export interface LockObservations {
  readonly attempts: readonly Attempt[];
  readonly holds: readonly Hold[];
  readonly writes: readonly GuardedWrite[];
}

/** Describes every violation. */
export function lockProblems(
  { attempts, holds, writes }: LockObservations,
  history: readonly Change[],
): readonly string[] {
  const locks = new Set(holds.map(({ lock }) => lock));
  return [
    ...[...locks].flatMap((lock) => overlaps(holds.filter((hold) => hold.lock === lock))),
    ...queueProblems(attempts, history),
    ...falseOutcomes(writes, history),
    ...tokenRegressions(writes, history),
  ];
}

/** Finds simultaneous holders, and later holders with a lower token. */
function overlaps(holds: readonly Hold[]): string[] {
  const problems: string[] = [];
  let longest: Hold | null = null;
  for (const hold of holds.toSorted((a, b) => a.call - b.call)) {
    if (longest !== null && hold.call < longest.end && hold.token !== longest.token) {
      problems.push(`${hold.lock}: ${hold.token} held it while ${longest.token} did`);
    }
    if (longest === null || hold.end > longest.end) longest = hold;
  }
  for (const [later, earlier] of realTimeViolations(holds, ({ token }) => token)) {
    problems.push(`${later.lock}: the token ${later.token} came after ${earlier.token}`);
  }
  return problems;
}

/** A failed attempt must never enter the queue, a successful one must, and all must leave it. */
function queueProblems(attempts: readonly Attempt[], history: readonly Change[]): string[] {
  const entered = new Map<string, number>();
  const present = new Set<string>();
  for (const { key, now, revision } of history) {
    if (now === null) present.delete(key);
    else {
      present.add(key);
      entered.set(key, revision);
    }
  }
  return attempts.flatMap(({ lock, key, outcome }) => {
    const at = entered.get(key);
    if (outcome === "failed" && at !== undefined) {
      return [`${lock}: ${key} was put at ${at}, and the answer said that nothing was`];
    }
    if (outcome === "ok" && at === undefined) return [`${lock}: ${key} was never put`];
    return present.has(key) ? [`${lock}: ${key} was never removed`] : [];
  });
}

function falseOutcomes(writes: readonly GuardedWrite[], history: readonly Change[]): string[] {
  const places = new Map<string, number[]>();
  for (const { key, now, revision } of history) {
    if (now === null) continue;
    const name = `${key} ${now.value}`;
    places.set(name, [...(places.get(name) ?? []), revision]);
  }
  return writes.flatMap(({ key, value, outcome, revision }) => {
    const at = places.get(`${key} ${value}`) ?? [];
    const isTrue =
      outcome === "ok"
        ? at.length === 1 && at[0] === revision
        : at.length <= (outcome === "unknown" ? 1 : 0);
    return isTrue
      ? []
      : [`${value} was ${outcome} at ${revision}, and done at ${at.join() || "-"}`];
  });
}

/** The tokens of applied writes must never decrease. */
function tokenRegressions(writes: readonly GuardedWrite[], history: readonly Change[]): string[] {
  const tokens = new Map(writes.map(({ key, value, token }) => [`${key} ${value}`, token]));
  const newest = new Map<string, number>();
  return history.flatMap(({ key, now, revision }) => {
    const token = now === null ? undefined : tokens.get(`${key} ${now.value}`);
    if (token === undefined) return [];
    const before = newest.get(key) ?? 0;
    newest.set(key, Math.max(before, token));
    return token >= before
      ? []
      : [`${key}: the token ${token} wrote at ${revision}, after ${before}`];
  });
}
