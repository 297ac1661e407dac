/** The commands of docs/BACKUPS.md print what the page shows. */
import { execFile, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, realpathSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { expect, onTestFinished, test } from "vitest";
import { temporaryDirectory } from "../support/cluster.ts";
import { cleanEnv, PROGRAM } from "../support/node-process.ts";
import { freePorts } from "../support/ports.ts";
import { eventually, until } from "../support/until.ts";
import { sectionOf, stepsOf, textOf } from "./manual.ts";

const hasAge = spawnSync("age-keygen", ["--version"]).status === 0;
const page = textOf("docs/BACKUPS.md");

/** Hides what differs between runs: keys, ids, times, sizes, log positions and column widths. */
function masked(text: string): string {
  return text
    .replace(/ +/g, " ")
    .replace(/age1\w+|\b[0-9a-f]{16}\b|\d{4}-?\d\d-?\d\dT[\d:.]+Z|\d+ (B|bytes)\b/g, "*")
    .replace(/:\d+ (n1 leader n1)( \d+){3}/, " $1");
}

/** A shell in an empty directory, whose `quorate` uses free ports and prints text. */
async function openShell() {
  const cwd = realpathSync(temporaryDirectory());
  const [client, peer] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
  mkdirSync(join(cwd, "bin"));
  const script = `#!/bin/sh
    [ "$1" = serve ] || set -- "$@" --output table
    exec '${process.execPath}' '${PROGRAM}' "$@"`;
  writeFileSync(join(cwd, "bin", "quorate"), script, { mode: 0o755 });
  const env = {
    ...cleanEnv(),
    PATH: `${cwd}/bin:${process.env.PATH}`,
    TZ: "UTC",
    QUORATE_CLIENT_LISTEN: client,
    QUORATE_PEER_LISTEN: peer,
    QUORATE_ENDPOINTS: `http://${client}`,
  };
  return { cwd, env };
}

type Shell = Awaited<ReturnType<typeof openShell>>;

/** Starts a node, and waits for its first backup. */
async function serve(command: string, shell: Shell) {
  const child = spawn("bash", ["-c", `exec ${command} 2>&1`], shell);
  const closed = once(child, "close");
  const stop = async () => {
    child.kill("SIGINT");
    await closed;
  };
  onTestFinished(stop);
  let log = "";
  child.stdout.setEncoding("utf8").on("data", (text) => (log += text));
  const [line] = await until("a backup is logged", () => {
    expect(child.exitCode, log).toBeNull();
    return /backup to [^"]* bytes/.exec(log);
  });
  return { stop, line };
}

test.skipIf(!hasAge)("the guide backs up, checks and restores to a second", async () => {
  const shell = await openShell();
  const local = (text: string) => masked(text.replaceAll("/home/ann", shell.cwd));
  let node: Awaited<ReturnType<typeof serve>>;
  let noted = { shown: "", actual: "" };
  const ran = [];
  // The single backup comes first on the page, but needs the node and the keys of the trial.
  const titles = ["Scheduled backups", "Check the backups", "Back up to a file", "Restore"];
  const trial = titles.map((title) => sectionOf(page, title)).join("");
  for (const [, language, block] of trial.matchAll(/^```(sh|console)\n(.*?)\n```$/gms)) {
    if (language === "sh") {
      node = await serve(block, shell);
      expect(local(page)).toContain(`INFO: ${masked(node.line)}`);
      continue;
    }
    for (const { command, output } of stepsOf(block)) {
      const check = async () => {
        const typed = command.replace(noted.shown, noted.actual);
        const { stdout } = await promisify(execFile)("bash", ["-c", `${typed} 2>&1`], shell);
        expect(masked(stdout.trim()), command).toBe(local(output));
        return stdout.trim();
      };
      // The page asks for these pauses, and for the stop, in its text.
      if (command.includes("--data-dir restored")) await node.stop();
      if (command.startsWith("date")) {
        await sleep(1_500);
        noted = { shown: output, actual: await check() };
      } else await (command === "quorate status" ? eventually(check) : check());
      ran.push(command);
    }
  }
  expect(ran).toContain("quorate get app/port");
});
