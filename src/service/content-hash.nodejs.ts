/** Hashes all keys at a revision, so that nodes can be compared. */
import { createHash } from "node:crypto";
import { ByteWriter } from "../lib/bytes.ts";
import type { Page } from "../core/kv/mvcc/range.ts";
import { keyValue } from "../core/kv/commands/result.ts";

/** The first hashed byte. Increment it when the key encoding changes. */
const FORMAT = 1;

/**
 * A SHA-256 over all keys in bytewise order, with their values and metadata. It does not depend on
 * the size of the pages, on compaction, or on the remaining time of leases.
 *
 * ```
 * 1 (u8), then of each key: key (sized), version, create_revision, mod_revision, lease (0: none)
 * (varints), value (sized)
 * ```
 */
export class ContentHash {
  readonly #hash = createHash("sha256").update(Uint8Array.of(FORMAT));

  add({ items }: Page): void {
    const out = new ByteWriter(64 * 1024);
    for (const item of items) keyValue.encode(out, item);
    this.#hash.update(out.finish());
  }

  /** Returns hexadecimal digits. Must be called last, and once. */
  finish(): string {
    return this.#hash.digest("hex");
  }
}
