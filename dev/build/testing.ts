/** Bundles `quorate/testing`, as an ES module and for CommonJS, in which Jest runs by default. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { build } from "rolldown";

const ROOT = join(import.meta.dirname, "..", "..");

/** With `"module": "node16"`, a CommonJS file cannot import the declarations of an ES module. */
const COMMONJS_TYPES = `\
import type * as testing from "./index.js" with { "resolution-mode": "import" };
export type ClusterOptions = testing.ClusterOptions;
export type TestCluster = testing.TestCluster;
export declare const startCluster: typeof testing.startCluster;
`;

/** Writes the folder `testing` beside the program, which is in `folder`. */
export async function bundleTesting(folder: string): Promise<void> {
  const outputs = [
    ["index.ts", "index.js", "esm"],
    ["index.ts", "index.cjs", "cjs"],
    ["exit-with-parent.ts", "exit-with-parent.js", "esm"],
    ["probe-responder.ts", "probe-responder.js", "esm"],
  ] as const;
  for (const [source, name, format] of outputs) {
    const output = { file: join(folder, "testing", name), format };
    await build({ cwd: ROOT, platform: "node", input: `src/testing/${source}`, output });
  }
  writeFileSync(join(folder, "testing", "index.d.cts"), COMMONJS_TYPES);
}
