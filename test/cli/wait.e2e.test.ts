/** `quorate wait` ends when its condition holds, and outlasts outages. */
import { connect, createServer } from "node:net";
import { pipeline } from "node:stream";
import { afterAll, beforeAll, expect, test } from "vitest";
import { behindProxy } from "../client/fixtures.ts";
import { faultyLink } from "../support/faulty-link.ts";
import { freePorts } from "../support/ports.ts";
import { until } from "../support/until.ts";
import { CliFixture, UNREACHABLE_URL } from "./fixture.ts";
import { revisionOf, setKeys } from "./folders/files.ts";
import { printed } from "./run.ts";

let cli: CliFixture;
beforeAll(async () => {
  cli = await CliFixture.start();
});
afterAll(() => cli.end());

const codeOf = async (...args: string[]) => (await cli.call(["wait", ...args])).code;

/** Starts a wait, and resolves once it watches its key. The test can then cut it off. */
async function startWait(...args: string[]) {
  const state = { isDown: false, watches: 0 };
  const link = await faultyLink(cli.endpoints, ({ url }) => {
    if (state.isDown) return "refuse";
    if (url?.startsWith("/v1/watch")) state.watches++;
  });
  const running = cli.start(["wait", ...args, "-e", link.url]);
  await until("the command watches", () => state.watches > 0);
  const duringOutage = async (work: () => Promise<unknown>) => {
    state.isDown = true;
    link.disconnect();
    await work();
    state.isDown = false;
  };
  return { running, duringOutage };
}

test("a condition that holds ends the wait, and the value is not printed", async () => {
  const revision = await setKeys(cli, "now/", { a: "secret", empty: "" });
  expect(printed(await cli.call(["wait", "now/a", "secret"]))).toEqual({ key: "now/a", revision });
  expect([await codeOf("now/empty"), await codeOf("now/empty", "")]).toEqual([0, 0]);
});

test.for([[[]], [["open"]], [["--deleted"]]])("a prefix with %j is refused", async ([args]) => {
  expect(await cli.call(["wait", "jobs/", ...args, "--within", "1s"])).toMatchObject({
    code: 2,
    stderr: expect.stringContaining("--exact"),
  });
});

test("--exact waits for the one key whose name ends with a slash", async () => {
  await setKeys(cli, "jobs/", { 1: "open" });
  expect(await codeOf("jobs/", "--exact", "--deleted")).toBe(0);
});

test.for(["true\n", "true\r\n"])("the content %j of a file matches its line", async (flag) => {
  await setKeys(cli, "file/", { flag });
  expect(await codeOf("file/flag", "true", "--within", "30s")).toBe(0);
  expect(await codeOf("file/flag", flag, "--within", "30s")).toBe(0);
});

test.for(["true \n", "true\n\n", "\xef\xbb\xbftrue"])("%j causes a hint", async (flag) => {
  await setKeys(cli, "near/", { flag });
  const running = cli.start(["wait", "near/flag", "true"]);
  await until("the command warns", () => running.stderr.includes("white space"));
  const revision = await setKeys(cli, "near/", { flag: "true" });
  expect(JSON.parse((await running.ended).stdout)).toMatchObject({ revision });
});

test("--within is also the time for the first connection", async () => {
  const [port] = await freePorts(1);
  const options = ["--within", "5m", "--timeout", "2s", "-e", `127.0.0.1:${port}`];
  const running = cli.start(["wait", "none", "--deleted", ...options]);
  await until("the command warns", () => running.stderr.includes("still waiting"));
  const node = Number(new URL(cli.endpoints).port);
  await using _relay = createServer((near) => {
    pipeline(near, connect(node, "127.0.0.1"), near, () => {});
  }).listen(port, "127.0.0.1");
  expect((await running.ended).code).toBe(0);
});

test.for(["--within", "--timeout"])(
  "if no node listens within %s, the wait fails",
  async (flag) => {
    expect(await cli.call(["wait", "a", "-e", UNREACHABLE_URL, flag, "1s"])).toMatchObject({
      code: 3,
      stderr: expect.stringContaining(UNREACHABLE_URL),
    });
  },
);

test("a failed TLS handshake ends the wait at once", async () => {
  const url = cli.endpoints.replace("http:", "https:");
  expect(await codeOf("a", "-e", url, "--within", "1h")).toBe(3);
});

test.for([["no"], ["no/a", ""], ["no/a", "\ufffd"], ["no/a", "--deleted"]])(
  "--within ends the wait for %j with 1",
  async (args) => {
    await setKeys(cli, "no/", { a: "\xff" });
    expect(await codeOf(...args, "--within", "300ms")).toBe(1);
  },
);

test("bad arguments fail at once", async () => {
  expect([await codeOf("a", "b", "--deleted"), await codeOf("")]).toEqual([2, 2]);
  expect(await codeOf("a", "--within", "0")).toBe(2);
});

test("an expiry counts as a deletion", async () => {
  await cli.call(["put", "brief", "1", "--ttl", "1s"]);
  expect(await codeOf("brief", "--deleted")).toBe(0);
  expect((await cli.call(["get", "brief"])).code).toBe(1);
});

test("a cluster without a leader at the start is waited for", async () => {
  let refusals = 0;
  const { url } = await faultyLink(cli.endpoints, () => (++refusals < 6 ? "refuse" : undefined));
  expect(await codeOf("none", "--deleted", "-e", url, "--timeout", "200ms")).toBe(0);
});

test("a value that comes and goes during an outage ends the wait", async () => {
  const { running, duringOutage } = await startWait("blink", "go");
  let revision = 0;
  await duringOutage(async () => {
    await setKeys(cli, "", { blink: "not yet" });
    revision = await setKeys(cli, "", { blink: "go" });
    await setKeys(cli, "", { blink: null });
  });
  expect(printed(await running.ended)).toEqual({ key: "blink", revision });
});

test("a compaction causes a warning, and does not look like a deletion", async () => {
  await setKeys(cli, "", { kept: "1" });
  const { running, duringOutage } = await startWait("kept", "--deleted");
  await duringOutage(async () => {
    for (const kept of ["2", "3", "4"]) await setKeys(cli, "", { kept });
    await cli.call(["compact", String(await revisionOf(cli))]);
  });
  await until("the command warns", () => running.stderr.includes("may have been missed"));
  const revision = await setKeys(cli, "", { kept: null });
  const { code, stdout } = await running.ended;
  expect([code, JSON.parse(stdout).revision]).toEqual([0, revision]);
});

test("a silent node is left for another one", { timeout: 90_000 }, async () => {
  const { proxy, endpoint } = await behindProxy(cli.cluster.members[0]);
  let responses = "";
  proxy.rewriteWith((chunk, _from, side) => {
    if (responses.includes("progress")) return Buffer.alloc(0);
    if (side === "response") responses += chunk;
    return chunk;
  });
  const running = cli.start(["wait", "thaw", "-e", `${endpoint},${cli.endpoints}`]);
  await until("the watch has started", () => responses.includes("progress"));
  await setKeys(cli, "", { thaw: "1" });
  expect((await running.ended).code).toBe(0);
});

test("a signal ends the wait", async () => {
  const { running } = await startWait("never");
  running.signal("SIGINT");
  expect((await running.ended).code).toBe(130);
});
