/** Opens the backup target given by `--backup-to`. */
import type { BackupTarget } from "./target.ts";

/** Opens a folder, or a target such as `s3://bucket/prefix`. Rejects with StartError. */
export async function openTarget(text: string): Promise<BackupTarget> {
  // Imported lazily, because most nodes and commands need at most one kind of target.
  if (isS3(text)) return (await import("./s3-target.ts")).openS3(text);
  return new (await import("./folder-target.ts")).FolderTarget(text);
}

export function isS3(text: string): boolean {
  return text.startsWith("s3://");
}
