/** Finds the Node.js that runs the nodes. Bun and Deno can run the tests, but not a node. */
import { spawnSync } from "node:child_process";

/** The command `node` may be a version manager's wrapper, or an alias of Bun or Deno. */
const PATH_EXPRESSION = 'process.versions.bun || process.versions.deno ? "" : process.execPath';

export function nodeExecutable(): string {
  if (!("bun" in process.versions || "deno" in process.versions)) return process.execPath;
  const env = { ...process.env, NODE_OPTIONS: "" };
  const { status, stdout } = spawnSync("node", ["-p", PATH_EXPRESSION], { env, encoding: "utf8" });
  if (status === 0 && stdout.trim() !== "") return stdout.trim();
  throw new Error(
    "under Bun and Deno, a test cluster needs Node.js on the PATH: install Node.js, and do not " +
      "use Bun's option --bun",
  );
}
