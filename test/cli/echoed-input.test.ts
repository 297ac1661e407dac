/** No command prints a value that it has read from standard input, as that may be a secret. */
import { afterAll, expect, test } from "vitest";
import { CliFixture } from "./fixture.ts";

const cli = await CliFixture.start();
afterAll(() => cli.end());

const SECRET = "hunter2";
const txn = (fields: string) => `{"success":[{"put":{"key":"k",${fields}}}]}`;

test.each([
  ["put k -", SECRET, 0],
  ["put k -", Buffer.from(`${SECRET}\xff`, "latin1"), 0],
  ["put k - --if-version 0", SECRET, 1],
  ["txn", txn(`"value":"${SECRET}"`), 0],
  ["txn", txn(`"value":${SECRET}`), 2],
  ["txn", txn(`"value":"${SECRET}","value":"${SECRET}!"`), 2],
  ["txn", txn(`"value":"${SECRET}!","encoding":"base64"`), 2],
  ["txn", SECRET, 2],
  ["import json -", `{"key":"k","value":"${SECRET}"}`, 0],
  ["import json -", `{"key":"k","value":"${SECRET}","value":"${SECRET}!"}`, 6],
  ["import json -", `{"key":"k","value":${SECRET}}\n{"key":"k","value":"1"}\n`, 6],
  ["import consul -", `[{"key":"k","value":"${SECRET}!"}]`, 3],
  ["import consul -", `[{"key":"k","value":${SECRET}}]`, 3],
])("%s does not echo %s in any format", async (line, input, code) => {
  for (const format of ["table", "json", "raw"]) {
    const result = await cli.call([...line.split(" "), "-o", format], { input });
    expect(result.stdout + result.stderr).not.toMatch(/hunter|aHVudGVy/);
    expect(result.code).toBe(code);
  }
});

test("put prints the other fields, and a value from its arguments", async () => {
  const fieldsOf = async (value: string) =>
    Object.keys(JSON.parse((await cli.call(["put", "k", value], { input: "1" })).stdout));
  expect(await fieldsOf("-")).toEqual(["key", "version", "revision"]);
  expect(await fieldsOf("1")).toEqual(["key", "value", "version", "revision"]);
});
