/** `quorate inspect` for a backup: reads all of it, and prints a summary. */
import { closeSync, openSync, readSync, statSync } from "node:fs";
import { isS3 } from "../../backup/targets/open-target.ts";
import { refuseOtherFiles } from "../../backup/reading/backup-bytes.ts";
import { readStore } from "../../backup/reading/read-store.ts";
import { isDamage } from "../../backup/reading/replay.ts";
import { reasonOf } from "../../backup/targets/target.ts";
import { formatTime } from "../../lib/time.nodejs.ts";
import { CommandError, EXIT } from "../exit.ts";
import type { Output } from "../output/output.ts";
import { warn } from "../session.ts";
import { formatLocalTime } from "../arguments/times.ts";
import { pluralize } from "../output/units.ts";
import { oneLine } from "../../lib/text.ts";

/**
 * Whether the file starts like a backup, or like an encrypted one. Throws OperatorError for a file
 * that is easily mistaken for one.
 */
export function isBackupFile(path: string): boolean {
  if (isS3(path)) return true;
  if (statSync(path, { throwIfNoEntry: false })?.isFile() !== true) return false;
  const start = Buffer.alloc(4);
  const file = openSync(path, "r");
  readSync(file, start);
  closeSync(file);
  refuseOtherFiles(start, path);
  return ["QSNP", "age-", "----"].includes(start.toString("latin1"));
}

export async function inspectBackup(
  path: string,
  identityFile: string | undefined,
  output: Output,
): Promise<void> {
  const { store, time } = await readStore(path, undefined, { identityFile, onWarning: warn }).catch(
    (error: unknown) => {
      if (!isDamage(error)) throw error;
      throw new CommandError(`${path} is damaged or incomplete: ${reasonOf(error.cause)}`, EXIT.no);
    },
  );
  const { revision, compactRevision, liveKeys: keys } = store;
  const when = time === null ? "" : `, as of ${formatLocalTime(time)}`;
  output.print(
    oneLine(`${path} is intact: revision ${revision}, ${pluralize(keys, "key")}${when}.`),
    {
      type: "backup",
      revision,
      compact_revision: compactRevision,
      keys,
      time: time === null ? null : formatTime(time),
    },
  );
}
