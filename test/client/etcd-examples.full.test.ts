/** Runs the Go and Python examples, which use etcd's clients, against a real node. */
import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import { afterAll, beforeAll, expect, test, type TestContext } from "vitest";
import { installPython, programIn } from "../support/python.ts";
import { until } from "../support/until.ts";
import { ExampleProcess } from "./example-process.ts";
import { clusterAndClient, urlsOf } from "./fixtures.ts";

const EXAMPLES = join(import.meta.dirname, "..", "..", "examples");
const run = promisify(execFile);

let fixture: Awaited<ReturnType<typeof clusterAndClient>>;
beforeAll(async () => {
  fixture = await clusterAndClient({ size: 1 });
});
afterAll(() => fixture.end());

/** Builds the Go example or skips the test. Returns a function that starts the example. */
async function prepareGo(context: TestContext) {
  const cwd = join(EXAMPLES, "go");
  const isMissing = await run("go", ["mod", "download"], { cwd }).then(
    () => false,
    () => true,
  );
  context.skip(isMissing, "no Go, or no proxy for its modules");
  const program = join(fixture.cluster.folder, "election");
  await run("go", ["build", "-buildvcs=false", "-o", program], { cwd });
  await fixture.client.deletePrefix("jobs/");
  return (name: string) => new ExampleProcess([program, name], urlsOf(fixture.cluster));
}

test("Go: another process leads after the leader was killed", async (context) => {
  const start = await prepareGo(context);
  const alice = start("alice");
  await alice.printed("alice leads");
  const bob = start("bob");
  await until("bob waits", async () => (await fixture.client.count({ prefix: "jobs/" })) === 2);
  expect(bob.lines).toEqual([]);
  await alice.end("SIGKILL");
  await bob.printed("bob leads");
}, 600_000);

test("Go: a candidate that lost its key while it waited does not lead", async (context) => {
  const start = await prepareGo(context);
  await start("alice").printed("alice leads");
  const bob = start("bob");
  await until("bob waits", async () => (await fixture.client.count({ prefix: "jobs/" })) === 2);
  await fixture.client.deletePrefix("jobs/");
  await until("bob reacts", () => bob.hasEnded || bob.lines.length > 0);
  expect(bob.lines).toEqual([]);
  expect(await bob.end()).toBe(1);
}, 600_000);

/** Installs the Python client or skips the test. Returns a function that starts the example. */
async function preparePython(context: TestContext) {
  const { folder } = fixture.cluster;
  const missing = await installPython(folder, "aetcd==1.0.0");
  context.skip(missing !== null, missing ?? "");
  const command = [programIn(folder, "python"), "-u", join(EXAMPLES, "python", "register.py")];
  await fixture.client.deletePrefix("web/");
  return (name: string) => new ExampleProcess([...command, name], urlsOf(fixture.cluster));
}

test("Python: an instance sees another one join and fail", async (context) => {
  const start = await preparePython(context);
  const first = start("a");
  await first.shows("web/a");
  const second = start("b");
  await first.shows("web/a web/b");
  await second.shows("web/a web/b");
  await second.end("SIGKILL");
  // The first lease is older, so only its renewals can have kept it.
  await first.shows("web/a");
  expect(await fixture.client.count({ prefix: "web/" })).toBe(1);
}, 240_000);

test("Python: an instance never prints half of a transaction", async (context) => {
  const start = await preparePython(context);
  await fixture.client.put("web/old", "");
  const example = start("a");
  await example.shows("web/a web/old");
  await fixture.client.txn({
    success: [{ delete: { key: "web/old" } }, { put: { key: "web/new", value: "" } }],
  });
  await example.shows("web/a web/new");
  await fixture.client.delete("web/new");
  await example.shows("web/a");
  expect(example.lines).toEqual(["web/a web/old", "web/a web/new", "web/a"]);
}, 240_000);
