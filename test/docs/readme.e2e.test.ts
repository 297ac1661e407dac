/** The examples of the README and the manual print what the pages show. */
import { execFile } from "node:child_process";
import { tmpdir } from "node:os";
import { promisify } from "node:util";
import { expect, test } from "vitest";
import { until } from "../support/until.ts";
import { MakeRun, ROOT, toolMissing } from "../dev/make-run.ts";
import { blocksOf, sectionOf, stepsOf, textOf, withoutTimes, withQuorate } from "./manual.ts";

/** JSON fields that depend on time or on elections. */
const VARYING = ["request_id", "deadline_ms", "leader", "client_url", "term"];
/** Only the first page runs on an empty cluster. */
const AND_REVISIONS = [...VARYING, "version", "create_revision", "mod_revision", "revision"];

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

/** Defines `quorate` as the README does. It prints text, as in a terminal, and uses the cluster. */
function asInReadme(command: string): string {
  if (!command.startsWith("quorate ")) return command;
  const setup = textOf("README.md").match(/(?<=^\$ )(alias|export) .*/gm);
  return ["shopt -s expand_aliases", ...setup, `${command} --output table`].join("\n");
}

/** Runs the `console` blocks of a page, and returns what each command printed. */
async function follow(page: string, running: MakeRun, varying: string[]): Promise<string[]> {
  const fields = new RegExp(`"(${varying.join("|")})":("[^"]*"|\\d+)`, "g");
  const masked = (text: string) => withoutTimes(text.replace(fields, "$1"));
  const printed = [];
  for (const { command, output } of blocksOf(page, "console").flatMap(stepsOf)) {
    const actual = await sh(asInReadme(command), running);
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
  expect((await follow(textOf("docs/API.md"), running, VARYING)).length).toBeGreaterThan(10);

  const [request] = blocksOf(sectionOf(textOf("docs/API.md"), "Keys"), "js");
  const create = `node --input-type=module -e 'const { ok } = ${request} console.log(String(ok))'`;
  expect([await sh(create, running), await sh(create, running)]).toEqual(["true", "false"]);

  const start = textOf("docs/GETTING-STARTED.md");
  expect(await follow(start, running, AND_REVISIONS)).not.toEqual([]);
  const [, commands] = blocksOf(sectionOf(start, "Use the command line"), "sh");
  const lines = (await sh(withQuorate(tmpdir(), commands), running)).split("\n");
  const [put, found, ...nodes] = lines.map((line) => JSON.parse(line));
  expect(found).toMatchObject({ key: "color", value: "blue", version: put.version });
  expect(nodes.map(({ name }) => name)).toEqual(["n1", "n2", "n3"]);
  await running.end();
});

test.skipIf(toolMissing !== null)("the README kills the leader, and undoes a delete", async () => {
  const running = await MakeRun.start();
  await running.ready();
  const readme = textOf("README.md");
  const [failover] = readme.split("\n## ");
  await lead("n1", running);
  expect(await follow(failover, running, VARYING)).toHaveLength(5);
  const undo = sectionOf(readme, "Undo a mistake");
  expect((await follow(undo, running, VARYING)).at(-1)).toContain("1 created");

  // The README shows n1 being killed, but its commands must work with any leader.
  await lead("n3", running);
  await follow(failover.replace(/\bn1\b/g, "n3"), running, VARYING);

  await lead("n1", running);
  const banner = running.output.match(/^ {2}curl .*/gm).join("\n");
  expect(await sh(banner, running)).toBe('{"value":"hello"}{"value":"hello"}');
  const members = sectionOf(textOf("docs/MEMBERS.md"), "Add and remove nodes");
  expect(await follow(members, running, AND_REVISIONS)).not.toEqual([]);
});
