/** Builds the program as a single executable that contains Node.js. */
import { execFileSync } from "node:child_process";
import { mkdirSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { build } from "rolldown";
import { bundleChunks } from "../build/bundle.ts";

export type Architecture = "x64" | "arm64";

export interface ExecutableOptions {
  readonly arch: Architecture;
  /** The Node.js binary to embed. It must be for `arch`, and match the running version. */
  readonly node: string;
}

/** Writes the program into `folder`. Returns its path. */
export async function buildExecutable(
  folder: string,
  { arch, node }: ExecutableOptions,
): Promise<string> {
  const parts = resolve(folder, "parts");
  await bundleChunks(parts);
  // A code cache shortens the start, but works only on the architecture that built it.
  if (arch === process.arch) runNode(parts, ["--eval", await bundleScript("write-code-caches.ts")]);
  const names = readdirSync(parts).sort();
  const assets = Object.fromEntries(names.map((name) => [name, name]));
  // The executable contains this path, so it is relative.
  const main = "executable-main.cjs";
  writeFileSync(join(parts, main), await bundleScript("executable-main.ts"));
  const output = resolve(folder, "quorate");
  const executable = resolve(node);
  const config = {
    main,
    assets,
    executable,
    output,
    disableExperimentalSEAWarning: true,
    // NODE_OPTIONS belongs to other applications. The executable takes `--node-options=` instead.
    execArgvExtension: "cli",
  };
  writeFileSync(join(parts, "sea.json"), JSON.stringify(config));
  runNode(parts, ["--build-sea", "sea.json"]);
  rmSync(parts, { recursive: true });
  return output;
}

/** Returns a script of this folder as CommonJS, with everything that it imports. */
async function bundleScript(name: string): Promise<string> {
  const { output } = await build({
    cwd: import.meta.dirname,
    input: `./${name}`,
    platform: "node",
    write: false,
    output: { format: "cjs", comments: false },
  });
  return output[0].code;
}

/**
 * A code cache depends on V8's seed, and on everything that the process has compiled before. For a
 * reproducible build, the process therefore gets a fixed seed, no variables and no script file.
 */
function runNode(cwd: string, args: readonly string[]): void {
  execFileSync(process.execPath, ["--random-seed=1", ...args], { cwd, env: {}, stdio: "pipe" });
}

export interface NodeFiles {
  readonly program: string;
  readonly license: string;
}

/** Downloads the running version of Node.js for `arch` from the npm registry. */
export function fetchNode(folder: string, arch: Architecture): NodeFiles {
  mkdirSync(folder, { recursive: true });
  const name = `node-linux-${arch}@${process.versions.node}`;
  const pack = ["pack", name, "--loglevel=error", "--pack-destination", folder];
  const archive = execFileSync("npm", pack, { encoding: "utf8" }).trim();
  const files = ["package/bin/node", "package/LICENSE"];
  execFileSync("tar", ["-xzf", archive, ...files], { cwd: folder });
  const [program = "", license = ""] = files.map((file) => join(folder, file));
  return { program, license };
}
