/** The splitting of streams into lines, for import files and for etcd's watches. */
import { Readable } from "node:stream";
import { expect, onTestFinished, test, vi } from "vitest";
import { readLines } from "../../src/cli/arguments/lines.ts";

async function linesOf(chunks: readonly string[], lengthMax = 1_000_000): Promise<string[]> {
  return (await Array.fromAsync(readLines(Readable.from(chunks), "FILE", lengthMax))).flat();
}

test("a line and its ending may span chunks", async () => {
  expect(await linesOf(["a", "b\r", "\nc\nd"])).toEqual(["ab", "c", "d"]);
});

test("a long line is not scanned again for each chunk", async () => {
  const chunks = [...Array.from({ length: 100 }, () => "x".repeat(1_000)), "\n"];
  const split = vi.spyOn(String.prototype, "split");
  onTestFinished(() => split.mockRestore());
  await linesOf(chunks);
  expect(split.mock.contexts.filter((text) => text.length >= 1_000)).toHaveLength(1);
});

test("a line above the limit is refused", async () => {
  await expect(linesOf(["abc", "def"], 5)).rejects.toThrow("a line of FILE");
});
