/** Runs the code blocks of docs/CLIENT.md in order, and checks their output. */
import { execFile } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { promisify } from "node:util";
import { afterAll, beforeAll, expect, test } from "vitest";
import { clusterAndClient, LONG_TIMEOUT, urlsOf } from "./fixtures.ts";

const ROOT = join(import.meta.dirname, "..", "..");
const CLIENT = pathToFileURL(join(ROOT, "src", "client", "index.ts")).href;

let fixture: Awaited<ReturnType<typeof clusterAndClient>>;
beforeAll(async () => {
  fixture = await clusterAndClient();
});
afterAll(() => fixture.end());

const guide = readFileSync(join(ROOT, "docs", "CLIENT.md"), "utf8");
const blocks = [...guide.matchAll(/^```ts\n([^]*?)^```$/gm)].map(([, code = ""]) => code);
/** The expected output, taken from the trailing comment of each `console.log` line. */
const expectedOutput = blocks
  .flatMap((block) => block.split("\n"))
  .filter((line) => line.includes("console.log("))
  .flatMap((line) => /\/\/ (.*)$/.exec(line)?.[1]);

test("the examples in docs/CLIENT.md print the documented output", async () => {
  expect(blocks.length).toBeGreaterThan(8);
  let code = blocks.join("").replaceAll('from "quorate-client"', `from ${JSON.stringify(CLIENT)}`);
  code = code.replace("new QuorateClient({", `$& timeoutMs: ${LONG_TIMEOUT.timeoutMs},`);
  for (const [at, url] of urlsOf(fixture.cluster).entries()) {
    code = code.replaceAll(`http://127.0.0.1:${4001 + at}`, url);
  }
  const file = join(fixture.cluster.folder, "guide.ts");
  writeFileSync(file, code);
  const run = promisify(execFile);
  const { stdout } = await run(process.execPath, [file]);
  expect(stdout.trimEnd().split("\n")).toEqual(expectedOutput);
});
