/** Reading a backup file that another process removes. */
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { join } from "node:path";
import { expect, test, vi } from "vitest";
import { readSelected } from "../../src/backup/reading/read-backup.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";

test("a file that is removed before it is opened causes one error, and no crash", async () => {
  const file = join(temporaryFolder(), "backup");
  fs.writeFileSync(file, "");
  const { statSync } = fs;
  vi.spyOn(fs, "statSync").mockImplementationOnce((path) => {
    const stats = statSync(path);
    fs.rmSync(path);
    return stats;
  });
  const streams = vi.spyOn(fs, "createReadStream");
  syncBuiltinESMExports();
  await expect(readSelected(file, null, {})).rejects.toMatchObject({
    name: "OperatorError",
    message: expect.stringContaining(`cannot read ${file}`),
  });
  // A stream that is still opening would fail later, with no reader to handle the error.
  expect(streams.mock.results.map(({ value }) => value.destroyed)).toEqual([true]);
});
