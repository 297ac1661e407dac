/** Keeps a push from uploading the files that Git ignores, which often hold secrets. */
import { CommandError, EXIT } from "../exit.ts";
import { pluralize } from "../output/units.ts";
import type { Folder } from "./folder.ts";
import { GitIgnore } from "./git-ignore.ts";
import type { FolderContent } from "./push-source.ts";

const NAMED_FILES_MAX = 5;

/** The rules apply even if `--exclude` leaves their own file out. Throws CommandError. */
export function refuseIgnoredFiles(folder: Folder, { files, targets }: FolderContent): void {
  const git = new GitIgnore(folder);
  const ignored = [...files.keys()].filter((name) => {
    const target = targets.get(name);
    return git.ignores(name) || (target !== undefined && git.ignores(target));
  });
  if (ignored.length === 0) return;
  const names = ignored.slice(0, NAMED_FILES_MAX).map((name) => folder.display(name));
  const problem = `Git ignores ${pluralize(ignored.length, "file")} of this push`;
  const advice = "leave such files out with --exclude, or push them with --include-ignored";
  throw new CommandError(`${problem}, such as ${names.join(", ")}: ${advice}`, EXIT.failed);
}
