/**
 * Reduces bytes to a short remainder with the same CRC-32C, 16 bytes at a time.
 *
 * A CRC is the remainder of a division by its polynomial, so a division by a multiple of that
 * polynomial does not change it. x^209 + x^144 + x^54 + x^39 + x^14 + 1 is such a multiple, and so
 * is its eighth power, whose terms are whole bytes apart. To divide by it takes five XORs for each
 * byte and no table. The loop is in WebAssembly, as JavaScript has no vector instructions.
 */

/** The distance in bytes from the polynomial's leading term to each other term. */
const DISTANCES = [65, 155, 170, 195, 209];
const REMAINDER_BYTES = 209;
const VECTOR_BYTES = 16;
/** Zero padding before and after the quotient. It must exceed the longest distance. */
const GAP_BYTES = 256;

/** For shorter inputs, the table-based CRC alone is faster. */
export const REDUCED_BYTES_MIN = 512;
/** Fits in the L1 cache, and holds a typical snapshot chunk. */
export const REDUCED_BYTES_MAX = 40 * 1024;

/**
 * Returns a short remainder. Its CRC with a zero initial register equals the CRC of `bytes` with
 * `seed`. The result is valid until the next call.
 */
export type Reducer = (bytes: Uint8Array, seed: number) => Uint8Array;

interface Exports {
  readonly memory: { readonly buffer: ArrayBuffer };
  /**
   * Sets `count` bytes from `target` on. Each is XORed with the bytes at DISTANCES before the
   * matching byte from `source + GAP_BYTES` on. `count` is rounded up to whole vectors.
   */
  readonly divide: (source: number, target: number, count: number) => void;
}

interface Engine {
  readonly Module: new (bytes: Uint8Array) => object;
  readonly Instance: new (module: object) => { readonly exports: Exports };
}

/** Returns null if WebAssembly SIMD is unavailable, as with `--jitless` or a very old CPU. */
export function createReducer(): Reducer | null {
  const exports = instantiate();
  if (exports === null) return null;
  const { divide } = exports;
  const memory = new Uint8Array(exports.memory.buffer);
  const words = new DataView(exports.memory.buffer);
  return (bytes, seed) => {
    const quotient = bytes.length - REMAINDER_BYTES;
    const count = quotient - (quotient % VECTOR_BYTES);
    const rest = bytes.length - count;
    const end = GAP_BYTES + count;
    const remainder = end + GAP_BYTES;
    memory.set(bytes, GAP_BYTES);
    words.setInt32(GAP_BYTES, words.getInt32(GAP_BYTES, true) ^ ~seed, true);
    // The remainder is computed from the quotient alone, so move the tail away and zero its place.
    memory.copyWithin(remainder, end, end + rest);
    memory.fill(0, end, remainder);
    divide(0, GAP_BYTES, count);
    divide(count, remainder, rest);
    return memory.subarray(remainder, remainder + rest);
  };
}

function instantiate(): Exports | null {
  // oxlint-disable-next-line no-restricted-globals
  const { WebAssembly: engine } = globalThis as unknown as { readonly WebAssembly?: Engine };
  if (engine === undefined) return null;
  try {
    return new engine.Instance(new engine.Module(moduleBytes())).exports;
  } catch {
    // WebAssembly SIMD is unavailable, or the process's address space is limited.
    return null;
  }
}

// The binary format of WebAssembly: https://webassembly.github.io/spec/core/binary/
const PREAMBLE = [0x00, 0x61, 0x73, 0x6d, 1, 0, 0, 0];
const SECTION = { type: 1, function: 3, memory: 5, export: 7, code: 10 };
const EXPORTED = { function: 0, memory: 2 };
const TYPE = { function: 0x60, i32: 0x7f, none: 0x40 };
const OP = {
  loop: 0x03,
  end: 0x0b,
  brIf: 0x0d,
  localGet: 0x20,
  localSet: 0x21,
  i32Const: 0x41,
  i32GtS: 0x4a,
  i32Add: 0x6a,
  i32Sub: 0x6b,
  vector: 0xfd,
};
const VECTOR_OP = { load: 0x00, store: 0x0b, xor: 0x51 };

function moduleBytes(): Uint8Array {
  const parameters = list([[TYPE.i32], [TYPE.i32], [TYPE.i32]]);
  const onePage = [1, 1, 1];
  const noLocals = list([]);
  return Uint8Array.from([
    ...PREAMBLE,
    ...section(SECTION.type, [[TYPE.function, ...parameters, ...list([])]]),
    ...section(SECTION.function, [[0]]),
    ...section(SECTION.memory, [onePage]),
    ...section(SECTION.export, [
      [...name("divide"), EXPORTED.function, 0],
      [...name("memory"), EXPORTED.memory, 0],
    ]),
    ...section(SECTION.code, [sized([...noLocals, ...divideCode(), OP.end])]),
  ]);
}

function divideCode(): number[] {
  const [source, target, count] = [0, 1, 2];
  const get = (local: number) => [OP.localGet, local];
  const access = (op: number, offset: number) => [OP.vector, op, 0, ...leb128(offset)];
  const load = (local: number, offset: number) => [get(local), access(VECTOR_OP.load, offset)];
  const step = (local: number, op: number) => {
    return [...get(local), OP.i32Const, VECTOR_BYTES, op, OP.localSet, local];
  };
  const terms = DISTANCES.toReversed().flatMap((distance) => {
    return [...load(source, GAP_BYTES - distance), [OP.vector, VECTOR_OP.xor]];
  });
  return [
    [OP.loop, TYPE.none],
    get(target),
    ...load(target, 0),
    ...terms,
    access(VECTOR_OP.store, 0),
    step(source, OP.i32Add),
    step(target, OP.i32Add),
    step(count, OP.i32Sub),
    [...get(count), OP.i32Const, 0, OP.i32GtS, OP.brIf, 0],
    [OP.end],
  ].flat();
}

function section(id: number, items: readonly number[][]): number[] {
  return [id, ...sized(list(items))];
}

function list(items: readonly number[][]): number[] {
  return [...leb128(items.length), ...items.flat()];
}

function name(text: string): number[] {
  return sized(Array.from(text, (letter) => letter.charCodeAt(0)));
}

function sized(bytes: readonly number[]): number[] {
  return [...leb128(bytes.length), ...bytes];
}

function leb128(value: number): number[] {
  return value < 0x80 ? [value] : [(value & 0x7f) | 0x80, ...leb128(value >>> 7)];
}
