/** A command refuses a wrong file that is huge or endless, without reading all of it. */
import { truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { temporaryFolder } from "../support/temporary-folder.ts";
import { CliProcess } from "./run.ts";

/** A sparse file of 3 GB, which has zeros after `start`. */
function hugeFile(start = ""): string {
  const path = join(temporaryFolder(), "disk.img");
  writeFileSync(path, start);
  truncateSync(path, 3e9);
  return path;
}

async function errorOf(command: string, file: string): Promise<string> {
  const { code, stderr } = await new CliProcess([...command.split(" "), file]).ended;
  expect([2, 3]).toContain(code);
  return stderr;
}

test.each(["txn --file", "get key --cacert", "serve --config", "etcd --config-file"])(
  "%s names the file and its limit",
  async (command) => {
    for (const file of [hugeFile(), "/dev/zero"]) {
      expect(await errorOf(command, file)).toContain(`${file} is larger than the limit of 64 MiB`);
    }
  },
);

test.each(["import json", "import consul"])("%s refuses zeros and a huge line", async (command) => {
  expect(await errorOf(command, "/dev/zero")).toContain("/dev/zero is not text");
  for (const file of [hugeFile('{"key'), hugeFile('["key')]) {
    expect(await errorOf(command, file)).toContain(`${file} is larger than the limit of 500 MiB`);
  }
});

test("import redis refuses an endless file by its first bytes", async () => {
  expect(await errorOf("import redis", "/dev/zero")).toContain("it is not an RDB file");
});

test("import json refuses a long text that begins without any valid entry", async () => {
  const file = hugeFile("GET /index.html 200\n".repeat(100_000));
  expect(await errorOf("import json", file)).toContain(
    `first 10000 entries of ${file} are invalid`,
  );
});
