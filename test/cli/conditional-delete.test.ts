/** `quorate del` takes the conditions of `put`, and a conflict names its key. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { CliFixture } from "./fixture.ts";
import { keysOf, setKeys } from "./folders/files.ts";
import { printed } from "./run.ts";

let cli: CliFixture;
beforeAll(async () => {
  cli = await CliFixture.start();
});
afterAll(() => cli.end());

test.for(["--if-version", "--if-revision"])("%s guards a delete", async (flag) => {
  const revision = await setKeys(cli, "app/", { a: "1" });
  const current = flag === "--if-version" ? 1 : revision;
  for (const command of [
    ["del", "app/a"],
    ["put", "app/a", "2"],
  ]) {
    for (const wrong of [0, current + 1]) {
      const { code, stderr } = await cli.call([...command, flag, String(wrong)]);
      expect([code, stderr]).toEqual([1, expect.stringContaining('(key "app/a")')]);
    }
  }
  for (const many of [
    ["--prefix", "app/"],
    ["--all", "--yes"],
  ]) {
    expect((await cli.call(["del", ...many, flag, String(current)])).code).toBe(2);
  }
  expect(await keysOf(cli, "app/")).toEqual({ a: "1" });
  const args = ["del", "app/a", flag, String(current)];
  expect(printed(await cli.call(args))).toMatchObject({ deleted: true });
  expect((await cli.call(args)).code).toBe(1);
  expect(printed(await cli.call(["del", "app/a", flag, "0"]))).toMatchObject({ deleted: false });
});
