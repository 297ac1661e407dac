/** Finds the target that the text of `--backup-to` names. */
import type { BackupTarget } from "./target.ts";

/** Opens a folder, or a target such as `s3://bucket/prefix`. Rejects with StartError. */
export async function openTarget(text: string): Promise<BackupTarget> {
  // Each is imported here, as most nodes and commands need none or one of them.
  if (isS3(text)) return (await import("./s3-target.ts")).openS3(text);
  return new (await import("./folder-target.ts")).FolderTarget(text);
}

export function isS3(text: string): boolean {
  return text.startsWith("s3://");
}
