/**
 * Filler: sectors that are written ahead of the log, in log format 2. A batch that overwrites them
 * changes neither the size nor the blocks of its file, so the file system has no metadata to sync.
 *
 * Filler is not zeros, because zeros that follow a batch must remain evidence of damage. Each
 * sector holds "QWLF", its segment (8) and its offset (8), so a misplaced one is damage too.
 */
import { putU32, putU64 } from "../../lib/bytes.ts";
import { SECTOR_BYTES } from "./sector.ts";

/** How much filler is written at once. The next batch has to wait for that write. */
export const FILLER_BYTES = 64 * 1024;

/**
 * The start of a filler sector. It never equals a batch's tag, whose first and last bits are set.
 */
const MAGIC = 0x51574c46;
const expected = new Uint8Array(SECTOR_BYTES);

/** The filler of a segment from offset `from` to offset `to`. */
export function encodeFiller(segment: number, from: number, to: number): Uint8Array {
  const bytes = new Uint8Array(to - from);
  for (let offset = from; offset < to; offset += SECTOR_BYTES) {
    putSector(bytes.subarray(offset - from), segment, offset);
  }
  return bytes;
}

/** Whether `bytes`, which begin at `offset` in the segment, are whole sectors of filler. */
export function isFiller(bytes: Uint8Array, segment: number, offset: number): boolean {
  for (let start = 0; start < bytes.length; start += SECTOR_BYTES) {
    putSector(expected, segment, offset + start);
    for (let at = 0; at < SECTOR_BYTES; at++) if (bytes[start + at] !== expected[at]) return false;
  }
  return true;
}

function putSector(sector: Uint8Array, segment: number, offset: number): void {
  putU32(sector, 0, MAGIC);
  putU64(sector, 4, segment);
  putU64(sector, 12, offset);
}
