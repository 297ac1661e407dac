/** Keeps a push from uploading the files that Git ignores, which often hold secrets. */
import { readFileSync, statSync } from "node:fs";
import type { Ignore } from "ignore";
import { VALUE_BYTES_MAX } from "../../core/kv/mvcc/key.ts";
import { byteStringToText } from "../../lib/buffer.nodejs.ts";
import { decodeLeniently } from "../../lib/text.nodejs.ts";
import { CommandError, EXIT } from "../exit.ts";
import { pluralize } from "../units.ts";
import { type Folder, parentOf } from "./folder.ts";
import type { FolderContent } from "./push-source.ts";

const RULES_FILE = ".gitignore";
const NAMED_FILES_MAX = 5;
/** By default, Git ignores case where the file system does. */
const OPTIONS = { ignorecase: process.platform === "darwin", allowRelativePaths: true } as const;

/** Rejects with CommandError or InputError. */
export async function refuseIgnoredFiles(folder: Folder, content: FolderContent): Promise<void> {
  const rules = new Map<string, Ignore>();
  for (const parent of content.folders) {
    const text = readRules(folder, parent + RULES_FILE);
    if (text === null) continue;
    const { default: ignore } = await import("ignore");
    rules.set(parent, ignore(OPTIONS).add(text));
  }
  if (rules.size === 0) return;
  const ignoredFolders = new Set<string>();
  const isIgnored = (name: string): boolean =>
    ignoredFolders.has(parentOf(name)) || matchesRules(name, rules);
  // Each folder precedes its content.
  for (const name of content.folders) if (name !== "" && isIgnored(name)) ignoredFolders.add(name);
  const ignored = [...content.files.keys()].filter(isIgnored);
  if (ignored.length === 0) return;
  const names = ignored.slice(0, NAMED_FILES_MAX).map((name) => folder.display(name));
  const problem = `a ${RULES_FILE} names ${pluralize(ignored.length, "file")} of this push`;
  const advice = "leave such files out with --exclude, or push them with --include-ignored";
  throw new CommandError(`${problem}, such as ${names.join(", ")}: ${advice}`, EXIT.failed);
}

/** The rules apply even if `--exclude` leaves their own file out. Returns null without the file. */
function readRules(folder: Folder, name: string): string | null {
  const path = folder.pathOf(name);
  try {
    const stats = statSync(path, { throwIfNoEntry: false });
    if (stats?.isFile() !== true) return null;
    if (stats.size > VALUE_BYTES_MAX) {
      const text = `${folder.display(name)} is too large: shorten it, or add --include-ignored`;
      throw new CommandError(text, EXIT.failed);
    }
    // Git accepts any bytes, so a comment in another encoding is no error.
    return decodeLeniently(readFileSync(path), folder.display(name)).replace(/\r/g, "\n");
  } catch (error) {
    const { message } = folder.failure("read", name, error);
    throw new CommandError(`${message}; fix it, or add --include-ignored`, EXIT.failed);
  }
}

/** As in Git, the nearest file with a matching rule decides. */
function matchesRules(name: string, rules: ReadonlyMap<string, Ignore>): boolean {
  for (let parent = parentOf(name); ; parent = parentOf(parent)) {
    const verdict = rules.get(parent)?.test(byteStringToText(name.slice(parent.length)));
    if (verdict?.ignored || verdict?.unignored) return verdict.ignored;
    if (parent === "") return false;
  }
}
