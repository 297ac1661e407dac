/** Partitions a history into groups of keys that can be checked independently. */
import type { AnyOperation } from "./history.ts";
import { Keys } from "./keys.ts";
import { keysOf, type Task, tasksOf } from "./task.ts";

/** A set of keys and all tasks on them, sorted by call time. */
export interface Group {
  /** The keys, sorted. */
  readonly names: readonly string[];
  readonly tasks: readonly Task[];
}

/**
 * Splits a history into the smallest groups that share no key. A history is linearizable if every
 * group is (Herlihy and Wing). Historical reads are omitted, because the search tracks only the
 * latest state.
 */
export function groupsOf(
  operations: readonly AnyOperation[],
  options: { readonly ignoreRevisions: boolean },
): Group[] {
  const present = operations.filter((each) => each.op !== "range" || each.in.at === undefined);
  const keys = new Keys(present);
  const union = new DisjointSets(keys.names.length);
  const members = tasksOf(present, keys).map((task) => {
    const [first, ...others] = keysOf(task);
    for (const other of others) union.join(first ?? 0, other);
    return { first, operation: task.operation };
  });
  // An operation that touches no key constrains nothing.
  const touching = members.filter(({ first }) => first !== undefined);
  const byRoot = Map.groupBy(touching, ({ first }) => union.rootOf(first ?? 0));
  const namesByRoot = Map.groupBy(keys.names, (_, at) => union.rootOf(at));
  return [...byRoot].map(([root, found]) => {
    const names = namesByRoot.get(root) ?? [];
    const ofGroup = found.map(({ operation }) => operation).sort((a, b) => a.call - b.call);
    const tasks = tasksOf(ofGroup, new Keys(ofGroup, names), options);
    return { names, tasks: tasks.flatMap(possibleBranches) };
  });
}

/**
 * If a transaction has no response and compares revisions, which may be unknown, it can have taken
 * either branch. Returns one task for each possible branch.
 */
function possibleBranches(task: Task): Task[] {
  const isOpen = task.compares.some(({ target }) => {
    return target === "createRevision" || target === "modRevision";
  });
  if (task.succeeded !== null || !isOpen) return [task];
  return [true, false].map((succeeded) => ({ ...task, succeeded }));
}

/** A disjoint-set forest. */
class DisjointSets {
  private readonly parents: number[];

  constructor(size: number) {
    this.parents = Array.from({ length: size }, (_, at) => at);
  }

  join(a: number, b: number): void {
    this.parents[this.rootOf(a)] = this.rootOf(b);
  }

  rootOf(at: number): number {
    let root = at;
    for (let up = this.parents[root]; up !== undefined && up !== root; up = this.parents[root]) {
      // Shortens the path for later lookups.
      this.parents[root] = this.parents[up] ?? up;
      root = up;
    }
    return root;
  }
}
