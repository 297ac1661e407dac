/**
 * Decides which files of a folder Git ignores. They often hold secrets, and have no other copy, so
 * a push refuses them and a pull does not delete them.
 *
 * The verdict is that of `git check-ignore --no-index` without global excludes. Unlike Git, this
 * also reads a rules file that is a link or is in UTF-16, and the rules inside a folder that is in
 * no repository. Paths and patterns are byte strings, because Git matches bytes.
 */
import { Buffer } from "node:buffer";
import { accessSync, constants, readFileSync, realpathSync, statSync } from "node:fs";
import { resolve } from "node:path";
import { getSystemErrorMessage } from "node:util";
import ignore, { type Ignore } from "ignore";
import { VALUE_BYTES_MAX } from "../../core/kv/mvcc/key.ts";
import { byteStringToText, textToByteString } from "../../lib/buffer.nodejs.ts";
import { InputError } from "../../lib/input-error.ts";
import { unlessRefused } from "../../lib/system.nodejs.ts";
import { decodeLeniently } from "../../lib/text.nodejs.ts";
import { displayValue } from "../output/display.ts";
import { CommandError, EXIT } from "../exit.ts";
import { type Folder, hasCode, parentOf } from "./folder.ts";
import { segmentsOf } from "./names.ts";

export const RULES_FILE = ".gitignore";

/** On macOS, Git ignores case and composes accents by default. */
const IS_MAC = process.platform === "darwin";
const OPTIONS = { ignorecase: IS_MAC, allowRelativePaths: true } as const;
/** A pattern such as `*` or `/*`, which names nothing in particular. */
const CATCH_ALL = /^[*/]+ *\r?$/;

/** Returns the content that replaces a rules file on disk, or null. */
export type ReplacedFile = (name: string) => Uint8Array | null;

/** Rules, and the path from the folder that they apply to down to the current folder. */
interface Scope {
  readonly rules: Rules;
  readonly path: string;
}

/** The scopes that apply in a folder, with the strongest first. Null if the folder is ignored. */
type Scopes = readonly Scope[] | null;

/** Reads each rules file when it is first needed, and does not notice later changes. */
export class GitIgnore {
  readonly #folder: Folder;
  readonly #replaced: ReplacedFile;
  readonly #scopes = new Map<string, Scopes>();

  constructor(folder: Folder, replaced: ReplacedFile = () => null) {
    this.#folder = folder;
    this.#replaced = replaced;
  }

  /** A folder's name ends with a slash. Throws CommandError. */
  ignores(name: string): boolean {
    const parent = parentOf(name);
    const scopes = this.#scopesOf(parent);
    return scopes === null || isIgnoredIn(scopes, name.slice(parent.length));
  }

  #scopesOf(name: string): Scopes {
    let scopes = this.#scopes.get(name);
    if (scopes === undefined) {
      scopes = name !== "" && this.ignores(name) ? null : this.#readScopes(name);
      this.#scopes.set(name, scopes);
    }
    return scopes;
  }

  #readScopes(name: string): Scope[] {
    const parent = parentOf(name);
    const inherited =
      name === ""
        ? outerScopesOf(this.#folder)
        : descend(this.#scopesOf(parent) ?? [], name.slice(parent.length));
    const own = ownScopesOf(this.#folder.root + name, this.#replaced(name + RULES_FILE));
    return [...own, ...inherited];
  }
}

/** The patterns of one file. */
class Rules {
  readonly #text: string;
  readonly #patterns: Ignore;
  readonly #byDepth = new Map<number, Ignore>();

  constructor(text: string) {
    this.#text = text;
    this.#patterns = ignore(OPTIONS).add(textToByteString(text));
  }

  withoutCatchAll(): Rules {
    const lines = this.#text.split("\n").filter((line) => !CATCH_ALL.test(line));
    return new Rules(lines.join("\n"));
  }

  /** Whether the last pattern that matches the path itself ignores it. Null if none matches. */
  verdictOn(path: string): boolean | null {
    const text = byteStringToText(path);
    const matcher = this.#matcherFor(segmentsOf(path).length);
    const verdict = matcher.test(textToByteString(IS_MAC ? text.normalize("NFC") : text));
    return verdict.ignored || verdict.unignored ? verdict.ignored : null;
  }

  /**
   * The library also judges the folders above a path, although another file may have admitted them
   * again. Further patterns therefore admit all folders above this depth.
   */
  #matcherFor(depth: number): Ignore {
    let matcher = this.#byDepth.get(depth);
    if (matcher === undefined) {
      const above = Array.from({ length: depth - 1 }, (_, at) => `!/${"*/".repeat(at + 1)}`);
      matcher = ignore(OPTIONS).add(this.#patterns).add(above);
      this.#byDepth.set(depth, matcher);
    }
    return matcher;
  }
}

function isIgnoredIn(scopes: readonly Scope[], entry: string): boolean {
  for (const { rules, path } of scopes) {
    const verdict = rules.verdictOn(path + entry);
    if (verdict !== null) return verdict;
  }
  return false;
}

function descend(scopes: readonly Scope[], subfolder: string): Scope[] {
  return scopes.map(({ rules, path }) => ({ rules, path: path + subfolder }));
}

/**
 * Collects the rules from the top of the repository down to the folder. If they ignore the folder
 * itself, such as the output of a build, they apply as if they were in the folder. A pattern that
 * ignores everything, as in a repository of dotfiles, is then left out.
 */
function outerScopesOf(folder: Folder): Scope[] {
  const real = realpathSync.native(folder.pathOf(""), "latin1");
  const root = real.endsWith("/") ? real : `${real}/`;
  let path = root;
  while (gitFolderOf(path) === null) {
    if (path === "/") return [];
    path = parentOf(path);
  }
  let scopes: Scope[] = [];
  let isIgnored = false;
  for (const segment of segmentsOf(root.slice(path.length))) {
    scopes = [...ownScopesOf(path, null), ...scopes];
    isIgnored ||= isIgnoredIn(scopes, `${segment}/`);
    scopes = descend(scopes, `${segment}/`);
    path += `${segment}/`;
  }
  if (!isIgnored) return scopes;
  return scopes.map(({ rules }) => ({ rules: rules.withoutCatchAll(), path: "" }));
}

/** The rules that begin in the folder at `path`. */
function ownScopesOf(path: string, replacement: Uint8Array | null): Scope[] {
  const git = gitFolderOf(path);
  const texts = [
    readRules(path + RULES_FILE, replacement),
    git === null ? null : readRules(`${git}/info/exclude`, null),
  ];
  return texts
    .filter((text) => text !== null)
    .map((text) => ({ rules: new Rules(text), path: "" }));
}

/**
 * Returns the folder with the repository's data if `path` is the top of a checkout, and else null.
 * As for Git, a repository that this user cannot read does not count.
 */
function gitFolderOf(path: string): string | null {
  return unlessRefused(() => {
    const entry = `${path}.git`;
    if (statSync(bytesOf(entry)).isFile()) {
      // A submodule or a worktree points to its data, and a worktree shares most of that.
      const own = resolve(path, readLine(entry).replace(/^gitdir: /, ""));
      return resolve(own, unlessRefused(() => readLine(`${own}/commondir`)) ?? "");
    }
    accessSync(bytesOf(entry), constants.R_OK | constants.X_OK);
    return entry;
  });
}

/** Returns null without the file. Throws CommandError. */
function readRules(path: string, replacement: Uint8Array | null): string | null {
  const shown = displayValue(bytesOf(path));
  try {
    const bytes = replacement ?? readRegularFile(path);
    // Git accepts any bytes, so a comment in another encoding is no error.
    return bytes === null ? null : decodeLeniently(bytes, shown);
  } catch (error) {
    if (hasCode(error, "ENOENT", "ENOTDIR", "ELOOP")) return null;
    const { errno, message } = error as NodeJS.ErrnoException;
    const reason = errno === undefined ? message : getSystemErrorMessage(errno);
    const problem = error instanceof InputError ? message : `cannot read ${shown}: ${reason}`;
    throw new CommandError(`${problem}; fix it, or add --include-ignored`, EXIT.failed);
  }
}

function readLine(path: string): string {
  return readRegularFile(path)?.toString("latin1").trimEnd() ?? "";
}

/** Returns null for anything else, such as a FIFO, which would block. */
function readRegularFile(path: string): Buffer | null {
  const stats = statSync(bytesOf(path));
  if (!stats.isFile()) return null;
  if (stats.size > VALUE_BYTES_MAX) throw new RangeError("it is too large");
  return readFileSync(bytesOf(path));
}

function bytesOf(path: string): Buffer {
  return Buffer.from(path, "latin1");
}
