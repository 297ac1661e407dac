/** Signals that arrive while the program loads. */
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { describe, expect, onTestFinished, test } from "vitest";
import { quorate } from "../../cli/run.ts";
import { cleanEnv, PROGRAM } from "../../support/node-process.ts";
import { freePorts } from "../../support/ports.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";

const preload = (code: string) => `--import="data:text/javascript,${encodeURIComponent(code)}"`;

describe("SIGUSR1", () => {
  const REPORT = `import inspector from "node:inspector";
    process.on("exit", () => console.log("debugger:", inspector.url()));`;
  const run = async (args: readonly string[], code: string, option = "--inspect-port") => {
    const [port] = await freePorts(1);
    return quorate(args, { env: { NODE_OPTIONS: `${option}=${port} ${preload(REPORT + code)}` } });
  };

  test.each(["get", "serve", "etcd", "restore"])("opens no debugger in %s", async (command) => {
    const send = `process.once("beforeExit", () => {
      process.kill(process.pid, "SIGUSR1"), setTimeout(() => {}, 300);
    });`;
    const stdout = expect.stringContaining("debugger: undefined");
    expect(await run([command, "--help"], send)).toEqual({ code: 0, stdout, stderr: "" });
  });

  test("leaves no debugger open if it precedes the program's code", async () => {
    const send = `process.kill(process.pid, "SIGUSR1");
      while (!inspector.url()) await new Promise((resolve) => setTimeout(resolve, 10));`;
    expect((await run(["--version"], send)).stdout).toContain("debugger: undefined");
  });

  test("is not needed for a debugger that --inspect asks for", async () => {
    expect((await run(["--version"], "", "--inspect")).stdout).toContain("debugger: ws:");
  });
});

const AS_FIRST = ["--pid", "--kill-child", "--mount-proc"];

describe.runIf(spawnSync("unshare", [...AS_FIRST, "true"]).status === 0)("process 1", () => {
  const MOMENTS = {
    "before the program's code": "if (!process.env.UV_THREADPOOL_SIZE) stop();",
    "when it has executed itself again": "if (process.env.UV_THREADPOOL_SIZE) stop();",
    "while it loads": `import { registerHooks } from "node:module";
      registerHooks({ load: (url, _, next) => (/lib.program-/.test(url) && stop(), next(url)) });`,
  };
  const cases = Object.keys(MOMENTS).flatMap((moment) => [
    { moment, signal: "SIGTERM", code: 143 },
    { moment, signal: "SIGINT", code: 130 },
  ]);

  test.each(cases)("stops at $signal $moment", async ({ moment, signal, code }) => {
    const [client, peer] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
    const flags = ["--data-dir", temporaryFolder(), "--client-listen", client];
    const stop = `const stop = () => process.kill(process.pid, "${signal}");`;
    const NODE_OPTIONS = preload(stop + MOMENTS[moment]);
    const child = spawn(
      "unshare",
      [...AS_FIRST, process.execPath, PROGRAM, "serve", ...flags, "--peer-listen", peer],
      { env: { ...cleanEnv(), NODE_OPTIONS, UV_THREADPOOL_SIZE: undefined } },
    );
    onTestFinished(() => void child.kill("SIGKILL"));
    child.stdout.on("data", (text) => text.includes("ready to serve") && child.kill("SIGKILL"));
    // A node that has loaded before it handles the signal stops gracefully.
    expect((await once(child, "exit"))[0]).toBeOneOf([code, 0]);
  });
});
