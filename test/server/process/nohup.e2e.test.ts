/** A node that a shell has started through `nohup` outlasts a hangup. */
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { expect, onTestFinished, test } from "vitest";
import { unlessRefused } from "../../../src/lib/system.nodejs.ts";
import { put } from "../../support/client.ts";
import { cleanEnv, PROGRAM } from "../../support/node-process.ts";
import { freePorts } from "../../support/ports.ts";
import { eventually, until } from "../../support/until.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";

const COMMANDS = {
  serve: "serve --client-listen=CLIENT --peer-listen=PEER",
  etcd: "etcd --listen-client-urls=CLIENT --advertise-client-urls=CLIENT --listen-peer-urls=PEER",
};

/** With a single command, the shell replaces itself, so the child process is the node. */
async function start(shell: string, script: string, command: string) {
  const [url, peer] = (await freePorts(2)).map((port) => `http://127.0.0.1:${port}`);
  const args = command.replaceAll("CLIENT", url).replace("PEER", peer).split(" ");
  const words = [process.execPath, PROGRAM, ...args, "--data-dir", temporaryFolder()];
  const child = spawn(shell, ["-c", script, shell, ...words], { env: cleanEnv() });
  onTestFinished(() => void child.kill("SIGKILL"));
  let log = "";
  for (const output of [child.stdout, child.stderr]) output.on("data", (text) => (log += text));
  await eventually(() => expect(log).toContain("ready to serve"));
  return { url, child, log: () => log };
}

test.for([
  { shell: "bash", command: "serve" },
  { shell: "bash", command: "etcd" },
  { shell: "zsh", command: "etcd" },
])("$command outlasts a hangup under nohup in $shell", async ({ shell, command }, { skip }) => {
  skip(spawnSync(shell, ["--version"]).status !== 0, `needs ${shell}`);
  const node = await start(shell, 'nohup "$@"', COMMANDS[command]);
  node.child.kill("SIGHUP");
  await until("the node has logged the signal", () => node.log().includes("SIGHUP"));
  expect(node.log()).toContain("SIGHUP: there are no certificates to reload");
  await put(node, "k", "v");
  node.child.kill("SIGTERM");
  expect(await once(node.child, "exit")).toEqual([0, null]);
});

/** GNU nohup replaces a terminal on standard input, so this script gives it one. */
const EXEC_IN_SCRIPT = `exec nohup bash -c 'exec "$@"' bash "$@" <>/dev/ptmx`;
/** The node is a child of the script, which prints its process id. */
const CHILD_OF_SCRIPT = `exec nohup bash -c '"$@" & echo "node $!"; wait' bash "$@"`;

test.runIf(process.platform === "linux").for([
  ["replaces a start script", EXEC_IN_SCRIPT],
  ["is a child of a start script", CHILD_OF_SCRIPT],
])("a node that %s outlasts a hangup under nohup", async ([, script]) => {
  const node = await start("bash", script, COMMANDS.etcd);
  const pid = Number(/^node (\d+)$/m.exec(node.log())?.[1] ?? node.child.pid);
  onTestFinished(() => void unlessRefused(() => process.kill(pid, "SIGKILL")));
  process.kill(pid, "SIGHUP");
  await until("the node has logged the signal", () => node.log().includes("SIGHUP"));
  expect(node.log()).toContain("SIGHUP: there are no certificates to reload");
  await put(node, "k", "v");
});

test("a hangup stops a node without nohup", async () => {
  const node = await start("sh", 'exec "$@"', COMMANDS.serve);
  node.child.kill("SIGHUP");
  expect(await once(node.child, "close")).toEqual([0, null]);
  expect(node.log()).toContain("SIGHUP: shutting down gracefully");
});
