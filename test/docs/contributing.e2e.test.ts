/** The commands of CONTRIBUTING.md work as they are typed. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { until } from "../support/until.ts";
import { ROOT, toolMissing } from "../dev/make-run.ts";

const guide = readFileSync(join(ROOT, "CONTRIBUTING.md"), "utf8");
const commands = [...guide.matchAll(/^```sh\n(.*?)\n```$/gms)].flatMap(([, block = ""]) => {
  return block.split("\n");
});

test.skipIf(toolMissing !== null).each(commands)("`%s` works", async (command) => {
  // Drop Vitest's environment variables, which would affect a nested test run.
  const { PATH, HOME } = process.env;
  const options = { cwd: ROOT, env: { PATH, HOME }, detached: true } as const;
  const child = spawn("bash", ["-c", command], options);
  const closed = once(child, "close");
  onTestFinished(async () => {
    // Kill the whole process group, because npx and make start other programs.
    if (child.exitCode === null) process.kill(-(child.pid ?? 0), "SIGKILL");
    await closed;
  });
  let output = "";
  for (const stream of [child.stdout, child.stderr]) {
    stream.setEncoding("utf8").on("data", (text: string) => {
      output += text;
    });
  }
  if (command.includes("--inspect")) {
    await until("the process waits for a debugger", () => output.includes("Debugger listening"));
  } else {
    const [code] = (await closed) as [number | null];
    expect(code, output).toBe(0);
  }
});
