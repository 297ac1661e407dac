/** Builds the program as a single executable that contains Node.js. */
import { execFileSync } from "node:child_process";
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { bundleSingleFile } from "../build/bundle.ts";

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
  const parts = join(folder, "parts");
  const main = join(parts, "main.mjs");
  await bundleSingleFile(main);
  const output = join(folder, "quorate");
  const config = {
    main,
    mainFormat: "module",
    executable: node,
    output,
    disableExperimentalSEAWarning: true,
    // The code cache halves the startup time, but works only on the architecture that built it.
    useCodeCache: arch === process.arch,
  };
  const file = join(parts, "sea.json");
  writeFileSync(file, JSON.stringify(config));
  // A fixed seed makes the build reproducible.
  execFileSync(process.execPath, ["--random-seed=1", "--build-sea", file], { stdio: "pipe" });
  rmSync(parts, { recursive: true });
  return output;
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
