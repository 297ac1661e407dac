/**
 * Sorts rows by key in slices. It is a stable merge sort with offset-value codes: each row records
 * where its key differs from the key before it. Most comparisons need only these codes, and no
 * common prefix is scanned twice. Any n keys take n log n steps, plus a step for each byte.
 */
import type { IncrementalRead } from "./range.ts";
import type { Row } from "./row-pages.ts";
import type { Rows } from "./rows.ts";

/** Rows are visited in random order, at up to a microsecond each. */
const SLICE_ROWS = 1_024;
/** A code holds an offset and two bytes, each of which can also be the end of the key. */
const BYTE_BITS = 9;
/** The code of a repeated key. It is the highest, as long as keys have at most 8,000 bytes. */
const SAME_KEY = 2 ** 30 - 1;

/** Consecutive sorted runs. The first row of a run has the code 0. */
interface Runs {
  readonly order: Int32Array;
  readonly codes: Int32Array;
}

/** Compares the keys of two rows. */
export function compareRows(rows: Rows, [one, other]: readonly [Row, Row]): number {
  const at = rows.commonLength(one, other, 0);
  return rows.keyByte(one, at) - rows.keyByte(other, at);
}

/** Whether the sorted row at this index has the same key as the row before it. */
type IsRepeated = (index: number) => boolean;

/** Sorts `order` in place. Rows with equal keys keep their order. */
export function* sortByKey(rows: Rows, order: Int32Array): IncrementalRead<IsRepeated> {
  const { length } = order;
  let source: Runs = { order, codes: new Int32Array(length) };
  let target: Runs = { order: new Int32Array(length), codes: new Int32Array(length) };
  for (let width = 1; width < length; width *= 2) {
    yield* mergePairs(rows, [source, target], width);
    [source, target] = [target, source];
  }
  order.set(source.order);
  const { codes } = source;
  return (index) => codes[index] === SAME_KEY;
}

/** Merges runs of `width` rows. The codes at `left` and `right` refer to the last merged key. */
function* mergePairs(
  rows: Rows,
  [{ order, codes }, target]: readonly [Runs, Runs],
  width: number,
): IncrementalRead<void> {
  let [left, middle, right, end] = [0, 0, 0, 0];
  /** Compares the keys themselves. The later row gets a new code, relative to the earlier one. */
  const breakTie = (code: number): boolean => {
    const equalBytes = 2 * (code >> (2 * BYTE_BITS));
    const at = rows.commonLength(order[left] ?? 0, order[right] ?? 0, equalBytes);
    const leftCode = codeAt(rows, order[left] ?? 0, at);
    const rightCode = codeAt(rows, order[right] ?? 0, at);
    if (leftCode < rightCode) codes[left] = leftCode;
    else if (leftCode > rightCode) codes[right] = rightCode;
    else codes[right] = SAME_KEY;
    return leftCode >= rightCode;
  };
  const chooseLeft = (): boolean => {
    if (right === end) return true;
    if (left === middle) return false;
    const leftCode = codes[left] ?? 0;
    const rightCode = codes[right] ?? 0;
    if (leftCode !== rightCode) return leftCode > rightCode;
    return leftCode === SAME_KEY || breakTie(leftCode);
  };
  yield* visitRows(order, (_, index) => {
    if (index === end) {
      left = index;
      right = middle = Math.min(left + width, order.length);
      end = Math.min(middle + width, order.length);
    }
    const next = chooseLeft() ? left++ : right++;
    target.order[index] = order[next] ?? 0;
    target.codes[index] = codes[next] ?? 0;
  });
}

/** The code of a key that first differs from an earlier key at `at`. Higher codes sort first. */
function codeAt(rows: Rows, row: Row, at: number): number {
  const pair = at >> 1;
  const first = 255 - rows.keyByte(row, 2 * pair);
  const second = 255 - rows.keyByte(row, 2 * pair + 1);
  return ((pair + 1) << (2 * BYTE_BITS)) | (first << BYTE_BITS) | second;
}

/** Visits each row of a list, and yields after each slice. */
export function* visitRows(
  order: Int32Array,
  visit: (row: Row, index: number) => void,
): IncrementalRead<void> {
  for (let from = 0; from < order.length; from += SLICE_ROWS) {
    if (from > 0) yield;
    const to = Math.min(from + SLICE_ROWS, order.length);
    for (let index = from; index < to; index++) visit(order[index] ?? 0, index);
  }
}
