/** The bounded buffer for network input. */
import { expect, test } from "vitest";
import { InputBuffer } from "../../src/lib/input-buffer.ts";

test("the buffer grows with its content, and never beyond its limit", () => {
  const buffer = new InputBuffer(100);
  for (let byte = 0; byte < 100; byte++) {
    buffer.append(Uint8Array.of(byte));
    expect(buffer.capacity).toBeLessThanOrEqual(Math.min(100, 2 * buffer.length));
    expect([...buffer.bytes]).toEqual(Array.from({ length: byte + 1 }, (_, at) => at));
  }
  expect(() => buffer.append(Uint8Array.of(0))).toThrow("limit");
});

test("preallocating keeps the content, and avoids further allocations", () => {
  const sizes: number[] = [];
  const buffer = new InputBuffer(5, (length) => {
    sizes.push(length);
    return new Uint8Array(length);
  });
  buffer.append(Uint8Array.of(1));
  buffer.preallocate().append(Uint8Array.of(2, 3));
  buffer.preallocate().append(Uint8Array.of(4, 5));
  expect([[...buffer.bytes], sizes]).toEqual([
    [1, 2, 3, 4, 5],
    [2, 5],
  ]);
});
