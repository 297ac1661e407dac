/** Finds the oldest entry in a node's log segments, without reading the rest of them. */
import { decodeBatch, readHead } from "../core/storage/batch.ts";
import type { Disk } from "../core/storage/disk.ts";
import { SECTOR_BYTES } from "../core/storage/sector.ts";
import { segmentName } from "../core/storage/segment.ts";
import type { Wal } from "../core/storage/wal.ts";
import type { Clock } from "../lib/clock.ts";
import type { EntryId } from "./archive-format.ts";

/** Resolves to null if there is none, or its segment is damaged or was removed meanwhile. */
export async function readOldestEntry(
  { disk, wal }: { readonly disk: Disk; readonly wal: Pick<Wal, "durable" | "write"> },
  clock: Clock,
): Promise<EntryId | null> {
  // The log repairs its files before its first write.
  await new Promise<void>((resolve) => wal.write(null, () => clock.defer(resolve)));
  const segment = wal.durable.find(({ lastIndex }) => lastIndex > 0);
  if (segment === undefined) return null;
  const name = segmentName(segment.sequence);
  const read = (offset: number, length: number): Promise<Uint8Array | null> =>
    new Promise((resolve) => {
      // Reading a removed file would be a fatal disk error.
      const isPresent = wal.durable.some(({ sequence }) => sequence === segment.sequence);
      if (!isPresent || !disk.list().includes(name)) return resolve(null);
      disk.readAt(name, { offset, length }, (bytes) => {
        clock.defer(() => resolve(bytes.length < length ? null : bytes));
      });
    });
  for (let offset = 0; offset < segment.bytes; ) {
    const sector = await read(offset, SECTOR_BYTES);
    const head = sector && readHead(sector, { segment: segment.sequence, offset, chain: null });
    if (head === null || head.end > segment.bytes) return null;
    const bytes = await read(offset, head.end - offset);
    const batch = bytes && decodeBatch(bytes, head);
    if (batch === null) return null;
    const [entry] = batch.entries;
    if (entry !== undefined) return { index: entry.index, term: entry.term, time: entry.time };
    offset = head.end;
  }
  return null;
}
