/** Runs the Go and Python examples, which use etcd's clients, against a real node. */
import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import { afterAll, beforeAll, expect, test } from "vitest";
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

test("Go: another process leads after the leader was killed", async (context) => {
  const cwd = join(EXAMPLES, "go");
  const isMissing = await run("go", ["mod", "download"], { cwd }).then(
    () => false,
    () => true,
  );
  context.skip(isMissing, "no Go, or no proxy for its modules");
  const program = join(fixture.cluster.folder, "election");
  await run("go", ["build", "-buildvcs=false", "-o", program], { cwd });
  const start = (name: string) => new ExampleProcess([program, name], urlsOf(fixture.cluster));

  const alice = start("alice");
  await alice.printed("alice leads");
  const bob = start("bob");
  await until("bob waits", async () => (await fixture.client.count({ prefix: "jobs/" })) === 2);
  expect(bob.lines).toEqual([]);
  await alice.end("SIGKILL");
  await bob.printed("bob leads");
}, 600_000);

test("Python: an instance sees another one join and fail", async (context) => {
  const { folder } = fixture.cluster;
  const missing = await installPython(folder, "aetcd==1.0.0");
  context.skip(missing !== null, missing ?? "");
  const command = [programIn(folder, "python"), "-u", join(EXAMPLES, "python", "register.py")];
  const start = (name: string) => new ExampleProcess([...command, name], urlsOf(fixture.cluster));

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
