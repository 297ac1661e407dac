/** How the process of a node exits, with and without unfinished work on the thread pool. */
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, openSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { cleanEnv, PROGRAM } from "../../support/node-process.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { until } from "../../support/until.ts";

const WITHOUT_SHELL = 'process.execve = () => { throw new Error("no /bin/sh"); };';

/** Stops a node that logs to a file, and runs `onStop` in it first. Resolves to its ending. */
async function stop(onStop: string, folder = temporaryFolder()) {
  const [preload, log] = [join(folder, "preload.cjs"), join(folder, "log")];
  writeFileSync(preload, `process.on("SIGTERM", () => { ${onStop} });`);
  const flags = ["--client-listen=127.0.0.1:0", "--peer-listen=127.0.0.1:0", "--data-dir=data"];
  const output = openSync(log, "w");
  const child = spawn(process.execPath, ["--require", preload, PROGRAM, "serve", ...flags], {
    cwd: folder,
    env: cleanEnv(),
    stdio: ["ignore", output, output],
  });
  closeSync(output);
  onTestFinished(() => void child.kill("SIGKILL"));
  await until("the node is ready", () => readFileSync(log, "utf8").includes("ready to serve"));
  child.kill("SIGTERM");
  return once(child, "exit");
}

test("an orderly stop exits with 0 without a shell", async () => {
  expect(await stop(WITHOUT_SHELL)).toEqual([0, null]);
});

test.for([
  ["a callback", 'require("node:fs").open("pipe", () => {});'],
  ["a promise", 'require("node:fs/promises").open("pipe");'],
])("a stop exits with 0 although a file operation with %s hangs", async ([, hang]) => {
  const folder = temporaryFolder();
  execFileSync("mkfifo", [join(folder, "pipe")]);
  expect(await stop(hang, folder)).toEqual([0, null]);
});
