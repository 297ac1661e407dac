/** Tests with many generated inputs try a sample in `make test`, and all in `make test-full`. */

export const IS_THOROUGH = process.env["TEST_THOROUGH"] === "true";

/** Selects a count or a list of inputs, depending on whether this is a thorough run. */
export function sized<Size>(usual: Size, thorough: Size): Size {
  return IS_THOROUGH ? thorough : usual;
}

/** Every `step`-th item. Tests that share a list cover more of it with different offsets. */
export function sampled<Item>(items: readonly Item[], step: number, offset = 0): readonly Item[] {
  return IS_THOROUGH ? items : items.filter((_, at) => (at + offset) % step === 0);
}
