/** `quorate compact`: discards the history before a revision. */
import type { Command } from "commander";
import { integerParser } from "../arguments/argument-parsers.ts";
import { sessionAction, withExamples } from "../session.ts";

export function addCompactCommand(program: Command): void {
  const command = program
    .command("compact")
    .description("Discard the history before a revision. Current values are kept.")
    .argument("<revision>", "the oldest revision that stays readable", integerParser(1));
  withExamples(command, "quorate compact 1200").action(
    sessionAction("write", async ({ client, output }, oldest: number) => {
      const { compactRevision, revision } = await client.compact(oldest);
      const data = { compact_revision: compactRevision, revision };
      output.print(`compacted the history before revision ${compactRevision}`, data);
    }),
  );
}
