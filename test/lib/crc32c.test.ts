/** Every implementation of the checksum computes CRC-32C. */
import { execFileSync } from "node:child_process";
import crc from "crc-32/crc32c.js";
import { expect, test } from "vitest";
import { byteStringToBytes } from "../../src/lib/bytes.ts";
import { crc32c } from "../../src/lib/crc32c.ts";
import { createReducer, REDUCED_BYTES_MAX } from "../../src/lib/crc32c-reducer.ts";
import { Prng } from "../support/prng.ts";

const random = new Prng("crc32c");
const noise = Uint8Array.from({ length: 3 * REDUCED_BYTES_MAX }, () => random.below(256));

test("CRC-32C matches the standard check value", () => {
  expect(crc32c(byteStringToBytes("123456789"))).toBe(0xe3069283);
});

test("the SIMD fast path matches the table-based CRC at any length and seed", () => {
  expect(createReducer()).not.toBeNull();
  const around = (length: number) => Array.from({ length: 80 }, (_, at) => length - 40 + at);
  const lengths = [512, 4096, REDUCED_BYTES_MAX, 2 * REDUCED_BYTES_MAX + 512].flatMap(around);
  for (const length of lengths) {
    const start = random.below(100);
    const bytes = noise.subarray(start, start + length);
    const seed = random.pick([0, 0xffff_ffff, crc32c(noise.subarray(0, start))]);
    expect(crc32c(bytes, seed), `${length} bytes`).toBe(crc.buf(bytes, seed) >>> 0);
  }
});

test("the CRC is the same in a process without WebAssembly", () => {
  const urlOf = (name: string) => JSON.stringify(new URL(`../../src/lib/${name}`, import.meta.url));
  // Node.js needs WebAssembly to load TypeScript, but keeps its own reference after the first file.
  const script = `await import(${urlOf("assert.ts")});
    delete globalThis.WebAssembly;
    const { crc32c } = await import(${urlOf("crc32c.ts")});
    process.stdout.write(String(crc32c(new Uint8Array(5000).fill(7))));`;
  const printed = execFileSync(process.execPath, ["--input-type=module", "--eval", script]);
  expect(Number(String(printed))).toBe(crc32c(new Uint8Array(5000).fill(7)));
});
