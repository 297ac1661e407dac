/** Limits that can change while a node runs, such as those that follow the size of its disk. */

/** A constant, or a function that returns the current value. A spread would freeze a getter. */
export type Limit = number | (() => number);

export function currentValue(limit: Limit): number {
  return typeof limit === "number" ? limit : limit();
}
