/** Opens the backup target given by `--backup-to`. */
import type { LookupFunction } from "node:net";
import { OperatorError } from "../../lib/operator-error.ts";
import type { BackupTarget } from "./target.ts";

/** Opens the target of a node, or returns null if it has none. Rejects with OperatorError. */
export async function openBackupTarget(
  settings: {
    readonly backupTo: string | null;
    readonly backupRecipient: readonly string[];
  },
  lookup?: LookupFunction,
): Promise<BackupTarget | null> {
  const { backupTo, backupRecipient: recipients } = settings;
  if (backupTo === null) {
    if (recipients.length === 0) return null;
    throw new OperatorError(
      "--backup-recipient needs --backup-to: it encrypts only what goes there",
    );
  }
  const target = await openTarget(backupTo, lookup);
  if (recipients.length === 0) return target;
  return (await import("./encryption.ts")).encryptedTarget(target, recipients);
}

/** Opens a folder, or a target such as `s3://bucket/prefix`. Rejects with OperatorError. */
export async function openTarget(text: string, lookup?: LookupFunction): Promise<BackupTarget> {
  // Imported lazily, because most nodes and commands need at most one kind of target.
  if (isS3(text)) return (await import("./s3-target.ts")).openS3(text, undefined, lookup);
  return new (await import("./folder-target.ts")).FolderTarget(text);
}

/** Whether both name one place, however they are spelled. Rejects with OperatorError. */
export async function isSameLocation(one: string, other: string): Promise<boolean> {
  const [first, second] = await Promise.all([openTarget(one), openTarget(other)]);
  return first.text === second.text && first.query === second.query;
}

export function isS3(text: string): boolean {
  return text.startsWith("s3://");
}

/** Splits an S3 URL into that of its folder and a name, which is empty if there is none. */
export function splitObject(url: string): readonly [folder: string, name: string] {
  const [, folder = "", name = "", query = ""] =
    /^(s3:\/\/[^?]+)\/([^/?]+)(\?.*)?$/.exec(url) ?? [];
  return [folder + query, name];
}
