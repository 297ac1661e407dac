/** What some tests need, and not every machine has. */
import { spawnSync } from "node:child_process";

export const hasFlock = spawnSync("flock", ["--version"]).status === 0;
