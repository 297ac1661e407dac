/** The examples of the README and the manual print what the pages show. */
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { expect, test } from "vitest";
import { until } from "../support/until.ts";
import { MakeRun, ROOT, toolMissing } from "../dev/make-run.ts";
import { blocksOf, comparable, sectionOf, stepsOf, textOf } from "./manual.ts";

/** Only the first page runs on an empty cluster. */
const REVISIONS = ["version", "create_revision", "mod_revision", "revision"];

/** Replaces the ports and the data directory by those of this cluster. */
function adapted(text: string, { clientPort, variables }: MakeRun): string {
  const withPorts = text.replace(/\b400([1-4])\b/g, (_, at) => `${clientPort + Number(at) - 1}`);
  return withPorts.replace(/^make /, `make --silent ${variables.join(" ")} `);
}

/** Returns the output even if the command fails, as curl does for a node that is down. */
async function sh(command: string, running: MakeRun): Promise<string> {
  const done = promisify(execFile)("bash", ["-ec", adapted(command, running)], { cwd: ROOT });
  return (await done.catch((error) => error)).stdout.trim();
}

/** Runs the `console` blocks of a page, and returns what each command printed. */
async function follow(page: string, running: MakeRun, varying = []): Promise<string[]> {
  const masked = (text: string) => comparable(text, varying);
  const printed = [];
  for (const { command, output } of blocksOf(page, "console").flatMap(stepsOf)) {
    const actual = await sh(command, running);
    expect(masked(actual), command).toBe(masked(adapted(output, running)));
    printed.push(actual);
  }
  return printed;
}

/** Waits until all nodes are ready and `target` is the leader. */
async function lead(target: string, running: MakeRun): Promise<void> {
  const script = `for port in 4001 4002 4003; do curl -sf http://127.0.0.1:$port/readyz; done
    curl -s --json '{"target":"${target}"}' http://127.0.0.1:4001/v1/cluster/leader`;
  const isDone = async () => (await sh(script, running)).includes(`{"leader":"${target}"`);
  await until(`${target} is the leader`, isDone, 60_000);
}

test.skipIf(toolMissing !== null)("the examples print the documented output", async () => {
  const running = await MakeRun.start();
  await running.ready();
  expect((await follow(textOf("docs/API.md"), running)).length).toBeGreaterThan(10);
  await running.end();
});

test.skipIf(toolMissing !== null)("the README's tour works with another leader", async () => {
  const running = await MakeRun.start();
  await running.ready();
  const [tour] = textOf("README.md").split("\n## ");
  await lead("n3", running);
  const withN3 = tour.replace(/\bn1\b/g, "n3").replace(/(?<=^quorate-leader: .*)4001/m, "4003");
  expect((await follow(withN3, running)).join()).toContain("n3 was the leader");

  await lead("n1", running);
  const banner = running.output.match(/^ {2}curl .*/gm).join("\n");
  expect(await sh(banner, running)).toBe('{"value":"hello"}{"value":"hello"}');
  const members = sectionOf(textOf("docs/MEMBERS.md"), "Add and remove nodes");
  expect(await follow(members, running, REVISIONS)).not.toEqual([]);
});
