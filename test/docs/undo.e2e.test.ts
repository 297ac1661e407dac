/** The commands of docs/UNDO.md, and those for quotas in docs/OPERATIONS.md, work as shown. */
import { expect, onTestFinished, test } from "vitest";
import { CliFixture } from "../cli/fixture.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";
import { blocksOf, sectionOf, stepsOf, textOf, withoutTimes } from "./manual.ts";

/** The examples of quotas measure the keys that the undo guide leaves behind. */
const quotas = sectionOf(textOf("docs/OPERATIONS.md"), "Full quota or disk");
const page = textOf("docs/UNDO.md") + quotas;

test("the examples of undo and quotas print the documented output", async () => {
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
