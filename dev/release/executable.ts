/** Makes the program one file that needs no Node.js: it contains the one that it runs on. */
import { execFileSync } from "node:child_process";
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { bundleInOne } from "../build/bundle.ts";

export type Architecture = "x64" | "arm64";

export interface ExecutableOptions {
  readonly arch: Architecture;
  /** The Node.js to put into it, for `arch`, and of the version that runs this. */
  readonly node: string;
}

/** Writes the program into `folder`. Returns its path. */
export async function buildExecutable(
  folder: string,
  { arch, node }: ExecutableOptions,
): Promise<string> {
  const parts = join(folder, "parts");
  const main = join(parts, "main.mjs");
  await bundleInOne(main);
  const output = join(folder, "quorate");
  const config = {
    main,
    mainFormat: "module",
    executable: node,
    output,
    disableExperimentalSEAWarning: true,
    // Compiled code starts twice as fast, but only where it was compiled for.
    useCodeCache: arch === process.arch,
  };
  const file = join(parts, "sea.json");
  writeFileSync(file, JSON.stringify(config));
  // With the same seed, the same source gives the same bytes.
  execFileSync(process.execPath, ["--random-seed=1", "--build-sea", file], { stdio: "pipe" });
  rmSync(parts, { recursive: true });
  return output;
}

export interface NodeFiles {
  readonly program: string;
  readonly license: string;
}

/** Gets this version of Node.js for `arch` from the registry of npm. */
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
