/**
 * Preloaded into a node, this kills it after one of its changes to the data directory. The query of
 * the module's URL has that directory as `in`, and the number of the change as `step`.
 */
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";

const query = new URL(import.meta.url).searchParams;
const directory = String(query.get("in"));
let stepsLeft = Number(query.get("step"));

function afterChange(path: unknown): void {
  if (String(path).startsWith(directory) && --stepsLeft === 0) process.kill(process.pid, "SIGKILL");
}

for (const name of ["mkdirSync", "writeFileSync", "renameSync"] as const) {
  const change = fs[name];
  fs[name] = (...args) => {
    const result = change(...args);
    afterChange(args[0]);
    return result;
  };
}

const { rename } = fs;
fs.rename = (from, to, done) => {
  rename(from, to, (error) => {
    afterChange(from);
    done(error);
  });
};

syncBuiltinESMExports();
