/**
 * Rebuilds the values that a write has read, which the response cache omits.
 *
 * An operation saw the state before its write, except for the keys that earlier operations of the
 * same transaction had changed. A transaction never puts a key that it also puts or deletes
 * elsewhere, so the history has both states: at the write's revision, and at the one before.
 */
import { unreachable } from "../../../lib/assert.ts";
import type { Key } from "../mvcc/key.ts";
import type { Keyspace } from "../mvcc/keyspace.ts";
import { isKeyInRange, type KeyRange, type Query, queryForRange } from "../mvcc/query.ts";
import { type IncrementalRead, scan, SliceBudget, stepsForBytes } from "../mvcc/range.ts";
import { type RangeResult, select, Selector, toResultItem } from "../mvcc/selection.ts";
import { compareKeys } from "../mvcc/tree.ts";
import type { KeyValue, LiveVersion } from "../mvcc/version.ts";
import { FIXED_RULES } from "../rules.ts";
import type { PlainCommand } from "./command.ts";
import type { Operation, Txn } from "./operation.ts";
import type { OperationResult, SuccessResult, TxnResult } from "./result.ts";
import { SEEK_STEPS } from "./txn-reader.ts";

type Items = Omit<RangeResult, "count">;

/** Comparing a key with this many ranges costs one step. */
const RANGES_PER_STEP = 16;

/**
 * Reads one replayed result. The store identifies a command only by a checksum, so the result may
 * belong to another command. The reader therefore returns null for anything that does not add up.
 */
export class ReplayReader {
  private readonly keyspace: Keyspace;
  private readonly cached: SuccessResult;
  /** The revision of the state before the write. */
  private readonly before: number;
  /** The keys and ranges that the operations so far have changed. */
  private readonly changed: KeyRange[] = [];
  /** The keys that the operations so far have put. */
  private readonly written: Key[] = [];
  private readonly budget = new SliceBudget();
  private bytesLeft: number;

  /** `bytesMax` limits the size of the result, counted as in `ReadBudget`. */
  constructor(keyspace: Keyspace, cached: SuccessResult, bytesMax: number) {
    this.keyspace = keyspace;
    this.cached = cached;
    this.before = cached.revision - (hasChangedKeys(cached) ? 1 : 0);
    this.bytesLeft = bytesMax;
  }

  /** Returns the command's first result, or null if the history cannot give it exactly. */
  *read(command: PlainCommand): IncrementalRead<SuccessResult | null> {
    const { cached } = this;
    if (command.type === "txn") {
      const txn = cached.txn === undefined ? null : yield* this.txn(command, cached.txn);
      return txn && { ...cached, txn };
    }
    if (command.type !== "put" && command.type !== "delete") return cached;
    const existed = cached.deleted > 0 || (cached.current?.version ?? 0) > 1;
    if (!command.returnPrevious || !existed) return cached;
    const [previous] = (yield* this.previous({ key: command.key }, 1)) ?? [];
    return previous === undefined ? null : { ...cached, previous };
  }

  private *txn({ success, failure }: Txn, cached: TxnResult): IncrementalRead<TxnResult | null> {
    const results: OperationResult[] = [];
    for (const operation of cached.succeeded ? success : failure) {
      const known = cached.results[results.length];
      const result = known === undefined ? null : yield* this.operation(operation, known);
      if (result === null) return null;
      results.push(result);
    }
    return { succeeded: cached.succeeded, results };
  }

  private *operation(
    operation: Operation,
    cached: OperationResult,
  ): IncrementalRead<OperationResult | null> {
    switch (operation.type) {
      case "put": {
        if (cached.type !== "put") return null;
        const count = operation.returnPrevious && cached.current.version > 1 ? 1 : 0;
        const previous = yield* this.previous({ key: operation.key }, count);
        this.onPut(operation.key);
        return previous && { ...cached, previous: previous[0] ?? null };
      }
      case "delete": {
        if (cached.type !== "delete") return null;
        const count = operation.returnPrevious ? cached.deleted : 0;
        const previous = yield* this.previous(operation, count);
        this.changed.push(operation);
        return previous && { ...cached, previous };
      }
      case "get": {
        if (cached.type !== "get") return null;
        // In a cached result, `more` is true if the original response contained items.
        if (!cached.more) return cached;
        const found = yield* this.query(operation);
        return found === null || found.items.length === 0 ? null : { ...cached, ...found };
      }
      case "increment":
        this.onPut(operation.key);
        return cached;
      case "txn": {
        const txn = cached.type === "txn" ? yield* this.txn(operation, cached) : null;
        return txn && { type: "txn", ...txn };
      }
      default:
        return unreachable(operation);
    }
  }

  private onPut(key: Key): void {
    this.changed.push({ key });
    this.written.push(key);
  }

  /** Reads the `count` keys that the next operation has replaced or deleted. */
  private *previous(range: KeyRange, count: number): IncrementalRead<readonly KeyValue[] | null> {
    if (count === 0) return [];
    const found = yield* this.query({ ...queryForRange(range), limit: count });
    return found?.items.length === count && !found.more ? found.items : null;
  }

  /** Runs a query on the state that the next operation saw. */
  private *query(query: Query): IncrementalRead<Items | null> {
    const { keyspace } = this;
    const { revision = this.before } = query;
    if (this.budget.spend(SEEK_STEPS)) yield;
    if (keyspace.problemAt(revision) !== null) return null;
    return yield* keyspace.pinned(revision, this.queryAt(query, revision));
  }

  private *queryAt(query: Query, revision: number): IncrementalRead<Items | null> {
    const { index } = this.keyspace;
    const seesOwnWrites = query.revision === undefined;
    const changed = seesOwnWrites ? this.changed : [];
    const written = seesOwnWrites ? this.written.filter((key) => isKeyInRange(key, query)) : [];
    const stepsPerKey = changed.length / RANGES_PER_STEP;
    const unchanged = new Selector(query);
    let steps = 0;
    yield* scan(index, { query, revision }, (version) => {
      steps += 1 + stepsPerKey;
      if (changed.some((range) => isKeyInRange(version.key, range))) return stepsPerKey;
      return unchanged.take(version) && unchanged.bytes <= this.bytesLeft ? stepsPerKey : null;
    });
    if (unchanged.bytes > this.bytesLeft) return null;
    if (this.budget.spend(steps)) yield;
    const own = written.flatMap((key) => index.at(key, this.cached.revision) ?? []);
    const { versions, bytes, more } = select(inKeyOrder([...unchanged.versions(), ...own]), query);
    this.bytesLeft -= bytes + versions.length * FIXED_RULES.readKeyBytes;
    if (this.bytesLeft < 0) return null;
    const items: KeyValue[] = [];
    for (const version of versions) {
      items.push(toResultItem(version, query));
      if (this.budget.spend(stepsForBytes(version.key.length + version.stored.length))) yield;
    }
    return { items, more: more || unchanged.more };
  }
}

function inKeyOrder(versions: readonly LiveVersion[]): readonly LiveVersion[] {
  return versions.toSorted((a, b) => compareKeys(a.key, b.key));
}

/** Whether the write has created a revision. */
function hasChangedKeys({ current, deleted, txn }: SuccessResult): boolean {
  return current !== null || deleted > 0 || (txn?.results.some(isChange) ?? false);
}

function isChange(result: OperationResult): boolean {
  if (result.type === "txn") return result.results.some(isChange);
  return result.type === "delete" ? result.deleted > 0 : result.type !== "get";
}
