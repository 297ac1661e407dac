/** Runs each program in examples/ against real nodes. */
import { type ChildProcessByStdio, spawn } from "node:child_process";
import { once } from "node:events";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { Readable } from "node:stream";
import { pathToFileURL } from "node:url";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { sized } from "../support/sized.ts";
import { clusterAndClient, urlsOf } from "./fixtures.ts";
import { until } from "../support/until.ts";

const ROOT = join(import.meta.dirname, "..", "..");
const HOOK = pathToFileURL(join(import.meta.dirname, "package-from-source.ts")).href;
const STOP = pathToFileURL(join(import.meta.dirname, "stop-after-first-line.ts")).href;

let fixture: Awaited<ReturnType<typeof clusterAndClient>>;
beforeAll(async () => {
  fixture = await clusterAndClient({ size: sized(1, 3) });
});
afterAll(() => fixture.end());

/** A running example, and the lines that it has printed. */
class Example {
  lines: readonly string[] = [];
  readonly #child: ChildProcessByStdio<null, Readable, null>;

  /** Starts the example, which is killed when the test ends. */
  constructor(name: string, args: readonly string[] = [], imports: readonly string[] = []) {
    const file = join(ROOT, "examples", `${name}.ts`);
    const env = { ...process.env, QUORATE_ENDPOINTS: urlsOf(fixture.cluster).join(",") };
    const stdio = ["ignore", "pipe", "inherit"] as const;
    const flags = [HOOK, ...imports].flatMap((url) => ["--import", url]);
    this.#child = spawn(process.execPath, [...flags, file, ...args], {
      env,
      stdio: [...stdio],
    });
    let text = "";
    this.#child.stdout.setEncoding("utf8").on("data", (part: string) => {
      text += part;
      this.lines = text.split("\n").slice(0, -1);
    });
    onTestFinished(() => this.end("SIGKILL").then(() => {}));
  }

  async printed(line: string): Promise<void> {
    await until(`the example prints: ${line}`, () => this.lines.includes(line));
  }

  /** Waits until this is the latest line of output. Earlier matching lines do not count. */
  async shows(line: string): Promise<void> {
    await until(`the last line is: ${line}`, () => this.lines.at(-1) === line);
  }

  signal(name: NodeJS.Signals): void {
    this.#child.kill(name);
  }

  /** Resolves with the exit code. */
  async end(signal?: NodeJS.Signals): Promise<number | null> {
    const { exitCode, signalCode } = this.#child;
    if (exitCode !== null || signalCode !== null) return exitCode;
    const exited = once(this.#child, "exit");
    if (signal !== undefined) this.signal(signal);
    const [code] = (await exited) as [number | null];
    return code;
  }
}

test("leader-election: another process leads after the leader was killed", async () => {
  const alice = new Example("leader-election", ["alice"]);
  await alice.printed("alice leads");
  const bob = new Example("leader-election", ["bob"]);
  await until("bob waits", async () => {
    for await (const { waiting } of fixture.client.locks()) if (waiting > 0) return true;
    return false;
  });
  expect(bob.lines).toEqual([]);
  await alice.end("SIGKILL");
  await bob.printed("bob leads");
});

test("service-discovery: instances see each other join, leave and fail", async () => {
  const [a, b, c] = ["http://a", "http://b", "http://c"].map(
    (address) => new Example("service-discovery", [address]),
  );
  await a?.shows("instances: http://a http://b http://c");
  expect(await b?.end("SIGTERM")).toBe(0);
  await a?.shows("instances: http://a http://c");
  await c?.end("SIGKILL");
  await a?.shows("instances: http://a");
});

test("fenced-lock: the write of a process that was paused for too long is refused", async () => {
  const late = new Example("fenced-lock", ["0"], [STOP]);
  await until("the example has the lock", () => late.lines.length === 1);
  const next = new Example("fenced-lock", ["0"]);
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
  const example = new Example("configuration-reload");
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

test("every example is listed in docs/GETTING-STARTED.md", () => {
  const steps = readFileSync(join(ROOT, "docs/GETTING-STARTED.md"), "utf8");
  const names = readdirSync(join(ROOT, "examples"));
  expect(names.filter((name) => !steps.includes(`examples/${name}`))).toEqual([]);
});
