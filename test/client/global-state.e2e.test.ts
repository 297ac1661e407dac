/** The client changes nothing global in an application, in any form in which it is published. */
import { execFile } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { promisify } from "node:util";
import { build } from "rolldown";
import { afterAll, describe, expect, test } from "vitest";
import { Cluster } from "../support/cluster.ts";

const ROOT = join(import.meta.dirname, "..", "..");
const APPLICATION = join(import.meta.dirname, "observing-application.ts");
const run = promisify(execFile);

const cluster = await Cluster.start({ size: 1 });
const folder = mkdtempSync(join(ROOT, ".quorate", "client-"));
afterAll(async () => {
  rmSync(folder, { recursive: true });
  await cluster[Symbol.asyncDispose]();
});

await run(process.execPath, [join(ROOT, "dev/build/client-package.ts"), folder]);

async function observe(file: string, loader: string, preparation: string): Promise<unknown> {
  const args = [APPLICATION, file, loader, preparation, cluster.members[0].url];
  return JSON.parse((await run(process.execPath, args)).stdout);
}

describe.each([
  ["quorate", join(dirname(process.env["TEST_PROGRAM"]), "client.js")],
  ["quorate-client", join(folder, "index.js")],
])("the package %s changes nothing global", (name, entry) => {
  const unchanged = { afterImport: [], afterUse: [], fetched: "status 200" };

  test.each([
    ["nothing", "status 200"],
    ["fetch", "status 200"],
    ["its own dispatcher", "own dispatcher"],
    ["fetch with its own dispatcher", "own dispatcher"],
  ])("if the application has used %s before", async (preparation, fetched) => {
    expect(await observe(entry, "import", preparation)).toEqual({ ...unchanged, fetched });
  });

  test("if it is loaded with require", async () => {
    expect(await observe(entry, "require", "nothing")).toEqual(unchanged);
  });

  test.each([
    ["esm", "mjs", "import"],
    ["cjs", "cjs", "require"],
  ] as const)("if the application bundles it as %s", async (format, extension, loader) => {
    const file = join(folder, `${name}.${extension}`);
    await build({ input: entry, platform: "node", output: { file, format } });
    expect(await observe(file, loader, "nothing")).toEqual(unchanged);
  });
});
