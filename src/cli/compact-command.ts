/** `quorate compact`: discards the history before a revision. */
import type { Command } from "commander";
import { wholeNumber } from "./readers.ts";
import { type CommonOptions, withExamples, withSession } from "./session.ts";

export function addCompactCommand(program: Command): void {
  const command = program
    .command("compact")
    .description("Discard the history before a revision. Current values are kept.")
    .argument("<revision>", "the oldest revision that stays readable", wholeNumber(1));
  withExamples(command, "quorate compact 1200").action((oldest: number, flags: CommonOptions) => {
    return withSession(flags, "write", async ({ client, output }) => {
      const { compactRevision, revision } = await client.compact(oldest);
      const data = { compact_revision: compactRevision, revision };
      output.say(`compacted the history before revision ${compactRevision}`, data);
    });
  });
}
