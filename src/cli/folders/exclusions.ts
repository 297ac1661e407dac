/** The globs of `--exclude`. */
import type { Minimatch } from "minimatch";
import { byteStringToText } from "../../lib/buffer.nodejs.ts";
import { quote } from "../../lib/text.ts";
import { Output } from "../output/output.ts";
import { Progress } from "../output/progress.ts";
import { segmentsOf } from "./names.ts";

/** Whether a name, or a folder above it, is excluded. A folder's name ends with a slash. */
export type IsExcluded = (name: string) => boolean;

type Warn = (text: string) => void;

/** A leading `!` or `#` is part of a name. */
const OPTIONS = { dot: true, nonegate: true, nocomment: true } as const;
/** A glob such as `secrets/`, which has a slash only at its end. `./` is the folder itself. */
const FOLDER_AT_ANY_DEPTH = /^(?!\.\/)[^/]+\/+$/;
const NAMED_FOLDERS_MAX = 10;

/** `warn` names the nested folders that only a glob such as `secrets/` excludes. */
export async function exclusionsOf(
  globs: readonly string[] | undefined,
  warn: Warn,
): Promise<IsExcluded> {
  if (globs === undefined) return () => false;
  const library = await import("minimatch");
  const compile = (glob: string): Minimatch =>
    new library.Minimatch(glob.replace(/^\.?\/+/, ""), OPTIONS);
  const atAnyDepth = globs.filter((glob) => !glob.includes("/")).map(compile);
  const fromFolder = globs.filter((glob) => glob.includes("/")).map(compile);
  const folderGlobs = globs
    .flatMap((glob) => library.braceExpand(glob))
    .filter((glob) => FOLDER_AT_ANY_DEPTH.test(glob))
    .map((glob) => new library.Minimatch(glob, { ...OPTIONS, nobrace: true }));
  const report = nestedFolderReporter(warn);
  return (name) => {
    const text = byteStringToText(name);
    let end = 0;
    return segmentsOf(text).some((segment) => {
      end += segment.length + 1;
      const path = text.slice(0, end);
      if (atAnyDepth.some((glob) => glob.match(segment))) return true;
      if (fromFolder.some((glob) => glob.match(path))) return true;
      const ofFolder = path.endsWith("/") && folderGlobs.find((glob) => glob.match(`${segment}/`));
      if (ofFolder) report(ofFolder.pattern, path);
      return Boolean(ofFolder);
    });
  };
}

/** Names each folder once, until there are too many. */
function nestedFolderReporter(warn: Warn): (glob: string, folder: string) => void {
  const progress = new Progress(new Output(process.stderr));
  const named = new Set<string>();
  return (glob, folder) => {
    if (named.size > NAMED_FOLDERS_MAX || named.has(folder)) return;
    named.add(folder);
    // A terminal may be showing a line of progress.
    progress.end();
    if (named.size > NAMED_FOLDERS_MAX) {
      warn(`--exclude leaves out more nested folders than these ${NAMED_FOLDERS_MAX}`);
    } else {
      const advice = "begin the glob with a slash to prevent that";
      warn(`--exclude ${quote(glob)} also leaves out ${folder}; ${advice}`);
    }
  };
}
