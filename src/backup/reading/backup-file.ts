/** Decrypts and decodes one backup, and explains what can go wrong with that. */
import type { Readable } from "node:stream";
import { isBolt } from "../../etcd/files/bolt-format.ts";
import { openFile, spoolToTempFile } from "../../etcd/files/files.ts";
import { UnsupportedError } from "../../etcd/files/limit-violations.ts";
import { MalformedError, NewerFormatError } from "../../lib/bytes.ts";
import { describeFsError } from "../../core/storage/files.nodejs.ts";
import { type BackupTarget, pathOf, type StoredBackup } from "../targets/target.ts";
import { OperatorError } from "../../lib/operator-error.ts";
import { decodeBackup } from "./backup-bytes.ts";
import type { BackupContent, ReadBackupOptions } from "./backup-content.ts";
import { identitiesOf } from "./decryption.ts";
import { readEtcdBackup } from "./etcd-backup.ts";

/** Reads a backup of a location. Rejects as `readSource` does. */
export async function readStored(
  target: BackupTarget,
  { name }: StoredBackup,
  options: ReadBackupOptions,
): Promise<BackupContent> {
  const file = pathOf(target, name);
  return readSource({ file, bytes: await explained(file, () => target.read(name)) }, options);
}

/** Rejects with OperatorError if the backup cannot be read, or is damaged. */
export function readSource(
  { file, bytes, fileBytes }: Source,
  options: ReadBackupOptions,
): Promise<BackupContent> {
  return explained(file, async () => {
    const { start, pieces, isEncrypted } = await identitiesOf(options).open(bytes, file);
    const plainBytes = isEncrypted ? undefined : fileBytes;
    if (!isBolt(start)) return { file, ...(await decodeBackup(pieces, file, plainBytes)) };
    // A bbolt database needs random access, so a stream is first copied to a file.
    const isSeekable = plainBytes !== undefined;
    if (isSeekable) bytes.destroy();
    const source = isSeekable ? openFile(file) : await spoolToTempFile(pieces);
    return { file, ...(await readEtcdBackup(source, options)) };
  });
}

/** Converts the errors of reading `file` to OperatorError. */
export async function explained<Result>(
  file: string,
  read: () => Promise<Result>,
): Promise<Result> {
  try {
    return await read();
  } catch (cause) {
    if (cause instanceof OperatorError) throw cause;
    if (cause instanceof UnsupportedError || cause instanceof NewerFormatError) {
      throw new OperatorError(`cannot restore ${file}: ${cause.message}`, { cause });
    }
    if (!(cause instanceof MalformedError)) {
      throw new OperatorError(`cannot read ${file}: ${describeFsError(cause)}`, { cause });
    }
    throw new OperatorError(
      `${file} is damaged or incomplete (${cause.message}): nothing was restored; ` +
        "take another backup",
      { cause },
    );
  }
}

export interface Source {
  readonly file: string;
  readonly bytes: Readable;
  /** The size, if the source is a regular file. Such a file allows random access. */
  readonly fileBytes?: number;
}
