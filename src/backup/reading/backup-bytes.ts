/** Decodes a backup from Quorate's API, or from the Snapshot RPC of an earlier release. */
import { createHash, type Hash } from "node:crypto";
import { KvStore } from "../../core/kv/store.ts";
import { MalformedError } from "../../lib/bytes.ts";
import type { SnapshotMeta } from "../../core/raft/types.ts";
import { SnapshotScanner } from "../../core/storage/snapshot-format.ts";
import { OperatorError } from "../../lib/operator-error.ts";

/** Files that are easily mistaken for a backup, by their first bytes in hexadecimal. */
const MISTAKEN_FORMATS: readonly (readonly [start: RegExp, advice: string])[] = [
  [/^1f8b08/, compressedWith("gzip", "zcat")],
  [/^28b52ffd/, compressedWith("zstd", "zstdcat")],
  [/^fd377a58/, compressedWith("xz", "xzcat")],
  [/^425a68/, compressedWith("bzip2", "bzcat")],
  [
    /^(efbbbf)?(0d|0a)*2d2d2d2d2d424547494e20414745/,
    "an armored file of age: pipe `age --decrypt --identity KEY FILE` into `quorate restore -`",
  ],
  [/^7b22/, "JSON: it may be an error response, an export, or base64 from etcd's JSON gateway"],
];

function compressedWith(format: string, reader: string): string {
  const advice = `decompress it, or pipe it through ${reader} into \`quorate restore -\``;
  return `compressed with ${format}: ${advice}`;
}

/**
 * Rejects with MalformedError for a damaged backup, and OperatorError for another kind of file.
 * `totalBytes` is the size of all pieces, if that is known.
 */
export async function decodeBackup(
  pieces: AsyncIterable<Buffer>,
  file: string,
  totalBytes?: number,
): Promise<{ readonly meta: SnapshotMeta; readonly store: KvStore }> {
  const store = new KvStore();
  const restorer = store.restorer();
  const trailer = new EtcdTrailer(totalBytes);
  const scanner = new SnapshotScanner({
    onChunk: (chunk) => restorer.feed(chunk),
    onTrailer: (bytes) => trailer.add(bytes),
  });
  let isFirst = true;
  for await (const piece of pieces) {
    if (isFirst) refuseOtherFiles(piece, file);
    isFirst = false;
    const before = trailer.length;
    scanner.push(piece);
    trailer.hashBackupBytes(piece.subarray(0, piece.length - (trailer.length - before)));
  }
  const meta = scanner.finish();
  trailer.check();
  restorer.commit();
  return { meta, store };
}

/** Throws OperatorError if the first bytes are those of a file that is mistaken for a backup. */
export function refuseOtherFiles(first: Buffer, file: string): void {
  const start = first.toString("hex", 0, 32);
  const [, advice] = MISTAKEN_FORMATS.find(([pattern]) => pattern.test(start)) ?? [];
  if (advice !== undefined) throw new OperatorError(`${file} is ${advice}`);
}

const BLOCK_BYTES = 512;
const SHA256_BYTES = 32;

/** The trailer from the Snapshot RPC: zero padding to a multiple of 512 bytes, then a SHA-256. */
class EtcdTrailer {
  /** Null if a file of this size cannot have a correct trailer, so that it needs no hashing. */
  readonly #hash: Hash | null;
  #coveredBytes = 0;
  #trailer = Buffer.alloc(0);

  constructor(totalBytes: number | undefined) {
    const isPossible = totalBytes === undefined || totalBytes % BLOCK_BYTES === SHA256_BYTES;
    this.#hash = isPossible ? createHash("sha256") : null;
  }

  get length(): number {
    return this.#trailer.length;
  }

  /** Adds bytes of the backup itself to the checksum. */
  hashBackupBytes(bytes: Uint8Array): void {
    this.#hash?.update(bytes);
    this.#coveredBytes += bytes.length;
  }

  /** Collects bytes that follow the backup. Throws MalformedError if there are too many. */
  add(bytes: Uint8Array): void {
    if (this.length + bytes.length >= BLOCK_BYTES + SHA256_BYTES) {
      throw new MalformedError("bytes after the end");
    }
    this.#trailer = Buffer.concat([this.#trailer, bytes]);
  }

  /** Throws MalformedError unless the trailer is absent or correct. */
  check(): void {
    if (this.length === 0) return;
    const padding = Buffer.alloc((BLOCK_BYTES - (this.#coveredBytes % BLOCK_BYTES)) % BLOCK_BYTES);
    const digest = this.#hash?.update(padding).digest();
    if (digest === undefined || !this.#trailer.equals(Buffer.concat([padding, digest]))) {
      throw new MalformedError("the bytes after the end are not its SHA-256 checksum");
    }
  }
}
