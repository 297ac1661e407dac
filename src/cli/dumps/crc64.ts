/** The checksum of RDB files: CRC-64/Jones, reflected. It works on 32-bit halves, for speed. */

const POLYNOMIAL = 0x95ac9329ac4bc9b5n;
const TABLE = Array.from({ length: 256 }, (_, byte) => {
  let crc = BigInt(byte);
  for (let bit = 0; bit < 8; bit++) crc = (crc >> 1n) ^ ((crc & 1n) * POLYNOMIAL);
  return crc;
});
const LOW = Int32Array.from(TABLE, (crc) => Number(BigInt.asIntN(32, crc)));
const HIGH = Int32Array.from(TABLE, (crc) => Number(BigInt.asIntN(32, crc >> 32n)));

/** Continues the checksum `crc`, which starts at 0, over more bytes. */
export function crc64(crc: bigint, bytes: Uint8Array): bigint {
  let low = Number(BigInt.asIntN(32, crc));
  let high = Number(BigInt.asIntN(32, crc >> 32n));
  // An iterator would allocate an object for each byte until V8 has optimized the function.
  for (let at = 0; at < bytes.length; at++) {
    const index = (low ^ (bytes[at] ?? 0)) & 0xff;
    low = ((low >>> 8) | (high << 24)) ^ (LOW[index] ?? 0);
    high = (high >>> 8) ^ (HIGH[index] ?? 0);
  }
  return (BigInt(high >>> 0) << 32n) | BigInt(low >>> 0);
}
