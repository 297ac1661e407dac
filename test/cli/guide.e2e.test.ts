/** Runs the commands in docs/CLI.md, and compares their output with the document. */
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { chmodSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect, onTestFinished, test } from "vitest";
import { until } from "../support/until.ts";
import { EXIT } from "../../src/cli/exit.ts";
import { withoutTimes } from "../docs/manual.ts";
import { AS_TERMINAL, PROGRAM } from "./run.ts";
import { CliFixture } from "./fixture.ts";

const run = promisify(execFile);
const guide = readFileSync(join(import.meta.dirname, "..", "..", "docs", "CLI.md"), "utf8");

/** A command after a `$` prompt, and its expected output. */
interface Step {
  readonly command: string;
  readonly output: string;
}

function stepsIn(text: string): Step[] {
  const blocks = [...text.matchAll(/^```console\n(.*?)^```/gms)].map(([, block = ""]) => block);
  return blocks.flatMap((block) => {
    return block
      .split(/^\$ /m)
      .slice(1)
      .map((part) => {
        const [command = "", ...lines] = part.trim().split("\n");
        return { command, output: lines.join("\n") };
      });
  });
}

/** Runs a command until it has printed the output, and then ends it by Ctrl-C. */
async function interrupt({ command, output }: Step, env: NodeJS.ProcessEnv): Promise<void> {
  const child = spawn("bash", ["-c", command], { env, detached: true });
  let printed = "";
  child.stdout.setEncoding("utf8").on("data", (text: string) => {
    printed += text;
  });
  await until(`${command} prints ${output}`, () => `${printed}^C` === output);
  const closed = once(child, "close");
  process.kill(-(child.pid ?? 0), "SIGINT");
  await closed;
}

/**
 * Installs a `quorate` wrapper that prints terminal output unless it is piped to another command.
 */
function install(folder: string): void {
  const file = join(folder, "quorate");
  const words = '"$@"';
  const node = `exec "${process.execPath}"`;
  // `$TERMINAL` is the pipe that the test reads, which stands in for the terminal.
  const isLast = '[ "$(readlink /proc/$$/fd/1)" = "$TERMINAL" ]';
  const lines = [
    "#!/bin/sh",
    `if ${isLast}; then ${node} --import "${AS_TERMINAL}" "${PROGRAM}" ${words}; fi`,
    `${node} "${PROGRAM}" ${words}`,
  ];
  writeFileSync(file, `${lines.join("\n")}\n`);
  chmodSync(file, 0o755);
}

test.skipIf(process.platform !== "linux")(
  "the examples in docs/CLI.md print the documented output",
  async () => {
    const folder = mkdtempSync(join(tmpdir(), "quorate-guide-"));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    install(folder);
    const fixture = await CliFixture.start();
    onTestFinished(() => fixture.end());
    const path = `${folder}:${process.env["PATH"] ?? ""}`;
    const env = { ...process.env, PATH: path, QUORATE_ENDPOINTS: fixture.endpoints };
    const steps = stepsIn(guide);
    expect(steps.length).toBeGreaterThan(12);
    for (const step of steps) {
      const { command, output } = step;
      if (output.endsWith("^C")) {
        await interrupt(step, env);
        continue;
      }
      const script = `export TERMINAL=$(readlink /proc/$$/fd/1)\n${command}`;
      const { stdout } = await run("bash", ["-c", script], { env });
      // Lease IDs and times are unpredictable.
      const printed = stdout.trim().replace(/^lease \d+ /gm, "lease <id> ");
      expect(withoutTimes(printed), command).toBe(withoutTimes(output));
    }
  },
);

test("the table of exit codes is complete", () => {
  const listed = [...guide.matchAll(/^\| (\d+) \|/gm)].map(([, code]) => Number(code));
  const own = Object.values(EXIT).filter((code) => code < 100);
  expect(listed).toEqual(own);
});

test("docs/CLI.md mentions the data and cluster commands", () => {
  const ofData = "get put del list increment watch txn lock lease".split(" ");
  const ofNodes = "member leader export import backup restore recover inspect status".split(" ");
  const commands = [...ofData, ...ofNodes];
  for (const command of commands) expect(guide).toMatch(new RegExp(`quorate ${command}\\b`));
});
