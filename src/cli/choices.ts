/** Repeats the user's command for each meaning of an ambiguous argument. */
import type { Ambiguity } from "../lib/operator-error.ts";
import { withLocalTimes } from "./times.ts";
import { oneLine, quote } from "../lib/text.ts";

/** Returns lines that can be pasted into a shell. They have no password. */
export function formatChoices(args: readonly string[], { argument, choices }: Ambiguity): string {
  const words = args.flatMap((word) => {
    const joined = /^(--(?:from|file|to|user))=(.*)$/s.exec(word) ?? /^(-u)(.+)$/s.exec(word);
    return joined?.slice(1) ?? word;
  });
  const flag = words.findLastIndex((word) => word === "--from" || word === "--file");
  const position = words.indexOf(argument, flag + 1);
  const lines = choices.map(({ label, value, to }) => {
    const command = words.map((word, at) => {
      if (words[at - 1] === "--user" || words[at - 1] === "-u") return word.replace(/:.*/s, "");
      if (words[at - 1] === "--to") return to ?? word;
      return at === position ? value : word;
    });
    return `For ${oneLine(withLocalTimes(label))}:\n  quorate ${command.map(quote).join(" ")}\n`;
  });
  return lines.join("");
}
