/** An application can bundle the client of the `quorate` package again. */
import { execFile } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { build } from "rolldown";
import { expect, onTestFinished, test } from "vitest";
import { bundle } from "../../dev/build/bundle.ts";
import { CliFixture } from "../cli/fixture.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";

test("the client works in a CommonJS bundle, which has no import.meta.url", async () => {
  const cli = await CliFixture.start();
  onTestFinished(() => cli.end());
  const folder = temporaryFolder();
  await bundle(folder);
  const [input, file] = [join(folder, "app.mjs"), join(folder, "app.cjs")];
  const program = `import { QuorateClient } from "./client.js";
    const client = new QuorateClient({ endpoints: ["${cli.endpoints}"] });
    client.put("color", "blue").then(({ version }) => console.log("version " + version));`;
  writeFileSync(input, program);
  // Rolldown would supply the URL, but esbuild does not.
  const transform = { define: { "import.meta.url": "undefined" } };
  await build({ input, platform: "node", transform, output: { file, format: "cjs" } });
  expect((await promisify(execFile)(process.execPath, [file])).stdout).toBe("version 1\n");
});
