/** The image's health check, with an imitated first process and node. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import { temporaryFolder } from "../server/bootstrap/data-dirs.ts";
import { freePorts } from "../support/ports.ts";

const SCRIPT = readFileSync(new URL("../../deploy/docker/healthy.sh", import.meta.url), "utf8");

/** In all texts, PORT is the node's port, and CLOSED one on which nothing listens. */
interface Container {
  readonly args?: readonly string[];
  readonly cmdline?: string;
  readonly env?: Readonly<Record<string, string>>;
  /** The variables that an entry script has set for the first process. */
  readonly environ?: string;
  readonly file?: string;
  readonly encoding?: BufferEncoding;
}

/** Returns the exit codes of the check for a node that is ready, and for one that is not. */
async function check({ args = [], env, environ = "", file = "", ...given }: Container) {
  const [port, closed] = await freePorts(2);
  const fill = (text: string) => text.replace(/PORT/g, `${port}`).replace(/CLOSED/g, `${closed}`);
  const proc = temporaryFolder();
  const cmdline = given.cmdline ?? ["node", "/bin/quorate", "serve", ...args, ""].join("\0");
  mkdirSync(join(proc, "cwd"));
  writeFileSync(join(proc, "cmdline"), fill(cmdline));
  writeFileSync(join(proc, "environ"), fill(environ));
  writeFileSync(join(proc, "cwd/my n1.json"), fill(file), given.encoding);
  let status = 0;
  for (const address of [{ host: "127.0.0.1", port }, { path: join(proc, "cwd/a,b.sock") }]) {
    const server = createServer((_request, response) => response.writeHead(status).end());
    onTestFinished(() => void server.close());
    await once(server.listen(address), "listening");
  }
  const variables = JSON.stringify({ QUORATE_CLIENT_LISTEN: "0.0.0.0:CLOSED", ...env });
  const options = { env: { PATH: process.env["PATH"], ...JSON.parse(fill(variables)) } };
  const codes = [];
  for (status of [200, 503]) {
    const script = SCRIPT.replaceAll("/proc/1/", `${proc}/`);
    const child = spawn("bash", ["-c", script], { ...options, stdio: "ignore" });
    codes.push((await once(child, "exit"))[0]);
  }
  return codes;
}

const UNSET = { QUORATE_CLIENT_LISTEN: "" };
const CONFIG = ["--config", "my n1.json"];

describe.runIf(process.platform === "linux")("the health check", () => {
  test.each([
    ["etcd --data-dir=/var/lib/data\0\0\0", 0],
    ["node\0/usr/local/bin/quorate\0etcd\0--name\0a\0", 0],
    ["node\0/usr/local/bin/quorate\0serve\0--name\0etcd\0", 1],
  ])("of %j exits with %d without an open port", async (cmdline, code) => {
    expect(await check({ cmdline })).toEqual([code, code]);
  });

  test.each([
    "0.0.0.0:PORT",
    ":PORT",
    "[::]:PORT",
    "http://localhost:PORT/",
    "\ufeff127.0.0.1:PORT\r",
    " :PORT , :CLOSED",
    "unix:none.sock,:PORT",
    "unix:a,b.sock",
  ])("follows the variable %j", async (QUORATE_CLIENT_LISTEN) => {
    expect(await check({ env: { QUORATE_CLIENT_LISTEN } })).toEqual([0, 1]);
  });

  test.each<Container>([
    { args: ["--client-listen", "unix:none.sock, :PORT"] },
    { args: ["--client-listen", ":CLOSED", "--client-listen=:PORT"] },
    { cmdline: "/sbin/docker-init\0--\0quorate\0serve\0--client-listen\0:PORT\0" },
    { cmdline: "sh\0-c\0quorate serve --client-listen ':PORT' --name a\0" },
    { environ: "A=b\0QUORATE_CLIENT_LISTEN=:PORT\0" },
    { args: CONFIG, env: UNSET, file: '{"peer-listen": ":CLOSED", "client-listen": ":PORT"}' },
    { args: CONFIG, env: UNSET, file: '{"client-listen": ":PORT"}', encoding: "utf16le" },
    { env: { ...UNSET, QUORATE_CONFIG: CONFIG[1] }, file: '{"client-listen": [\n"[::]:PORT"\n]}' },
    { args: CONFIG, env: { QUORATE_CLIENT_LISTEN: ":PORT" }, file: '{"client-listen": ":CLOSED"}' },
  ])("finds the address in %j", async (container) => {
    expect(await check(container)).toEqual([0, 1]);
  });
});
