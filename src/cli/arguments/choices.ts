/** Repeats the user's command for each meaning of an ambiguous argument. */
import type { Ambiguity } from "../../lib/operator-error.ts";
import { withoutSecrets } from "./secrets.ts";
import { withLocalTimes } from "./times.ts";
import { oneLine, quote } from "../../lib/text.ts";

const JOINED_OPTION = /^(--(?:from|file|to|user|endpoints|root-password|join-token))=(.*)$/s;

/** Returns lines that can be pasted into a shell. They have no password. */
export function formatChoices(args: readonly string[], { argument, choices }: Ambiguity): string {
  const words = args.flatMap((word) => {
    const joined = JOINED_OPTION.exec(word) ?? /^(-[ue])(.+)$/s.exec(word);
    return joined?.slice(1) ?? word;
  });
  const flag = words.findLastIndex((word) => word === "--from" || word === "--file");
  const position = words.indexOf(argument, flag + 1);
  const lines = choices.map(({ label, value, to }) => {
    const command = words.map((word, at) => {
      if (words[at - 1] === "--to") return to ?? word;
      return at === position ? value : word;
    });
    const line = withoutSecrets(command).map(quote).join(" ");
    return `For ${oneLine(withLocalTimes(label))}:\n  quorate ${line}\n`;
  });
  return lines.join("");
}
