/** Different permissions never print alike. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { call } from "../support/client.ts";
import { CliFixture } from "./fixture.ts";

const NAMES = ["/app/", "/app/*", "*", "a", "a to b", "a, read b", '"a"', "a\n", "a\\n", "/w=="];
const RANGES = [
  ...NAMES.flatMap((name) => [{ key: name }, { prefix: name }, { start: name }]),
  { prefix: "" },
  { start: "a", end: "c" },
  { key: "a to c" },
  { start: "a", end: "the last key" },
  { key: "/w==", key_encoding: "base64" },
  { key: "\\xff" },
  { key: "a\u200b" },
];
const ROLES = [...RANGES.map((range) => [range]), [{ key: "a" }, { key: "b" }]];

let cli: CliFixture;

beforeAll(async () => {
  cli = await CliFixture.start();
  for (const [at, ranges] of ROLES.entries()) {
    const body = { permissions: ranges.map((range) => ({ right: "read", ...range })) };
    await call(`${cli.endpoints}/v1/roles/r${at}`, { method: "PUT", body });
  }
});
afterAll(() => cli.end());

test.for(["table", "raw"])("role list -o %s prints each role differently", async (format) => {
  const { stdout } = await cli.call(["role", "list", "-o", format]);
  const lines = stdout.split("\n").filter((line) => /^r\d/.test(line));
  const visible = lines.map((line) => line.replace(/^r\d+\s+|\u200b/g, ""));
  expect(visible).toHaveLength(ROLES.length);
  expect(visible.filter((text, at) => visible.indexOf(text) !== at)).toEqual([]);
});

test.for([
  [["/app/"], "read /app/*"],
  [["/app/*", "--exact"], 'read the key "/app/*"'],
  [["/app/*"], 'read "/app/*"*'],
  [["/app/a", "--exact"], "read /app/a"],
  [["--all-keys", "--end", "m"], 'read "" to m'],
] as const)("the range %j is printed as %s", async ([range, text]) => {
  await cli.call(["role", "set", "shown", "--operator"]);
  const { stdout } = await cli.call(["role", "grant", "shown", "read", ...range, "-o", "table"]);
  expect(stdout).toBe(`shown: ${text}, operate the cluster\n`);
});
