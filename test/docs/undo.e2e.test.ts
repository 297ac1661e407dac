/** The commands of docs/UNDO.md print what the page shows. */
import { expect, onTestFinished, test } from "vitest";
import { CliFixture } from "../cli/fixture.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";
import { blocksOf, stepsOf, textOf, withoutTimes } from "./manual.ts";

const page = textOf("docs/UNDO.md");

test("the examples of the undo guide print the documented output", async () => {
  const cli = await CliFixture.start();
  onTestFinished(() => cli.end());
  const folder = `${temporaryFolder()}/`;
  const run = (command: string, ...more: string[]) => {
    const words = command.replace("monday", `${folder}monday`).match(/'[^']*'|\S+/g);
    const args = words.slice(1).map((word) => word.replaceAll("'", ""));
    return cli.call([...args, ...more], { terminal: true });
  };
  const steps = blocksOf(page, "console").flatMap(stepsOf);
  expect(steps.length).toBeGreaterThan(12);
  for (const step of steps) {
    const [command, redirect] = step.command.split(" > ");
    const { code, stdout, stderr } = await run(command);
    expect(code, command).toBe(0);
    const printed = redirect === undefined ? stdout.trim().replace(folder, "") : "";
    expect(withoutTimes(stderr + printed), command).toBe(withoutTimes(step.output));
  }
  // This cluster is younger than the time in these commands, so they get only as far as asking it.
  for (const command of blocksOf(page, "sh").flatMap((block) => block.split("\n"))) {
    const { stderr } = await run(command, ...(command.includes("undo") ? ["--yes"] : []));
    expect(stderr, command).toContain("is before the history");
  }
});
