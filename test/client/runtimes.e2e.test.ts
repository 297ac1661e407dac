/** The package `quorate-client` behaves the same in each test runner and bundler of the manual. */
import { execFile } from "node:child_process";
import { cpSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { promisify } from "node:util";
import { afterAll, beforeAll, expect, test } from "vitest";
import { bundleTesting } from "../../dev/build/testing.ts";
import { Cluster, temporaryDirectory } from "../support/cluster.ts";
import { deadUrls } from "./fixtures.ts";

const ROOT = join(import.meta.dirname, "..", "..");
const EXPECTED = {
  followed: "hi",
  succeeded: true,
  watched: "from a buffer",
  aborted: "enough",
  reads: 100,
  areBytes: true,
  conflict: "VERSION_MISMATCH not_applied",
  past: "REVISION_COMPACTED not_applied",
  refused: "UNREACHABLE not_applied",
  refusedByName: "UNREACHABLE not_applied",
  notTls: "UNREACHABLE not_applied",
  wrongArgument: "TypeError",
  wrongHeader: "TypeError",
};

const HEADS = {
  cjs: `const quorate = require("quorate-client");
    const { writeFileSync } = require("node:fs");
    const scenario = require("./scenario.cjs");`,
  mjs: `import * as quorate from "quorate-client";
    import { writeFileSync } from "node:fs";
    import scenario from "./scenario.cjs";`,
};
const MAIN = `const main = async () => {
  const result = await scenario(quorate, JSON.parse(process.env.SCENARIO));
  writeFileSync("result.json", JSON.stringify(result));
};`;

/** An application outside the checkout. */
const folder = temporaryDirectory();
const modules = join(folder, "node_modules");
let cluster: Cluster;

/** Runs a shell command of the application, with the Node.js of this test. */
async function run(command: string, variables = {}): Promise<string> {
  const { HOME, PATH } = process.env;
  const tools = [dirname(process.execPath), join(modules, ".bin"), join(ROOT, "node_modules/.bin")];
  const env = { HOME, PATH: [...tools, PATH].join(":"), ...variables };
  const running = promisify(execFile)("sh", ["-c", command], { cwd: folder, env });
  return running.then(
    ({ stdout }) => stdout,
    (error) => Promise.reject(new Error(`${error.message}\n${error.stdout}`)),
  );
}

// This installs Jest and the bundlers, and so needs access to a package registry.
beforeAll(async () => {
  cpSync(join(import.meta.dirname, "tools"), folder, { recursive: true });
  await run("npm ci --ignore-scripts --no-audit --no-fund --prefer-offline", process.env);
  await run(`node "${ROOT}/dev/build/client-package.ts" node_modules/quorate-client`);
  rmSync(join(modules, "@types"), { recursive: true, force: true });
  mkdirSync(join(modules, "@types"));
  symlinkSync(join(ROOT, "node_modules/@types/node"), join(modules, "@types/node"));
  for (const [extension, head] of Object.entries(HEADS)) {
    writeFileSync(join(folder, `app.${extension}`), `${head}\n${MAIN}\nmain();`);
    const file = join(folder, `app.test.${extension}`);
    writeFileSync(file, `${head}\n${MAIN}\ntest("the scenario", main, 240_000);`);
  }
  cluster = await Cluster.start({ size: 1 });
});

afterAll(async () => {
  await cluster?.[Symbol.asyncDispose]();
  rmSync(folder, { recursive: true, force: true });
});

const webpack = (entry: string) =>
  `node --eval 'require("webpack")({ entry: "./${entry}", mode: "none", target: "node" },
    (error, stats) => { if (error || stats.hasErrors()) throw error ?? stats.toString(); })' &&
    node dist/main.js`;

test.for(
  Object.entries({
    "Node.js with import": "node app.mjs",
    "Node.js with require": "node app.cjs",
    "Jest with require": "jest --cacheDirectory cache app.test.cjs",
    "Jest with import": `NODE_OPTIONS=--experimental-vm-modules \
      jest --cacheDirectory cache app.test.mjs`,
    ...Object.fromEntries(
      ["forks", "threads", "vmForks", "vmThreads"].map((pool) => [
        `Vitest with the pool ${pool}`,
        `vitest run --globals --pool ${pool} app.test.mjs`,
      ]),
    ),
    "an ES module from esbuild": `esbuild app.mjs --bundle --minify --platform=node \
      --format=esm --outfile=out.mjs && node out.mjs`,
    "CommonJS from esbuild": `esbuild app.cjs --bundle --minify --platform=node \
      --outfile=out.cjs && node out.cjs`,
    "an ES module from Rolldown": "rolldown app.mjs --platform node -o out.mjs && node out.mjs",
    "a bundle from webpack": webpack("app.mjs"),
  }),
)("in %s", async ([key, command]) => {
  const [dead] = await deadUrls(1);
  const result = join(folder, "result.json");
  rmSync(result, { force: true });
  await run(command, { SCENARIO: JSON.stringify({ node: cluster.members[0].url, dead, key }) });
  expect(JSON.parse(readFileSync(result, "utf8"))).toEqual(EXPECTED);
});

test.for(["node both.mjs", "esbuild both.mjs --bundle --platform=node | node"])(
  "require and import give the same classes: %s",
  async (command) => {
    writeFileSync(join(folder, "required.cjs"), 'module.exports = require("quorate-client");');
    const program = `import required from "./required.cjs";
      import { QuorateError } from "quorate-client";
      console.log(required.QuorateError === QuorateError);`;
    writeFileSync(join(folder, "both.mjs"), program);
    expect(await run(command)).toBe("true\n");
  },
);

test("Jest can start a cluster of quorate/testing, and kill its leader", async () => {
  const dist = join(modules, "quorate", "dist");
  cpSync(dirname(process.env["TEST_PROGRAM"]), dist, { recursive: true });
  cpSync(join(ROOT, "package.json"), join(dist, "..", "package.json"));
  await bundleTesting(dist);
  const program = `const { QuorateClient } = require("quorate");
    const { startCluster } = require("quorate/testing");
    test("a value survives", async () => {
      const cluster = await startCluster({ nodes: 3 });
      const client = new QuorateClient({ endpoints: cluster.endpoints, timeoutMs: 60_000 });
      await client.put("color", "blue");
      await cluster.killLeader();
      expect((await client.get("color")).value).toBe("blue");
      await client.close();
      await cluster.stop();
    }, 240_000);`;
  writeFileSync(join(folder, "cluster.test.cjs"), program);
  const output = await run("jest --cacheDirectory cache cluster.test.cjs 2>&1");
  expect(output).toMatch(/^Tests: +1 passed, 1 total$/m);
});

test("the types compile without skipLibCheck, and refuse a second condition", async () => {
  const program = `import type { Compare, Entry, Guard, Operation } from "quorate-client";
    declare const guard: Guard;
    declare const entry: Entry;
    const key = "k";
    const two = { key, exists: true, modRevision: 2 };
    const both = { put: { key, value: "v" }, delete: { key } };
    export const comparisons: Compare[] = [
      guard,
      { key, op: ">", version: 1 },
      { key, op: "=", exists: true },
      // @ts-expect-error
      two,
      // @ts-expect-error
      { key, value: "v", version: 1 },
      // @ts-expect-error
      { key, op: "<", exists: true },
      // @ts-expect-error
      { key },
    ];
    export const operations: Operation[] = [
      { put: entry },
      { delete: entry },
      { get: { prefix: "a/" } },
      // @ts-expect-error
      both,
      // @ts-expect-error
      { get: { key, prefix: "a/" } },
      // @ts-expect-error
      { delete: { key, prefix: "a/" } },
    ];`;
  writeFileSync(join(folder, "types.mts"), program);
  const flags = "--strict --noEmit --target es2023 --module nodenext --types node";
  expect(await run(`tsc ${flags} types.mts`)).toBe("");
});
