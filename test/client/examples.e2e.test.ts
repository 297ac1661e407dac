/** Runs each TypeScript program in examples/ against real nodes. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { afterAll, beforeAll, expect, test } from "vitest";
import { sized } from "../support/sized.ts";
import { ExampleProcess } from "./example-process.ts";
import { clusterAndClient, urlsOf } from "./fixtures.ts";
import { until } from "../support/until.ts";

const ROOT = join(import.meta.dirname, "..", "..");
const HOOK = pathToFileURL(join(import.meta.dirname, "package-from-source.ts")).href;
const STOP = pathToFileURL(join(import.meta.dirname, "stop-after-first-line.ts")).href;
const STEPS = pathToFileURL(join(import.meta.dirname, "stop-in-first-step.ts")).href;

let fixture: Awaited<ReturnType<typeof clusterAndClient>>;
beforeAll(async () => {
  fixture = await clusterAndClient({ size: sized(1, 3) });
});
afterAll(() => fixture.end());

/** Starts a TypeScript example, with the client from the source. */
function start(name: string, args: readonly string[] = [], imports: readonly string[] = []) {
  const flags = [HOOK, ...imports].flatMap((url) => ["--import", url]);
  const command = [process.execPath, ...flags, join(ROOT, "examples", `${name}.ts`), ...args];
  return new ExampleProcess(command, urlsOf(fixture.cluster));
}

test("leader-election: another process leads after the leader was killed", async () => {
  const alice = start("leader-election", ["alice"]);
  await alice.printed("alice leads");
  const bob = start("leader-election", ["bob"]);
  await until("bob waits", async () => {
    for await (const { waiting } of fixture.client.locks()) if (waiting > 0) return true;
    return false;
  });
  expect(bob.lines).toEqual([]);
  await alice.end("SIGKILL");
  await bob.printed("bob leads");
});

test("leader-election: a leader that was paused for too long starts no more work", async () => {
  const alice = start("leader-election", ["alice"], [STEPS]);
  await alice.printed("step 1");
  await start("leader-election", ["bob"]).printed("bob leads");
  alice.signal("SIGCONT");
  await alice.printed("alice does not lead any more");
  expect(alice.lines).toEqual(["alice leads", "step 1", "alice does not lead any more"]);
});

test("service-discovery: instances see each other join, leave and fail", async () => {
  const [a, b, c] = ["http://a", "http://b", "http://c"].map((address) =>
    start("service-discovery", [address]),
  );
  await a?.shows("instances: http://a http://b http://c");
  expect(await b?.end("SIGTERM")).toBe(0);
  await a?.shows("instances: http://a http://c");
  await c?.end("SIGKILL");
  await a?.shows("instances: http://a");
});

test("fenced-lock: the write of a process that was paused for too long is refused", async () => {
  const late = start("fenced-lock", ["0"], [STOP]);
  await until("the example has the lock", () => late.lines.length === 1);
  const next = start("fenced-lock", ["0"]);
  await next.printed("written");
  expect(await next.end()).toBe(0);
  late.signal("SIGCONT");
  await late.printed("not written: another process has the lock");
  expect(await late.end()).toBe(0);
  const [, token = ""] = /^locked with token (\d+)$/.exec(next.lines[0] ?? "") ?? [];
  const report = await fixture.client.get("examples/report");
  expect(report?.value).toBe(`written with token ${token}`);
});

test("configuration-reload: a valid configuration is applied, an invalid one ignored", async () => {
  const key = "examples/configuration";
  await fixture.client.put(key, '{"workers":8}');
  const example = start("configuration-reload");
  await example.shows('configuration: {"logLevel":"info","workers":8}');
  await fixture.client.put(key, "{");
  await until(
    "the invalid value is ignored",
    () => example.lines.at(-1)?.includes("is ignored") === true,
  );
  await fixture.client.put(key, '{"logLevel":"debug"}');
  await example.shows('configuration: {"logLevel":"debug","workers":4}');
  await fixture.client.delete(key);
  await example.shows('configuration: {"logLevel":"info","workers":4}');
});

test("every example is listed in docs/EXAMPLES.md", () => {
  const steps = readFileSync(join(ROOT, "docs/EXAMPLES.md"), "utf8");
  const names = readdirSync(join(ROOT, "examples"));
  expect(names.filter((name) => !steps.includes(`examples/${name}`))).toEqual([]);
});
