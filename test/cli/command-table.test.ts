/** A program that is created for one command behaves like the program with all commands. */
import { expect, test } from "vitest";
import { subcommand } from "../../src/cli/arguments/global-options.ts";
import { createProgram } from "../../src/cli/program.ts";

const DESCRIBES_ALL = ["completion", "complete", "man"];
const all = await createProgram();
const words = all.commands.flatMap((command) => [command.name(), ...command.aliases()]);

test.each(words)("the program for %s has that command, with the same help", async (word) => {
  const program = await createProgram(word);
  expect(subcommand(program, word).helpInformation()).toBe(subcommand(all, word).helpInformation());
  expect(program.commands.length === all.commands.length).toBe(DESCRIBES_ALL.includes(word));
});

test.each(["help", "gte", "", "constructor"])(
  "the program for %j has all commands",
  async (word) => {
    expect((await createProgram(word)).helpInformation()).toBe(all.helpInformation());
  },
);
