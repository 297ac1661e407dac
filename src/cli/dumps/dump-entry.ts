/** The types shared by the readers of import files. */

/** An entry of an import file: a key, or the reason why the entry is skipped. */
export type DumpEntry = DumpKey | { readonly skipped: string };

export interface DumpKey {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  /** If absent, the key does not expire. */
  readonly ttlMs?: number;
  /** Describes attributes of the key that are not imported. */
  readonly warning?: string;
}

/** Reads one format. `source` names the file. Throws InputError if the whole file is unusable. */
export type DumpReader = (
  bytes: AsyncIterable<Uint8Array>,
  source: string,
) => AsyncIterable<DumpEntry>;
