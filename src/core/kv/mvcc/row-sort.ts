/** Sorts rows by key in slices. It is a stable radix sort. */
import type { IncrementalRead } from "./range.ts";
import type { Row } from "./row-pages.ts";
import type { Rows } from "./rows.ts";

/** Up to this many rows are sorted by comparisons, which is faster than counting 257 buckets. */
const FEW_ROWS = 64;
/** Rows are visited in random order, at up to a microsecond each. */
const SLICE_ROWS = 1_024;
/** One bucket for each byte, after the bucket of the keys that have ended. */
const BUCKETS = 257;

/** Rows that are yet to be sorted. Their keys have a common prefix of `depth` bytes. */
interface Part {
  readonly order: Int32Array;
  readonly depth: number;
}

/** Compares the keys of two rows, which are equal before `depth`. */
export function compareRows(rows: Rows, [one, other]: readonly [Row, Row], depth = 0): number {
  const at = rows.commonLength(one, other, depth);
  return rows.keyByte(one, at) - rows.keyByte(other, at);
}

/** Sorts `order` in place. Rows with equal keys keep their order. */
export function* sortByKey(rows: Rows, order: Int32Array): IncrementalRead<void> {
  const parts: Part[] = [{ order, depth: 0 }];
  let steps = 0;
  for (let part = parts.pop(); part !== undefined; part = parts.pop()) {
    const { order: some, depth } = part;
    if (some.length > FEW_ROWS) parts.push(...(yield* distribute(rows, part)));
    else some.sort((a, b) => compareRows(rows, [a, b], depth) || a - b);
    steps += some.length;
    if (steps < SLICE_ROWS) continue;
    steps = 0;
    yield;
  }
}

/** Orders a part by the first byte in which its keys differ. Returns the unsorted buckets. */
function* distribute(rows: Rows, { order, depth }: Part): IncrementalRead<Part[]> {
  const [first = 0] = order;
  let at = Number.POSITIVE_INFINITY;
  yield* inSlices(order, (row) => {
    if (at > depth) at = Math.min(at, rows.commonLength(first, row, depth));
  });
  const bucketOf = new Uint16Array(order.length);
  const sizes = new Int32Array(BUCKETS);
  yield* inSlices(order, (row, index) => {
    const bucket = (bucketOf[index] = rows.keyByte(row, at) + 1);
    sizes[bucket] = (sizes[bucket] ?? 0) + 1;
  });
  const parts: Part[] = [];
  let end = 0;
  const next = sizes.map((size, bucket) => {
    if (bucket > 0 && size > 1)
      parts.push({ order: order.subarray(end, end + size), depth: at + 1 });
    end += size;
    return end - size;
  });
  yield* inSlices(order.slice(), (row, index) => {
    const bucket = bucketOf[index] ?? 0;
    const place = next[bucket] ?? 0;
    order[place] = row;
    next[bucket] = place + 1;
  });
  return parts;
}

/** Visits each row of a list, and yields after each slice. */
export function* inSlices(
  order: Int32Array,
  visit: (row: Row, index: number) => void,
): IncrementalRead<void> {
  for (let from = 0; from < order.length; from += SLICE_ROWS) {
    if (from > 0) yield;
    const to = Math.min(from + SLICE_ROWS, order.length);
    for (let index = from; index < to; index++) visit(order[index] ?? 0, index);
  }
}
