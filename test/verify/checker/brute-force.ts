/** A reference linearizability check that tries every order. Only feasible for small histories. */
import { groupsOf } from "./groups.ts";
import type { AnyOperation } from "./history.ts";
import { execute, emptyStore, type StoreState } from "./store.ts";
import type { Task } from "./task.ts";

/** Whether each group of keys has an order that explains every response and respects real time. */
export function isLinearizable(operations: readonly AnyOperation[]): boolean {
  const groups = groupsOf(operations, { ignoreRevisions: false });
  return groups.every(({ names, tasks }) => explore(tasks, emptyStore(names.length)));
}

function explore(left: readonly Task[], state: StoreState): boolean {
  if (left.every(({ operation }) => operation.outcome === "unknown")) return true;
  return left.some((task) => {
    const others = left.filter((each) => each !== task);
    const { call } = task.operation;
    const isTooEarly = others.some((other) => (other.operation.return ?? call) < call);
    if (isTooEarly) return false;
    const after = execute(state, task);
    return after !== null && explore(others, after);
  });
}
