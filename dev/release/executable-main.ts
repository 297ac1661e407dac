/**
 * The main script of the single executable, whose assets are the chunks of the bundle. It compiles
 * a chunk when that is first required, so a client command does not pay for the server's code.
 */
import { getAsset, getAssetKeys, getRawAsset } from "node:sea";
import { readSystemFile } from "../../src/lib/system.nodejs.ts";
import { codeCacheName, compileChunk } from "./chunk-compiler.ts";

const assets = new Set(getAssetKeys());
const modules = new Map<string, { exports: object }>();

/** The executable's own `require` loads only the modules of Node.js. */
function load(specifier: string): unknown {
  return specifier.startsWith("./") ? loadChunk(specifier.slice("./".length)) : require(specifier);
}

function loadChunk(filename: string): unknown {
  const loaded = modules.get(filename);
  if (loaded !== undefined) return loaded.exports;
  const cache = codeCacheName(filename);
  const run = compileChunk(getAsset(filename, "utf8"), {
    filename,
    ...(assets.has(cache) && { cachedData: new Uint8Array(getRawAsset(cache)) }),
  });
  const module = { exports: {} };
  modules.set(filename, module);
  try {
    run(module.exports, load, module, process.execPath);
  } catch (error) {
    // As in Node.js, no caller gets the partial exports of a chunk that has failed.
    modules.delete(filename);
    throw error;
  }
  return module.exports;
}

/** Node.js removes `--node-options=` even after `--`, where it is an argument of a program. */
function restoreArgumentsAfterDashes(): void {
  const dashes = process.argv.indexOf("--");
  if (dashes === -1) return;
  const typed = readSystemFile("/proc/self/cmdline").split("\0").slice(0, -1);
  const words = typed.slice(typed.indexOf("--"));
  if (words[0] === "--") process.argv = [...process.argv.slice(0, dashes), ...words];
}

restoreArgumentsAfterDashes();
loadChunk("bin.cjs");
