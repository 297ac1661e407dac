/**
 * The witness check, which is based on revisions. Each response carries a revision, so the order of
 * all operations is known and only needs to be verified. The check covers all keys together in O(n
 * log n) time, and proves strict serializability if all responses have revisions. The search in
 * linearizable.ts does not rely on revisions.
 */
import type { AnyOperation } from "./history.ts";
import { Keys } from "./keys.ts";
import { Replay } from "./replay.ts";
import { type Task, tasksOf } from "./task.ts";
import { attributeUnseenWrites } from "./unseen-writes.ts";

/** Two responses that conflict, or one that is impossible. */
export interface Contradiction {
  /** A one-sentence description. */
  readonly what: string;
  readonly operations: readonly AnyOperation[];
}

/** An operation's position in the total order: a write is at its revision, a read just after. */
interface Place {
  readonly at: number;
  readonly operation: AnyOperation;
}

/** Returns null if all responses agree with the revision order, and that order with real time. */
export function checkWitness(operations: readonly AnyOperation[]): Contradiction | null {
  const keys = new Keys(operations);
  const tasks = tasksOf(operations, keys);
  const owners = ownersOf(tasks);
  if ("what" in owners) return owners;
  const unseen = tasks.filter(
    (task) => task.revision === null && task.readAt === null && mayWrite(task),
  );
  const placed = attributeUnseenWrites(tasks, owners, unseen);
  if ("what" in placed) return placed;
  const known = [...tasks.filter((task) => task.succeeded !== null), ...placed.found];
  const replay = new Replay({ keys, owners, unseen: placed.left });
  for (const { task, revision } of turnsOf(known)) {
    const wrong = replay.take({ task, revision });
    if (wrong === null) continue;
    const involved = wrong.by === null ? [] : [wrong.by.operation];
    return { what: wrong.what, operations: [...involved, task.operation] };
  }
  return checkRealTimeOrder(known);
}

/** Maps each revision to its write. Two writes with the same revision are a contradiction. */
function ownersOf(tasks: readonly Task[]): Map<number, Task> | Contradiction {
  const owners = new Map<number, Task>();
  for (const task of tasks) {
    if (task.revision === null) continue;
    const other = owners.get(task.revision);
    if (other !== undefined) {
      const what = `two writes both report revision ${task.revision}`;
      return { what, operations: [other.operation, task.operation] };
    }
    owners.set(task.revision, task);
  }
  return owners;
}

/** Whether the task wrote or, lacking a response, may have written. */
function mayWrite({ succeeded, writes }: Task): boolean {
  return succeeded === null || writes;
}

/** Sorts tasks by revision, with each revision's write before its reads. */
function turnsOf(tasks: readonly Task[]): { readonly task: Task; readonly revision: number }[] {
  const turns = tasks.flatMap((task) => {
    const revision = task.revision ?? task.readAt;
    return revision === null ? [] : [{ task, revision }];
  });
  const order = ({ task }: { readonly task: Task }) => (task.revision === null ? 1 : 0);
  return turns.sort((a, b) => a.revision - b.revision || order(a) - order(b));
}

/** No operation may be ordered before one that returned before it was called. */
function checkRealTimeOrder(tasks: readonly Task[]): Contradiction | null {
  const places: Place[] = tasks.flatMap(({ operation, revision, storeRevision }) => {
    if (revision !== null) return [{ at: revision, operation }];
    return storeRevision === null ? [] : [{ at: storeRevision + 0.5, operation }];
  });
  places.sort((a, b) => a.at - b.at);
  let latest: Place | null = null;
  let group: Place[] = [];
  for (const place of places) {
    if (group[0] !== undefined && group[0].at !== place.at) {
      latest = latestCall(latest, group);
      group = [];
    }
    group.push(place);
    const end = place.operation.return ?? Number.POSITIVE_INFINITY;
    if (latest !== null && end < latest.operation.call) {
      const [later, earlier] = [Math.floor(place.at), Math.floor(latest.at)];
      const what = `the call at revision ${later} ended before the call at ${earlier} began`;
      return { what, operations: [place.operation, latest.operation] };
    }
  }
  return null;
}

/** Returns the operation with the latest call time so far. */
function latestCall(latest: Place | null, group: readonly Place[]): Place | null {
  return group.reduce((last: Place | null, place) => {
    return last === null || place.operation.call > last.operation.call ? place : last;
  }, latest);
}
