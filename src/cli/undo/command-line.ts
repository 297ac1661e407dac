/** Formats a `quorate undo` command that the user can paste into a shell. */
import type { Command } from "commander";
import { quote } from "../../lib/text.ts";
import { withoutSecrets } from "../arguments/secrets.ts";

/** What an undo takes back: one change, or all changes after a revision. */
export type UndoPoint = { readonly change: number } | { readonly to: number };

/** The keys of an undo, as the user has named them. The empty prefix stands for `--all-keys`. */
export interface Selection {
  readonly prefixes: readonly string[];
  readonly keys: readonly string[];
}

/** A revision means nothing in another cluster, so these options are repeated if typed. */
const ACCESS_OPTIONS = ["endpoints", "cacert", "cert", "key", "user"];

/** Returns the command that undoes `selection`, in the cluster of `running`. */
export function undoCommand(running: Command, selection: Selection, point: UndoPoint): string {
  const typed = ACCESS_OPTIONS.filter((name) => running.getOptionValueSource(name) === "cli");
  const words = withoutSecrets(
    typed.flatMap((name) => [`--${name}`, String(running.getOptionValue(name))]),
  );
  const access = words.flatMap((word, at) =>
    at % 2 === 0 ? option(word, words[at + 1] ?? "") : [],
  );
  return [
    "quorate undo",
    ...selection.prefixes.map(prefixWords),
    ...selection.keys.map((key) => option("--exact", key)),
    "change" in point ? `--change ${point.change}` : `--to ${point.to}`,
    ...access,
  ].join(" ");
}

function prefixWords(prefix: string): string {
  if (prefix === "") return "--all-keys";
  return prefix.startsWith("-") ? option("--prefix", prefix) : quote(prefix);
}

function option(flag: string, value: string): string {
  return `${flag}${value.startsWith("-") ? "=" : " "}${quote(value)}`;
}
