/** The example application and the guide to testing, outside the checkout, with the package. */
import { execFile, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import {
  cpSync,
  globSync,
  mkdirSync,
  mkdtempSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { delimiter, dirname, join } from "node:path";
import { promisify } from "node:util";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import example from "../../examples/report-service/package.json" with { type: "json" };
import about from "../../package.json" with { type: "json" };
import { QuorateClient } from "../../src/client/index.ts";
import { blocksOf, textOf } from "../docs/manual.ts";
import { eventually } from "../support/until.ts";

const ROOT = join(import.meta.dirname, "..", "..");
const GUIDE = textOf("docs/TESTING-APPLICATIONS.md");
const BUILD_INPUTS = ["src", "dev/build", "docs/openapi.json", "*.json", "README.md", "LICENSE"];
const STRICT_TSC =
  "tsc --ignoreConfig --strict --noEmit --target es2024 --module node16 --types node";
const hasPython = spawnSync("python3", ["--version"]).status === 0;

const folder = mkdtempSync(join(tmpdir(), "quorate-application-"));
const application = join(folder, "report-service");
const modules = join(application, "node_modules");
const PATH = [join(modules, ".bin"), dirname(process.execPath), process.env["PATH"]].join(
  delimiter,
);

/** Resolves to all output. A failure includes it too. */
async function run(cwd: string, script: string): Promise<string> {
  const env = { PATH, HOME: folder, NO_COLOR: "1", npm_config_update_notifier: "false" };
  const running = promisify(execFile)("sh", ["-ec", `exec 2>&1; ${script}`], { cwd, env });
  return (await running.catch(({ stdout }) => Promise.reject(Error(stdout)))).stdout;
}

/** Builds in a copy, because other tests may use the checkout's `dist`. Returns the package. */
async function pack(): Promise<string> {
  const copy = join(folder, "quorate");
  for (const path of globSync(BUILD_INPUTS, { cwd: ROOT })) {
    cpSync(join(ROOT, path), join(copy, path), { recursive: true });
  }
  symlinkSync(join(ROOT, "node_modules"), join(copy, "node_modules"));
  await run(copy, "npm pkg delete scripts.prepare; npm pack");
  return join(copy, `quorate-${about.version}.tgz`);
}

beforeAll(async () => {
  mkdirSync(application);
  await run(application, `npm install --prefix . --offline --no-audit --no-fund '${await pack()}'`);
  cpSync(join(ROOT, "examples", "report-service"), application, { recursive: true });
  // The tools come from the checkout, so that the test needs no registry.
  mkdirSync(join(modules, "@types"));
  for (const name of [...Object.keys(example.devDependencies), ".bin/tsc", ".bin/vitest"]) {
    symlinkSync(join(ROOT, "node_modules", name), join(modules, name));
  }
});
afterAll(() => rmSync(folder, { recursive: true, force: true }));

/** A folder of the application for one test, which the application's own tools do not see. */
function projectWith(files: Readonly<Record<string, string>>): string {
  const project = mkdtempSync(join(application, ".project-"));
  for (const [name, text] of Object.entries(files)) writeFileSync(join(project, name), text);
  onTestFinished(() => rmSync(project, { recursive: true }));
  return project;
}

test("the example passes a strict type check and its own tests", async () => {
  expect(about.devDependencies).toMatchObject(example.devDependencies);
  expect(await run(application, "npm test")).toMatch(/Tests +3 passed \(3\)/);
});

test("the example's program reports until it is stopped", async () => {
  const { startCluster } = await import(join(modules, "quorate/dist/testing/index.js"));
  await using cluster = await startCluster();
  const client = new QuorateClient({ endpoints: cluster.endpoints, timeoutMs: 60_000 });
  await client.put("flags/reports", "on");
  const env = { QUORATE_ENDPOINTS: cluster.endpoints.join() };
  const program = spawn(process.execPath, ["main.ts", "alice"], { cwd: application, env });
  onTestFinished(() => void program.kill("SIGKILL"));
  await eventually(async () => {
    expect((await client.get("reports/latest"))?.value).toBe("written by alice");
  });
  program.kill("SIGTERM");
  expect(await once(program, "exit")).toEqual([0, null]);
  await client.close();
});

test("the types of quorate/testing compile in an ES module and in CommonJS", async () => {
  const code = `import { startCluster, type TestCluster } from "quorate/testing";
    export async function endpoints(): Promise<string[]> {
      await using cluster: TestCluster = await startCluster({ nodes: 1, flags: [] });
      // @ts-expect-error The types are not any.
      await startCluster({ nodes: "3" });
      return cluster.endpoints;
    }`;
  const project = projectWith({ "module.mts": code, "common.cts": code });
  expect(await run(project, `${STRICT_TSC} module.mts common.cts`)).toBe("");
});

test("the guide's TypeScript test compiles and passes", async () => {
  const project = projectWith({ "failover.test.mts": blocksOf(GUIDE, "ts").join("\n") });
  await run(project, `${STRICT_TSC} failover.test.mts`);
  expect(await run(project, "node --test failover.test.mts")).toMatch(/ pass 1$/m);
});

test.runIf(hasPython)("the guide's Python test passes", async () => {
  const project = projectWith({ "test_color.py": blocksOf(GUIDE, "python").join("\n") });
  expect(await run(project, "python3 -m unittest")).toMatch(/^Ran 1 test .*\n\nOK$/m);
});
