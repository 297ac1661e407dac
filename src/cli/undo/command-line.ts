/** Formats a `quorate undo` command that the user can paste into a shell. */
import type { Command } from "commander";
import { quote } from "../../lib/text.ts";
import { withoutSecrets } from "../secrets.ts";

/** The keys of an undo, as the user has named them. */
export interface Selection {
  readonly prefixes: readonly string[];
  readonly keys: readonly string[];
}

/** A revision means nothing in another cluster, so these options are repeated if typed. */
const ACCESS_OPTIONS = ["endpoints", "cacert", "cert", "key", "user"];

/** Returns the command that returns `selection` to a revision, in the cluster of `running`. */
export function undoCommand(running: Command, selection: Selection, revision: number): string {
  const typed = ACCESS_OPTIONS.filter((name) => running.getOptionValueSource(name) === "cli");
  const words = withoutSecrets(
    typed.flatMap((name) => [`--${name}`, String(running.getOptionValue(name))]),
  );
  const access = words.flatMap((word, at) =>
    at % 2 === 0 ? option(word, words[at + 1] ?? "") : [],
  );
  return [
    "quorate undo",
    ...selection.prefixes.map((each) =>
      each.startsWith("-") ? option("--prefix", each) : quote(each),
    ),
    ...selection.keys.map((key) => option("--exact", key)),
    `--to ${revision}`,
    ...access,
  ].join(" ");
}

function option(flag: string, value: string): string {
  return `${flag}${value.startsWith("-") ? "=" : " "}${quote(value)}`;
}
