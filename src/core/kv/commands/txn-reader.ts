/**
 * Runs read-only transactions. They bypass the log, so the read budget does not apply: they run in
 * slices at one revision, like any other read.
 */
import { AssertionError } from "../../../lib/assert.ts";
import { toResultItem, type RangeResult } from "../mvcc/selection.ts";
import { type Compare, evaluateComparison } from "./compare.ts";
import type { Keyspace } from "../mvcc/keyspace.ts";
import type { Txn } from "./operation.ts";
import { type KeyRange, type Query, queryForRange } from "../mvcc/query.ts";
import {
  type IncrementalRead,
  readQuery,
  scan,
  SliceBudget,
  stepsForBytes,
} from "../mvcc/range.ts";
import type { OperationResult, TxnResult } from "./result.ts";
import { FIXED_RULES } from "../rules.ts";
import type { TxnProblem } from "./txn.ts";
import type { KeyValue } from "../mvcc/version.ts";

/** The cost of seeking to a range, in steps. */
export const SEEK_STEPS = 16;

/** Reads one transaction. The caller must keep its revision pinned. */
export class TxnReader {
  private readonly keyspace: Keyspace;
  private readonly revision: number;
  private readonly budget = new SliceBudget();
  private bytesLeft: number;

  /** `bytesMax` limits the size of the result, counted as in `ReadBudget`. */
  constructor(keyspace: Keyspace, bytesMax: number) {
    this.keyspace = keyspace;
    this.revision = keyspace.revision;
    this.bytesLeft = bytesMax;
  }

  *read({ compares, success, failure }: Txn): IncrementalRead<TxnResult | TxnProblem> {
    let succeeded = true;
    for (const compare of compares) succeeded &&= yield* this.holds(compare);
    const results: OperationResult[] = [];
    for (const operation of succeeded ? success : failure) {
      const { type } = operation;
      if (type !== "txn" && type !== "get")
        throw new AssertionError("a read-only transaction contains a write");
      const result = yield* type === "txn" ? this.read(operation) : this.get(operation);
      if (typeof result === "string") return result;
      results.push("results" in result ? { type: "txn", ...result } : { type: "get", ...result });
    }
    return { succeeded, results };
  }

  private *holds(compare: Compare): IncrementalRead<boolean> {
    if (this.isSliceDone(compare)) yield;
    const read = { query: queryForRange(compare), revision: this.revision };
    const lengthMax = compare.target === "value" ? compare.value.length : 0;
    let isTrue = evaluateComparison(compare, null);
    let steps = 0;
    yield* scan(this.keyspace.index, read, (version) => {
      isTrue = evaluateComparison(compare, version);
      const taken = stepsForBytes(Math.min(lengthMax, version.stored.length));
      steps += taken;
      return isTrue ? taken : null;
    });
    if (this.budget.spend(steps)) yield;
    return isTrue;
  }

  private *get(query: Query): IncrementalRead<RangeResult | TxnProblem> {
    // These queries can cost more than the current key count suggests.
    const isCostly = query.revision !== undefined || query.order?.by === "value";
    if (this.isSliceDone(query) || (isCostly && query.end !== undefined)) yield;
    const { keyspace } = this;
    const { revision = this.revision } = query;
    const slices = readQuery(keyspace.index, { query, revision, bytesMax: this.bytesLeft });
    if (revision > this.revision) return "REVISION_IN_FUTURE";
    const problem = revision === this.revision ? null : keyspace.problemAt(revision);
    if (problem !== null) return problem;
    const found = yield* revision === this.revision ? slices : keyspace.pinned(revision, slices);
    if (found === null) return "TXN_TOO_LARGE";
    this.bytesLeft -= found.bytes + found.versions.length * FIXED_RULES.readKeyBytes;
    if (this.bytesLeft < 0) return "TXN_TOO_LARGE";
    const items: KeyValue[] = [];
    for (const version of found.versions) {
      items.push(toResultItem(version, query));
      if (this.budget.spend(stepsForBytes(version.key.length + version.stored.length))) yield;
    }
    return { items, count: found.count, more: found.more };
  }

  /** Charges for a range. Small ranges never yield by themselves, but there may be thousands. */
  private isSliceDone(range: KeyRange): boolean {
    const count = range.end === undefined ? 1 : this.keyspace.sumsOf(range).count;
    return this.budget.spend(SEEK_STEPS + count);
  }
}
