/** An unset variable of a script never stands for all keys in a permission or a quota. */
import { afterAll, expect, test } from "vitest";
import { CliFixture, UNREACHABLE_URL } from "./fixture.ts";

const cli = await CliFixture.start();
afterAll(() => cli.end());

const wordsOf = (line: string) => line.split(" ").map((word) => (word === "''" ? "" : word));
const run = (line: string) => cli.call([...wordsOf(line), "-o", "table"]);

test.each([
  ["role set r --read ''", "--all-keys"],
  ["role set r --write ''", "--all-keys"],
  ["role set r --read a/ --read-write ''", "--all-keys"],
  ["role set r --all-keys read --write ''", "--all-keys"],
  ["role grant r read ''", "--all-keys"],
  ["role grant r read", "--all-keys"],
  ["role grant r read '' --end m", "--all-keys"],
  ["role grant r read a/ --all-keys", "--all-keys"],
  ["role grant r read --all-keys --exact", "--all-keys"],
  ["role grant r read a --end ''", "--to-last-key"],
  ["role grant r read a --end m --to-last-key", "--to-last-key"],
  ["role revoke r ''", "--all-keys"],
  ["quota set '' --keys 1", "--all-keys"],
  ["quota set --keys 1", "--all-keys"],
  ["quota delete ''", "--all-keys"],
  [`import etcd --from ${UNREACHABLE_URL} --prefix '' --delete-extra`, "omit --prefix"],
])("%s is refused before any request, and names %s", async (line, remedy) => {
  const { code, stderr } = await run(`${line} -e ${UNREACHABLE_URL} --timeout 100ms`);
  expect([code, stderr]).toEqual([2, expect.stringContaining(remedy)]);
});

test("options select all keys, and ranges that are open at one end", async () => {
  for (const [line, printed] of [
    ["role set r --all-keys read --write a/", "r: read *, write a/*"],
    ["role revoke r --all-keys", "r: write a/*"],
    ["role revoke r a/", "r: no permissions"],
    ["role grant r read m --to-last-key", "r: read m to the last key"],
    ["role revoke r m --to-last-key", "r: no permissions"],
    ["role grant r write --all-keys --end m", 'r: write "" to m'],
    ["role revoke r --all-keys --end m", "r: no permissions"],
    ["role grant r readwrite --all-keys", "r: readwrite *"],
    ["quota set --all-keys --keys 9", "limited the store to 9 keys"],
    ["quota delete --all-keys", "deleted 1 quota of the store"],
  ] as const) {
    expect(await run(line), line).toEqual({ code: 0, stdout: `${printed}\n`, stderr: "" });
  }
});
