/** What a file to import holds. */

/** A key, or the reason why one cannot be taken. */
export type Found = FoundKey | { readonly leftOut: string };

export interface FoundKey {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  /** Without it, the key lives until it is deleted. */
  readonly ttlMs?: number;
  /** Says what the file has about this key that is not imported. */
  readonly warning?: string;
}

/** Reads one format. `source` names the file. Throws InputError if the whole file is unusable. */
export type DumpReader = (bytes: AsyncIterable<Uint8Array>, source: string) => AsyncIterable<Found>;
