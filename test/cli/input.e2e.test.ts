/** How the real process reads passwords, standard input and environment variables. */
import { Buffer } from "node:buffer";
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { call } from "../support/client.ts";
import { until } from "../support/until.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";
import { type RunOptions, PROGRAM, printed, CliProcess } from "./run.ts";
import { CliFixture } from "./fixture.ts";

const COMMAND = `'${process.execPath}' '${PROGRAM}'`;
const hasScript = spawnSync("script", ["--version"]).status === 0;

let fixture: CliFixture;
beforeAll(async () => {
  fixture = await CliFixture.start();
  await call(`${fixture.endpoints}/v1/auth`, {
    method: "PUT",
    body: { enabled: true, password: "pw" },
  });
});
afterAll(() => fixture.end());

const asRoot = (args: readonly string[], given: RunOptions = {}) => {
  return fixture.run(args, { ...given, env: { QUORATE_USER: "root:pw", ...given.env } });
};

/** Returns the HTTP status and value of a key. */
async function stored(key: string, user = "root:pw") {
  const headers = { authorization: `Basic ${Buffer.from(user).toString("base64")}` };
  const response = await fetch(`${fixture.endpoints}/v1/kv/${key}`, { headers });
  return { status: response.status, value: ((await response.json()) as { value?: string }).value };
}

test.each(["put conf -", "import json -", "txn"])(
  "%s does not read a password from piped data, and fails without a terminal",
  async (words) => {
    const given = { input: "pw\nmy value\n", detached: true };
    const { code, stderr } = await fixture.run([...words.split(" "), "--user", "root"], given);
    expect(stderr).toContain("no terminal to ask for the password of root");
    expect([code, (await stored("conf")).status]).toEqual([2, 404]);
  },
);

test.skipIf(!hasScript)("with data in a pipe, the password comes from the terminal", async () => {
  const line = `printf 'my value' | ${COMMAND} put typed - --user root -e ${fixture.endpoints}`;
  const child = spawn("script", ["--quiet", "--return", "--command", line, "/dev/null"]);
  onTestFinished(() => void child.kill());
  const closed = once(child, "close");
  let shown = "";
  child.stdout.on("data", (text: Buffer) => (shown += text.toString()));
  await until(
    "the prompt appears",
    () => shown.includes("the password of root: ") || child.exitCode !== null,
  );
  child.stdin.write("pw\r");
  expect(await closed).toEqual([0, null]);
  expect(shown).not.toContain("pw");
  expect((await stored("typed")).value).toBe("my value");
});

test.each([
  ["bom", "\ufeffpw\r\nnew"],
  ["wide", Buffer.from("\ufeffpw\r\nnew\r\n", "utf16le")],
])("the login password and the new password are both read from stdin (%s)", async (name, input) => {
  const args = ["user", "set", name, "--password", "--role", "root", "--user", "root"];
  expect(printed(await fixture.run(args, { input }))).toMatchObject({ name });
  expect((await stored("none", `${name}:new`)).status).toBe(404);
});

test("lock reads the password from stdin, and passes the rest to its program", async () => {
  const args = ["lock", "l", "--user", "root", "--", "cat"];
  expect(await fixture.run(args, { input: "pw\nrest" })).toMatchObject({ code: 0, stdout: "rest" });
});

test("a value is stored byte for byte, and a transaction is read as text", async () => {
  await asRoot(["put", "exact", "-", "--ttl", "600"], { input: "\ufeffa\r\n" });
  expect((await stored("exact")).value).toBe("\ufeffa\r\n");
  const file = join(temporaryFolder(), "txn.json");
  writeFileSync(file, '\ufeff{"success":[{"put":{"key":"txn","value":"1"}}]}\r\n');
  expect(printed(await asRoot(["txn", "--file", file]))).toMatchObject({ succeeded: true });
});

test.each([
  ["put bad - < /", "standard input is a directory"],
  [`put bad "$(printf 'K\\366ln')"`, "an argument is not UTF-8"],
])("%s is refused", async (words, expected) => {
  const line = `${COMMAND} ${words} --user root:pw -e ${fixture.endpoints}`;
  const { status, stderr } = spawnSync("sh", ["-c", line], { encoding: "utf8" });
  expect(stderr).toContain(expected);
  expect([status, (await stored("bad")).status]).toEqual([2, 404]);
});

test("an import writes nothing if the end of its file is damaged", async () => {
  const keys = Array.from({ length: 300 }, (_, at) => `\0\x04k${100 + at}\x01v`).join("");
  const file = join(temporaryFolder(), "dump.rdb");
  writeFileSync(file, `REDIS0012${keys}\xff12345678`, "latin1");
  const { code, stderr } = await asRoot(["import", "redis", file]);
  expect(stderr).toContain("its checksum is wrong");
  expect([code, (await stored("k100")).status]).toEqual([3, 404]);
});

test("an empty import gets a warning", async () => {
  const { code, stderr } = await asRoot(["import", "json", "-"]);
  expect({ code, stderr }).toEqual({ code: 0, stderr: "quorate: there are no keys to import\n" });
});

test("a comma in a prefix and a misspelled variable each get a warning", async () => {
  const env = { QUORATE_ENDPOINTS: `${fixture.endpoints},`, QUORATE_TOKEN_2: "x" };
  const { stdout, stderr } = await asRoot(["role", "set", "r", "--read", "a/,b/"], { env });
  expect(stdout).toContain('"prefix":"a/,b/"');
  expect(stderr).toMatch(/did you mean QUORATE_TOKEN\?\n.*for several, repeat --read\n$/);
});

test("a node reads a settings file with a BOM, and logs a misspelled variable", async () => {
  const file = join(temporaryFolder(), "q.json");
  writeFileSync(file, `\ufeff${JSON.stringify({ "data-dir": `${file}.data` })}\r\n`);
  // The ports are in use, so the node exits before it serves.
  const env = {
    QUORATE_CLIENT_CERTS_AUHT: "true",
    QUORATE_CLIENT_LISTEN: new URL(fixture.endpoints).host,
    QUORATE_PEER_LISTEN: new URL(fixture.cluster.member("n1").peerUrl).host,
  };
  const { stdout } = await new CliProcess(["serve", "--config", file], { env }).ended;
  expect(stdout).toContain("did you mean QUORATE_CLIENT_CERT_AUTH?");
});

test.each(["serve", "etcd"])("%s refuses a variable that is almost a known one", async (name) => {
  const folder = join(temporaryFolder(), "data");
  const env = { QUORATE_ROOT_PASWORD: "secret" };
  const { code, stderr } = await fixture.start([name, "--data-dir", folder], { env }).ended;
  expect([code, stderr]).toEqual([2, expect.stringContaining("to QUORATE_ROOT_PASSWORD")]);
  expect(existsSync(folder)).toBe(false);
});

test("control characters in an error message are escaped", async () => {
  const { stderr } = await asRoot(["get", "\u001b[2J"]);
  expect(stderr).toBe("quorate: there is no key \\u001b[2J\n");
});

test("a command whose event loop empties before it finishes exits with 4", async () => {
  const stuck = "process.stdin[Symbol.asyncIterator]=()=>({next:()=>new(Promise)(()=>{})})";
  const env = { NODE_OPTIONS: `--import=data:text/javascript,${stuck}` };
  const { code, stderr } = await asRoot(["txn"], { env });
  expect(stderr).toContain("the command stopped before it finished");
  expect(code).toBe(4);
});
