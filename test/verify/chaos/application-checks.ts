/** Compares what an application saw through the published client with the cluster's history. */
import { crc32 } from "node:zlib";
import type { Change } from "../../core/watch/validate.ts";

/** The limit for a value that is not stale, as docs/CLIENT.md states it. */
export const STALE_AFTER_MS = 30_000;

/** A number that stands for a value: a sum of hashes, or a leader's token. 0 means none. */
export type Digest = number;

/** Consumes the changes of one revision after another, and returns the value after each. */
export type Model = (changes: readonly Change[]) => Digest;

export interface Sample {
  readonly digest: Digest;
  /** The value must not be older than this revision. */
  readonly minRevision: number;
}

/** The values that one reader saw, in order. */
export interface Series {
  readonly name: string;
  readonly samples: readonly Sample[];
}

export interface SeenEvent {
  readonly type: string;
  readonly revision: number;
  /** The hash of the change, or 0 for an event without a key. */
  readonly digest: Digest;
}

export function hashOf(key: string, revision: number, value = ""): Digest {
  return crc32(`${key} ${revision} ${value}`);
}

export function keysModel(selects: (key: string) => boolean): Model {
  let sum = 0;
  return (changes) => {
    for (const { key, before, now } of changes.filter((change) => selects(change.key))) {
      if (before !== null) sum -= hashOf(key, before.mod_revision, before.value);
      if (now !== null) sum += hashOf(key, now.mod_revision, now.value);
    }
    return sum;
  };
}

export function valueModel(key: string): Model {
  let digest = 0;
  return (changes) => {
    const last = changes.findLast((change) => change.key === key);
    if (last !== undefined) digest = crc32(last.now?.value ?? "");
    return digest;
  };
}

/** The oldest key of the queue leads, once it has been put while it was the oldest. */
export function leaderModel(prefix: string): Model {
  const tokens = new Map<string, number>();
  let claimed = 0;
  return (changes) => {
    const own = changes.filter(({ key }) => key.startsWith(prefix));
    for (const { key, now } of own) {
      if (now === null) tokens.delete(key);
      else tokens.set(key, now.create_revision);
    }
    const oldest = Math.min(...tokens.values());
    if (own.some(({ now }) => now?.create_revision === oldest)) claimed = oldest;
    return claimed === oldest ? claimed : 0;
  };
}

/** A value of the cluster, from one revision up to but excluding another. */
interface Period {
  readonly digest: Digest;
  readonly from: number;
  until: number;
}

function periodsOf(model: Model, history: readonly Change[]): readonly Period[] {
  let last: Period = { digest: 0, from: 0, until: Number.POSITIVE_INFINITY };
  const periods = [last];
  for (const [revision, changes] of Map.groupBy(history, (change) => change.revision)) {
    const digest = model(changes);
    if (digest === last.digest) continue;
    last.until = revision;
    last = { digest, from: revision, until: Number.POSITIVE_INFINITY };
    periods.push(last);
  }
  return periods;
}

/**
 * Describes the first violation of each rule in each series. A value can recur, so each sample gets
 * the lowest revision that explains it.
 */
export function seriesProblems(
  all: readonly Series[],
  model: Model,
  history: readonly Change[],
): string[] {
  const byDigest = Map.groupBy(periodsOf(model, history), ({ digest }) => digest);
  return all.flatMap(({ name, samples }) => {
    const problems = new Map<string, string>();
    let reached = 0;
    for (const { digest, minRevision } of samples) {
      const periods = byDigest.get(digest) ?? [];
      const lowest = Math.max(reached, minRevision);
      const period = periods.find(({ until }) => until > lowest);
      if (period !== undefined) {
        reached = Math.max(lowest, period.from);
        continue;
      }
      const rule = brokenRule(periods.at(-1), reached);
      if (!problems.has(rule)) problems.set(rule, `${name} ${rule}, near revision ${lowest}`);
    }
    return [...problems.values()];
  });
}

function brokenRule(last: Period | undefined, reached: number): string {
  if (last === undefined) return "gave a state that the cluster never had";
  return last.until <= reached ? "went back in time" : "gave an old state as current";
}

/** Describes the first violation of a watch with `initial`. `history` has only its keys. */
export function watchProblem(
  events: readonly SeenEvent[],
  history: readonly Change[],
): string | null {
  /** The digest of the initial keys so far, or null after `synced`. */
  let listed: Digest | null = 0;
  let next = 0;
  for (const { type, revision, digest } of events) {
    const due = history[next];
    if (type === "reset") listed = 0;
    else if (type === "synced") {
      const past = history.filter((change) => change.revision <= revision);
      if (past.length < next) return `went back to revision ${revision}`;
      if (keysModel(() => true)(past) !== listed) return `listed wrong keys at ${revision}`;
      listed = null;
      next = past.length;
    } else if (listed !== null) listed += digest;
    else if (type === "progress") {
      if (due !== undefined && due.revision <= revision) return `skipped ${describe(due)}`;
    } else if (isEventOf(due, { type, revision, digest })) next += 1;
    else return `gave a ${type} at ${revision} instead of ${describe(due)}`;
  }
  return next === history.length ? null : `never gave ${describe(history[next])}`;
}

function isEventOf(change: Change | undefined, { type, digest }: SeenEvent): boolean {
  return change?.kind === type && hashOf(change.key, change.revision, change.now?.value) === digest;
}

function describe(change: Change | undefined): string {
  return change === undefined ? "nothing" : `the change of ${change.key} at ${change.revision}`;
}

/** `tokens` has the holder's token for each call of `throwIfLost` that passed, in order. */
export function holderProblem(tokens: readonly number[]): string | null {
  const at = tokens.findIndex((token, index) => token < (tokens[index - 1] ?? 0));
  return at < 0 ? null : `the holders ${tokens[at]} and ${tokens[at - 1]} both passed throwIfLost`;
}
