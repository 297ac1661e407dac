/** Decodes the Huffman code of HPACK (RFC 7541, appendix B), four bits at a time. */
import { byteString } from "../../lib/bytes.ts";
import { ConnectionError, ErrorCode } from "./protocol.ts";

/**
 * The code length in bits of each byte and of EOS. The code is canonical, so the lengths define it.
 */
const LENGTHS = [
  13, 23, 28, 28, 28, 28, 28, 28, 28, 24, 30, 28, 28, 30, 28, 28, 28, 28, 28, 28, 28, 28, 30, 28,
  28, 28, 28, 28, 28, 28, 28, 28, 6, 10, 10, 12, 13, 6, 8, 11, 10, 10, 8, 11, 8, 6, 6, 6, 5, 5, 5,
  6, 6, 6, 6, 6, 6, 6, 7, 8, 15, 6, 12, 10, 13, 6, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7,
  7, 7, 7, 7, 7, 7, 8, 7, 8, 13, 19, 13, 14, 6, 15, 5, 6, 5, 6, 5, 6, 6, 6, 5, 7, 7, 6, 6, 6, 5, 6,
  7, 6, 5, 5, 6, 7, 7, 7, 7, 7, 15, 11, 14, 13, 28, 20, 22, 20, 20, 22, 22, 22, 23, 22, 23, 23, 23,
  23, 23, 24, 23, 24, 24, 22, 23, 24, 23, 23, 23, 23, 21, 22, 23, 22, 23, 23, 24, 22, 21, 20, 22,
  22, 23, 23, 21, 23, 22, 22, 24, 21, 22, 23, 23, 21, 21, 22, 21, 23, 22, 23, 23, 20, 22, 22, 22,
  23, 22, 22, 23, 26, 26, 20, 19, 22, 23, 22, 25, 26, 26, 26, 27, 27, 26, 24, 25, 19, 21, 26, 27,
  27, 26, 27, 24, 21, 21, 26, 26, 28, 27, 27, 27, 20, 24, 20, 21, 22, 21, 21, 23, 22, 22, 25, 25,
  24, 24, 26, 23, 26, 27, 26, 26, 27, 27, 27, 27, 27, 28, 27, 27, 27, 27, 27, 26, 30,
];
const EOS = 256;
const LENGTH_MAX = 30;
const PADDING_BITS_MAX = 7;

/** A state is an inner node of the code's tree. 257 symbols have 256 of them; 0 is the root. */
const STATES = 256;
/** A transition has the next state in its lowest byte, a symbol in the next, and these flags. */
const EMITS = 1 << 16;
const FAILS = 1 << 17;

/** The two children of each inner node: another node, or `~symbol`. */
function buildTree(): Int16Array {
  const children = new Int16Array(2 * STATES);
  let nodes = 1;
  let code = 0;
  for (let length = 1; length <= LENGTH_MAX; length++) {
    code *= 2;
    for (let symbol = 0; symbol <= EOS; symbol++) {
      if (LENGTHS[symbol] !== length) continue;
      let node = 0;
      for (let bit = length - 1; bit > 0; bit--) {
        const edge = 2 * node + ((code >>> bit) & 1);
        node = children[edge] ||= nodes++;
      }
      children[2 * node + (code & 1)] = ~symbol;
      code += 1;
    }
  }
  return children;
}

/** No code is shorter than five bits, so four bits complete at most one symbol. */
function transitionOf(tree: Int16Array, state: number, nibble: number): number {
  let node = state;
  let emitted = 0;
  for (let bit = 3; bit >= 0; bit--) {
    node = tree[2 * node + ((nibble >> bit) & 1)] ?? 0;
    if (node === ~EOS) return FAILS;
    if (node >= 0) continue;
    emitted = EMITS | (~node << 8);
    node = 0;
  }
  return emitted | node;
}

/** A string may end after up to seven bits of the code of EOS, which are all ones. */
function finalStates(tree: Int16Array): Uint8Array {
  const isFinal = new Uint8Array(STATES);
  for (let bits = 0, node = 0; bits <= PADDING_BITS_MAX; bits++) {
    isFinal[node] = 1;
    node = tree[2 * node + 1] ?? 0;
  }
  return isFinal;
}

const TREE = buildTree();
const IS_FINAL = finalStates(TREE);
const TRANSITIONS = new Int32Array(16 * STATES).map((_, at) =>
  transitionOf(TREE, at >> 4, at & 15),
);
/** A reusable buffer for decoding. Longer strings allocate their own. */
const SCRATCH = new Uint8Array(1_024);

/** Returns a byte string. Throws ConnectionError. */
export function decodeHuffman(bytes: Uint8Array, start: number, end: number): string {
  const lengthMax = 2 * (end - start);
  const out = lengthMax <= SCRATCH.length ? SCRATCH : new Uint8Array(lengthMax);
  let length = 0;
  let state = 0;
  let flags = 0;
  for (let at = start; at < end; at++) {
    const byte = bytes[at] ?? 0;
    const high = TRANSITIONS[(state << 4) | (byte >> 4)] ?? FAILS;
    if ((high & EMITS) !== 0) out[length++] = high >> 8;
    const low = TRANSITIONS[((high & 0xff) << 4) | (byte & 15)] ?? FAILS;
    if ((low & EMITS) !== 0) out[length++] = low >> 8;
    state = low & 0xff;
    flags |= high | low;
  }
  if ((flags & FAILS) !== 0 || IS_FINAL[state] === 0) {
    throw new ConnectionError(ErrorCode.compression, "invalid Huffman code");
  }
  return byteString(out, 0, length);
}
