/**
 * Checks strict serializability against the recovered log. The log gives the total order of all
 * changes, each response gives its position in that order, and the order must respect real time.
 * The check covers all keys together, and needs no search.
 */
import type { Change, StoredHistory } from "./audit.ts";
import type { Operation } from "../checker/history.ts";

/** An operation whose response has a revision. */
interface Placed {
  readonly operation: Operation;
  /** The revision that the operation wrote, or the revision that it read plus 0.5. */
  readonly place: number;
  readonly end: number;
}

/** Describes everything in the history that contradicts the log or real time. */
export function orderViolations(
  operations: readonly Operation[],
  storedHistory: StoredHistory,
): readonly string[] {
  const placed = operations.flatMap(place);
  return [
    ...placed.flatMap((each) => contradiction(each, storedHistory)),
    ...realTimeViolations(placed),
  ];
}

function place(operation: Operation): Placed[] {
  const { out, op, outcome } = operation;
  if (out === undefined || operation.return === null) return [];
  const end = operation.return;
  const isChange = outcome === "ok" && (op === "put" || out.deleted === 1);
  const seen = isChange ? out.revision : out.storeRevision;
  if (seen === undefined) throw new Error(`a response has no revision: ${show(operation)}`);
  return [{ operation, place: isChange ? seen : seen + 0.5, end }];
}

/** Compares a response with the key's state in the log at that revision. */
function contradiction({ operation, place: at }: Placed, storedHistory: StoredHistory): string[] {
  const { key, op, in: keyRequest, out, outcome } = operation;
  const revision = Math.floor(at);
  if (out === undefined || revision < storedHistory.since) return [];
  const past = storedHistory.changes.get(key) ?? [];
  const now = lastAt(past, revision);
  const problems: string[] = [];
  const version = now?.version ?? 0;
  if (out.version !== version) problems.push(`the key was at version ${version}`);
  if (op === "get" && out.value !== (now?.value ?? null)) problems.push(`it was ${now?.value}`);
  if (outcome === "ok" && op === "put" && now?.value !== keyRequest.value) {
    problems.push(`the change there is ${now?.value}`);
  }
  if (outcome === "ok" && keyRequest.ifVersion !== undefined) {
    const before = Number.isInteger(at) ? lastAt(past, revision - 1) : now;
    const had = before?.version ?? 0;
    const isKnown = revision > storedHistory.since;
    if (isKnown && had !== keyRequest.ifVersion) problems.push(`its condition met version ${had}`);
  }
  if (outcome === "refused" && keyRequest.ifVersion === version)
    problems.push("its condition held");
  return problems.map((problem) => `${show(operation)}: ${problem}, says the log`);
}

/** Finds operations that started after another had returned, but precede it in the log. */
function realTimeViolations(placed: readonly Placed[]): string[] {
  const byCall = placed.toSorted((a, b) => a.operation.call - b.operation.call);
  const byEnd = placed.toSorted((a, b) => a.end - b.end);
  const problems: string[] = [];
  let latest: Placed | null = null;
  let ended = 0;
  for (const each of byCall) {
    for (let next = byEnd[ended]; next !== undefined && next.end < each.operation.call; ) {
      if (latest === null || next.place > latest.place) latest = next;
      ended += 1;
      next = byEnd[ended];
    }
    if (latest === null || each.place >= latest.place) continue;
    problems.push(`${show(each.operation)} began after ${show(latest.operation)} had ended`);
  }
  return problems;
}

/** The last change at or before `revision`. `changes` must be sorted. */
function lastAt(changes: readonly Change[], revision: number): Change | null {
  return changes.findLast((change) => change.revision <= revision) ?? null;
}

function show(operation: Operation): string {
  const { client, op, key, in: keyRequest, outcome, out } = operation;
  const asked = `${op} ${key} ${JSON.stringify(keyRequest)}`;
  return `client ${client}'s ${asked} (${outcome} ${JSON.stringify(out)})`;
}
