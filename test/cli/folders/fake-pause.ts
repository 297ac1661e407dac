/**
 * Preload that pauses a command before its change number `TEST_PAUSE_AT` of the file system. It
 * creates the file `TEST_GATE`, and continues once that is gone.
 */
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";

const { TEST_GATE: gate = "", TEST_PAUSE_AT: pauseAt } = process.env;
const POLL_MS = 5;
const { closeSync, openSync } = fs;
let changes = 0;

function beforeChange(): void {
  if (changes++ !== Number(pauseAt)) return;
  closeSync(openSync(gate, "w"));
  const nothing = new Int32Array(new SharedArrayBuffer(4));
  while (fs.existsSync(gate)) Atomics.wait(nothing, 0, 0, POLL_MS);
}

for (const name of ["mkdirSync", "openSync", "renameSync", "rmdirSync", "unlinkSync"]) {
  const original = fs[name];
  fs[name] = (...args: unknown[]) => {
    if (name !== "openSync" || args[1] === "wx") beforeChange();
    return original(...args);
  };
}

// A recursive removal has many steps, between which another process can run.
fs.rmSync = (given) => {
  const path = String(given);
  const stats = fs.lstatSync(path, { throwIfNoEntry: false });
  if (stats === undefined) return;
  if (!stats.isDirectory()) return fs.unlinkSync(path);
  for (const name of fs.readdirSync(path).sort()) fs.rmSync(`${path}/${name}`);
  fs.rmdirSync(path);
};
syncBuiltinESMExports();
