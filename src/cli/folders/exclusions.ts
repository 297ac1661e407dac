/** The globs of `--exclude`. */
import type { Minimatch } from "minimatch";
import { segmentsOf, textOfName } from "./names.ts";

/** Whether a name, or a folder above it, is excluded. A folder's name ends with a slash. */
export type IsExcluded = (name: string) => boolean;

/** A leading `!` or `#` is part of a name. */
const OPTIONS = { dot: true, nonegate: true, nocomment: true } as const;

export async function exclusionsOf(globs: readonly string[] = []): Promise<IsExcluded> {
  if (globs.length === 0) return () => false;
  const library = await import("minimatch");
  const compile = (glob: string): Minimatch =>
    new library.Minimatch(glob.replace(/^\.?\/+/, ""), OPTIONS);
  const atAnyDepth = globs.filter((glob) => !glob.includes("/")).map(compile);
  const fromFolder = globs.filter((glob) => glob.includes("/")).map(compile);
  return (name) => {
    const text = textOfName(name);
    let end = 0;
    return segmentsOf(text).some((segment) => {
      end += segment.length + 1;
      const path = text.slice(0, end);
      const isNamed = atAnyDepth.some((glob) => glob.match(segment));
      return isNamed || fromFolder.some((glob) => glob.match(path));
    });
  };
}
