/** Writes V8's code cache beside each chunk in the working directory. */
import assert from "node:assert/strict";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { codeCacheName, compileChunk } from "./chunk-compiler.ts";

for (const filename of readdirSync(".").sort()) {
  const source = readFileSync(filename, "utf8");
  const { cachedData } = compileChunk(source, { filename, produceCachedData: true });
  assert(cachedData, `V8 produced no code cache for ${filename}`);
  writeFileSync(codeCacheName(filename), cachedData);
}
