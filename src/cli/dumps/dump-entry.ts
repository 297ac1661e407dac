/** The types shared by the readers of import files. */

/**
 * An entry of an import file: a key, the reason why the entry is skipped, or a note that the file
 * itself lacks keys.
 */
export type DumpEntry = DumpKey | { readonly skipped: string } | { readonly omission: string };

export interface DumpKey {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  /** If absent, the key does not expire. */
  readonly ttlMs?: number;
  /** Describes attributes of the key that are not imported. */
  readonly warning?: string;
}

/**
 * The entries of a file in groups, because waiting for each entry costs more than decoding it. A
 * group may decode its entries on demand, but never throws. So a check of the file can ignore them.
 */
export type DumpEntries = AsyncIterable<Iterable<DumpEntry>>;

/** Reads one format. `source` names the file. Throws InputError if the whole file is unusable. */
export type DumpReader = (bytes: AsyncIterable<Uint8Array>, source: string) => DumpEntries;
