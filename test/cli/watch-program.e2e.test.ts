/** `quorate watch` never runs its program with a part of a change, or past a missed one. */
import { once } from "node:events";
import { connect, createServer, type Socket } from "node:net";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { freePorts } from "../support/ports.ts";
import { CliFixture } from "./fixture.ts";
import { printed } from "./run.ts";

const PROGRAM = ["--", "sh", "-c", 'echo "$QUORATE_EVENT $QUORATE_KEY=${QUORATE_VALUE-none}"'];
/** As in a watch that the program of another watch has started. */
const INHERITED = { env: { QUORATE_KEY: "outer", QUORATE_VALUE: "outer" } };

let cli: CliFixture;

beforeAll(async () => {
  cli = await CliFixture.start();
});
afterAll(() => cli.end());

async function put(key: string, input: string | Uint8Array): Promise<number> {
  return Number(printed(await cli.call(["put", key, "-"], { input }))["revision"]);
}

/** A link to the node that the test can cut. */
async function startLink() {
  const sockets: Socket[] = [];
  let isCut = false;
  const server = createServer((near) => {
    if (isCut) return void near.destroy();
    const far = connect(Number(new URL(cli.endpoints).port), "127.0.0.1");
    for (const socket of [near, far]) sockets.push(socket.on("error", () => {}));
    near.pipe(far).pipe(near);
  });
  const [port] = await freePorts(1);
  await once(server.listen(port, "127.0.0.1"), "listening");
  const cut = (): void => {
    isCut = true;
    for (const socket of sockets) socket.destroy();
  };
  onTestFinished(() => {
    cut();
    server.close();
  });
  return { url: `http://127.0.0.1:${port}`, cut, mend: () => (isCut = false) };
}

test.for([
  ["large", "x".repeat(100_001)],
  ["binary", Buffer.of(0xff)],
  ["nul", "a\0b"],
] as const)("a %s value stops the watch, and --no-value resumes it", async ([key, value]) => {
  const since = (await put(key, "ann")) - 1;
  await put(key, value);
  await cli.call(["del", key]);
  const stopped = await cli.start(["watch", key, "--since", String(since), ...PROGRAM]).ended;
  expect(stopped).toMatchObject({ code: 3, stdout: `put ${key}=ann\n` });
  expect(stopped.stderr).toMatch(new RegExp(`--no-value.*resume with --since ${since + 1}\n$`));
  const flags = ["--since", String(since), "--no-value"];
  const resumed = cli.start(["watch", key, ...flags, ...PROGRAM], INHERITED);
  await resumed.printed("delete");
  expect(resumed.stdout).toBe(`put ${key}=none\nput ${key}=none\ndelete ${key}=none\n`);
});

test("an empty value and the largest value arrive, and a delete inherits no value", async () => {
  const largest = "x".repeat(100_000);
  const since = (await put("edge", "")) - 1;
  await put("edge", largest);
  await cli.call(["del", "edge"]);
  const running = cli.start(["watch", "edge", "--since", String(since), ...PROGRAM], INHERITED);
  await running.printed("delete");
  expect(running.stdout).toBe(`put edge=\nput edge=${largest}\ndelete edge=none\n`);
});

test.for([
  ["binary", "\xff"],
  ["nul", "\0"],
])("a %s key stops the watch, even with --no-value", async ([name, last]) => {
  const entry = { key: btoa(`${name}/${last}`), key_encoding: "base64", value: "v" };
  await cli.call(["import", "json", "-"], { input: JSON.stringify(entry) });
  const flags = ["--prefix", `${name}/`, "--initial", "--no-value"];
  const stderr = expect.stringMatching(/QUORATE_KEY cannot hold.*--output json/);
  const running = cli.start(["watch", ...flags, ...PROGRAM]);
  expect(await running.ended).toEqual({ code: 3, stdout: "", stderr });
});

/** Starts a watch, and makes it miss the delete of `a`. */
async function missDelete(prefix: string, flags: readonly string[]) {
  const link = await startLink();
  const since = (await put(`${prefix}a`, "1")) - 1;
  const selection = ["--prefix", prefix, "--since", String(since), "-e", link.url];
  const running = cli.start(["watch", ...selection, ...flags, ...PROGRAM]);
  await running.printed(`${prefix}a`);
  link.cut();
  await cli.call(["del", `${prefix}a`]);
  await put(`${prefix}b`, "1");
  await cli.call(["compact", String(await put(`${prefix}b`, "2"))]);
  link.mend();
  return running;
}

test("missed changes stop the watch", async () => {
  const running = await missDelete("m/", []);
  const stderr = expect.stringMatching(/changes were missed.*--initial.*--no-value/);
  expect(await running.ended).toEqual({ code: 3, stdout: "put m/a=1\n", stderr });
});

test("with --no-value, the program runs for the current keys after missed changes", async () => {
  const running = await missDelete("n/", ["--no-value"]);
  await running.printed("put n/b=none");
  expect(running.stderr).toContain("changes were missed");
});
