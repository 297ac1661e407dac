/** The built program loads only the command that it runs, and no package of another feature. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { createProgram } from "../../src/cli/program.ts";
import { CliFixture } from "../cli/fixture.ts";
import { CliProcess } from "../cli/run.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";
import { freePorts } from "../support/ports.ts";
import { until } from "../support/until.ts";

/** Paths in node_modules. The bundle names the origin of each module in a comment. */
const DEFERRED = [
  "@aws-sdk/",
  "@peculiar/",
  "age-encryption/",
  "diff/",
  "jose/",
  "fast-string-width/",
  "jsonc-parser/",
  "msgpackr-extract/",
  "pino-pretty/",
  "yaml/",
];
const FILES_MAX = 20;

function recordingLoads(file: string) {
  const code = `import { appendFileSync } from "node:fs";
    import { registerHooks } from "node:module";
    registerHooks({ load(url, context, next) {
      if (url.startsWith("file:")) appendFileSync(${JSON.stringify(file)}, url + "\\n");
      return next(url, context);
    } });`;
  return { NODE_OPTIONS: `--import="data:text/javascript,${encodeURIComponent(code)}"` };
}

function loadsIn(list: string) {
  const urls = new Set(readFileSync(list, "utf8").trim().split("\n"));
  const code = [...urls].map((url) => readFileSync(new URL(url), "utf8")).join("\n");
  const isLoaded = (path: string) => code.includes(`\n// node_modules/${path}`);
  const defined = code.matchAll(/^\/\/ src\/cli\/(commands\/[\w-]+|\w+\/commands?)\.ts$/gm);
  const commands = [...defined].map(([, name]) => name.replace(/\/?commands?\/?/, "")).sort();
  return { urls, code, isLoaded, commands };
}

async function startCluster() {
  const cli = await CliFixture.start({ size: 1 });
  onTestFinished(() => cli.end());
  const argsOf = (line: string) => [...line.split(" "), "-e", cli.endpoints, "--timeout", "60s"];
  const run = async (command: string, env: Record<string, string>) => {
    const { code, stderr } = await new CliProcess(argsOf(command), { env }).ended;
    expect(code, `${command}: ${stderr}`).toBe(0);
    return stderr;
  };
  const loadsOf = (command: string) => loadsOfCommand(argsOf(command));
  return { run, loadsOf };
}

async function loadsOfCommand(words: readonly string[], env: Record<string, string> = {}) {
  const list = join(temporaryFolder(), "loaded");
  const given = { env: { ...env, ...recordingLoads(list) } };
  const { code, stderr } = await new CliProcess(words, given).ended;
  expect(code, `${words.join(" ")}: ${stderr}`).toBe(0);
  return loadsIn(list);
}

test("each command loads its own module, and none of the server's code", async () => {
  const ofNode = ["serve", "etcd", "restore", "recover"];
  const describesAll = ["completion", "complete", "man"];
  const names = (await createProgram()).commands.map((command) => command.name());
  for (const name of names.filter((each) => ![...ofNode, ...describesAll].includes(each))) {
    const { commands, isLoaded } = await loadsOfCommand([name, "--help"]);
    expect.soft(commands, name).toHaveLength(1);
    expect.soft(["fastify/", "zod/"].filter(isLoaded), name).toEqual([]);
  }
});

test("global options and usual variables do not make a command load the others", async () => {
  const env = { QUORATE_TIMEOUT: "9s", QUORATE_KEY: "a", XDG_STATE_HOME: "/", ETCD_QUOTA: "1" };
  const words = ["-e", "list", "-ojson", "--timeout=1s", "get", "--help"];
  expect((await loadsOfCommand(words, env)).commands).toEqual(["key"]);
});

test("commands load the diff code only with --diff", async () => {
  const { loadsOf } = await startCluster();
  const loadsDiff = async (command: string) => (await loadsOf(command)).isLoaded("diff/");
  expect(await loadsDiff("put key value")).toBe(false);
  for (const command of ["history key", "undo key --to 1 --dry-run"]) {
    expect([await loadsDiff(command), await loadsDiff(`${command} --diff`)]).toEqual([false, true]);
  }
});

test("commands load the packages for tables and import files only if they use them", async () => {
  const { loadsOf } = await startCluster();
  const packagesOf = async (command: string) => {
    return ["jsonc-parser/", "fast-string-width/"].filter((await loadsOf(command)).isLoaded);
  };
  expect(await packagesOf("put key value")).toEqual([]);
  expect(await packagesOf("get key -o table")).toEqual([]);
  expect(await packagesOf("list -o json")).toEqual([]);
  expect(await packagesOf("list -o table")).toEqual(["fast-string-width/"]);
  expect(await packagesOf("import json /dev/null")).toEqual(["jsonc-parser/"]);
});

test("client commands do not load the server's listeners", async () => {
  const { loadsOf } = await startCluster();
  const simple = ["put app/key value", "get app/key", "member list"];
  const usingGateway = ["history app/key --diff", "export", `pull app/ ${temporaryFolder()}`];
  const usingState = [`backup ${temporaryFolder()}/backup`, "undo app/key --to 1 --dry-run"];
  for (const command of [...simple, ...usingGateway, ...usingState]) {
    const { isLoaded } = await loadsOf(command);
    expect.soft(["undici/", "fastify/"].map(isLoaded), command).toEqual([true, false]);
  }
});

test("commands that work on files load neither the client nor the listeners", async () => {
  const { run } = await startCluster();
  const folder = temporaryFolder();
  await run(`backup ${folder}/backup`, {});
  for (const command of [
    `inspect ${folder}/backup`,
    `restore ${folder}/backup --data-dir ${folder}/data`,
    `certs create alice --dir ${folder}/certs`,
  ]) {
    const { isLoaded } = await loadsOfCommand(command.split(" "));
    expect.soft(["undici/", "fastify/"].filter(isLoaded), command).toEqual([]);
  }
});

test("no command invalidates the compile cache that it shares with a node", async () => {
  const { run } = await startCluster();
  const env = { NODE_COMPILE_CACHE: temporaryFolder(), NODE_DEBUG_NATIVE: "COMPILE_CACHE" };
  // These need no session, so they fill the cache under V8's initial flags, as a node does.
  for (const command of ["etcd --help", `inspect ${temporaryFolder()}`]) {
    await new CliProcess(command.split(" "), { env }).ended;
  }
  const simple = ["put key value", "get key", "increment count", "del count"];
  simple.push("list", "status", "member list", "lease list", "wait key");
  for (const command of [...simple, "history key", "export", "undo key --to 1 --dry-run"]) {
    const stderr = await run(command, env);
    expect(stderr).toContain("was accepted");
    expect(stderr.match(/.*was rejected.*/g), command).toBeNull();
  }
});

test.each([
  ["serve", (client, peer) => [`--client-listen=${client}`, `--peer-listen=${peer}`]],
  [
    "etcd",
    (client, peer) => [
      `--listen-client-urls=http://${client}`,
      `--advertise-client-urls=http://${client}`,
      `--listen-peer-urls=http://${peer}`,
    ],
  ],
])("%s loads a few ASCII files, without the deferred packages", async (command, flagsFor) => {
  const [client, peer] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
  const list = join(temporaryFolder(), "loaded");
  const args = [command, `--data-dir=${temporaryFolder()}`, ...flagsFor(client, peer)];
  const node = new CliProcess(args, { env: recordingLoads(list) });
  onTestFinished(() => node.signal("SIGKILL"));
  await until("the node is ready", () => (node.stdout + node.stderr).includes("ready to serve"));

  const { urls, code, isLoaded, commands } = loadsIn(list);
  expect(commands).toEqual(["etcd", "serve"]);
  expect(isLoaded("fastify/")).toBe(true);
  expect(DEFERRED.filter(isLoaded)).toEqual([]);
  expect(code.match(/\P{ASCII}.*/u)?.[0]).toBeUndefined();
  expect(urls.size).toBeLessThanOrEqual(FILES_MAX);
});
