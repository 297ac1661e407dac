/** Formats a `quorate undo` command that the user can paste into a shell. */
import type { Command } from "commander";
import { quote } from "../../lib/text.ts";

/** The keys of an undo, as the user has named them. */
export interface Selection {
  readonly prefixes: readonly string[];
  readonly keys: readonly string[];
}

/** A revision means nothing in another cluster, so these options are repeated if typed. */
const ACCESS_OPTIONS = ["endpoints", "cacert", "cert", "key", "user"];

/** Returns the command that returns `selection` to a revision, in the cluster of `running`. */
export function undoCommand(running: Command, selection: Selection, revision: number): string {
  const access = ACCESS_OPTIONS.flatMap((name) => {
    if (running.getOptionValueSource(name) !== "cli") return [];
    const value = String(running.getOptionValue(name));
    return option(name, name === "user" ? value.replace(/:.*/s, "") : value);
  });
  return [
    "quorate undo",
    ...selection.prefixes.map((each) =>
      each.startsWith("-") ? option("prefix", each) : quote(each),
    ),
    ...selection.keys.map((key) => option("exact", key)),
    `--to ${revision}`,
    ...access,
  ].join(" ");
}

function option(name: string, value: string): string {
  return `--${name}${value.startsWith("-") ? "=" : " "}${quote(value)}`;
}
