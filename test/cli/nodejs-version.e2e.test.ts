/** The program on Node.js 23.0 to 23.7, which lack the Zstandard functions that undici needs. */
import { expect, test } from "vitest";
import { temporaryFolder } from "../support/temporary-folder.ts";
import { quorate } from "./run.ts";

const REMOVE = 'delete process.getBuiltinModule("node:zlib").createZstdDecompress;';
const env = { NODE_OPTIONS: `--import="data:text/javascript,${encodeURIComponent(REMOVE)}"` };

test.for(["serve", "etcd"])("%s names the versions it needs", async (name) => {
  const place = ["--data-dir", temporaryFolder()];
  const needs = "this command needs Node.js 22.19 or later, except 23.0 to 23.7";
  const stderr = `quorate: ${needs}; this is ${process.versions.node}\n`;
  expect(await quorate([name, ...place], { env })).toMatchObject({ stdout: "", stderr });
});

test("commands that do not need these functions still work", async () => {
  expect(await quorate(["completion", "bash"], { env })).toMatchObject({ code: 0, stderr: "" });
});
