/** Checks a history for linearizability by searching each group of keys. */
import { type Group, groupsOf } from "./groups.ts";
import type { AnyOperation } from "./history.ts";
import { Search } from "./search.ts";
import type { Task } from "./task.ts";

export interface CheckOptions {
  /** Uses only values and versions, as if no response had a revision. */
  readonly ignoreRevisions?: boolean;
  /** The search budget for all keys together. A million steps take about a second. */
  readonly stepsMax?: number;
}

/** `unknown` means that the search ran out of budget. Callers must not treat it as a pass. */
export type Verdict =
  | {
      readonly verdict: "ok";
      /**
       * Groups that were too large to search, and that only the revision-based check (witness.ts)
       * covers.
       */
      readonly leftToWitness?: readonly string[];
    }
  | { readonly verdict: "illegal"; readonly failure: Failure }
  | { readonly verdict: "unknown"; readonly keys: readonly string[] };

/** The part of a history that has no valid order. */
export interface Failure {
  /** The key, or the comma-separated keys of a group. */
  readonly key: string;
  /** All relevant operations on these keys, sorted by call time. */
  readonly operations: readonly AnyOperation[];
  /** The longest valid order that the search found. */
  readonly placed: readonly AnyOperation[];
}

const STEPS_MAX = 20_000_000;
const FIRST_STEPS = 2_000;
/** The limit on memoized states, which take about 100 bytes each. */
const MEMOIZED_MAX = 4_000_000;
/** The most operations to search in a multi-key group. Memory per step grows with this count. */
const MULTI_KEY_OPERATIONS_MAX = 5_000;

interface GroupSearch {
  readonly key: string;
  readonly group: Group;
  readonly search: Search;
}

/**
 * Checks each group separately, which suffices (Herlihy and Wing). Groups take turns with growing
 * step budgets, so that a hard group does not hide a violation in another.
 */
export function checkHistory(
  operations: readonly AnyOperation[],
  options: CheckOptions = {},
): Verdict {
  const { ignoreRevisions = false, stepsMax = STEPS_MAX } = options;
  const groups = groupsOf(operations, { ignoreRevisions });
  const left = groups.filter(isLeftToWitness).map(nameOf);
  const searched = groups
    .filter((group) => !isLeftToWitness(group))
    .map((group) => {
      const search = new Search(group.tasks, group.names.length);
      return { key: nameOf(group), group, search };
    });
  const verdict = searchAll(searched, stepsMax);
  if (verdict.verdict !== "ok" || left.length === 0) return verdict;
  return { verdict: "ok", leftToWitness: left };
}

function searchAll(all: readonly GroupSearch[], stepsMax: number): Verdict {
  let open = all;
  let left = stepsMax;
  const givenUp = (): Verdict => ({ verdict: "unknown", keys: open.map(({ key }) => key) });
  for (let steps = FIRST_STEPS; open.length > 0; steps *= 4) {
    const undecided: GroupSearch[] = [];
    for (const each of open) {
      const grant = Math.min(steps, left);
      if (grant === 0) return givenUp();
      const before = each.search.steps;
      const result = each.search.run(grant);
      left -= each.search.steps - before;
      if (result === "illegal") return { verdict: "illegal", failure: failureOf(each) };
      if (result === "more") undecided.push(each);
    }
    open = undecided;
    const memoized = open.reduce((sum, { search }) => sum + search.memoized, 0);
    if (memoized > MEMOIZED_MAX) return givenUp();
  }
  return { verdict: "ok" };
}

/** Whether the group is too large to search, and revisions order all of its responses. */
function isLeftToWitness({ names, tasks }: Group): boolean {
  return names.length > 1 && tasks.length > MULTI_KEY_OPERATIONS_MAX && tasks.every(hasRevision);
}

function hasRevision({ operation, revision, storeRevision }: Task): boolean {
  return operation.outcome === "unknown" || revision !== null || storeRevision !== null;
}

function nameOf({ names }: Group): string {
  return names.join(", ");
}

function failureOf({ key, group, search }: GroupSearch): Failure {
  const operationOf = (id: number) => group.tasks[id]?.operation as AnyOperation;
  const operations = [...new Set(group.tasks.map(({ operation }) => operation))];
  return { key, operations, placed: search.longest.map(operationOf) };
}
