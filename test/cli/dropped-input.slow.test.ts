/** No command drops a part of its input, or reads it as something else. */
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { temporaryFolder } from "../support/temporary-folder.ts";
import { CliFixture, UNREACHABLE_URL } from "./fixture.ts";
import { printed } from "./run.ts";

let cli: CliFixture;

/** The word `''` stands for an empty argument, as from an unset variable. */
function call(line: string, input?: string) {
  const words = line.split(" ").map((word) => (word === "''" ? "" : word));
  return cli.call(words, { input });
}

const allKeys = async () => (await call("list")).stdout;

beforeAll(async () => {
  cli = await CliFixture.start();
  for (const key of ["k", "a/1", "b/1"]) await call(`put ${key} v`);
});
afterAll(() => cli.end());

async function expectRefusal(line: string, expected: object, input?: string): Promise<void> {
  const before = await allKeys();
  expect(await call(line, input)).toMatchObject(expected);
  expect(await allKeys()).toBe(before);
}

const usageError = (text: string) => ({ code: 2, stderr: expect.stringContaining(text) });
const FROM_ETCD = `import etcd --from ${UNREACHABLE_URL} --timeout 100ms`;

test.each([
  ["put k w --if-version 9 --if-version 1", "only once"],
  ["put k w --if-version 0 --if-version=1", "only once"],
  ["put k w --if-revision 9 --if-revision 2", "only once"],
  ["del --prefix a/ --prefix b/", "only once"],
  ["history --prefix a/ --prefix b/", "only once"],
  ["history --prefix '' --prefix b/", "only once"],
  // With a key as well, a watch that accepts the options ends at once.
  ["watch k --prefix a/ --prefix b/", "only once"],
  ["watch --events put --events delete", "only once"],
  [`${FROM_ETCD} --prefix a/ --prefix b/`, "only once"],
  ["put k w --if-version ''", "whole number"],
  ["put k w --if-revision ''", "whole number"],
  ["put k w --ttl ''", "duration"],
  ["put k w --lease ''", "whole number"],
  ["put k w --ttl 5 --keep-ttl", "cannot be used with"],
  ["put k two words", "too many arguments"],
  ["increment n ''", "whole number"],
  ["del ''", "must not be empty"],
  ["del --prefix ''", "must not be empty"],
  ["del --prefix a/ --if-version 9", "cannot be used with"],
  ["del k --if-version 9 --if-version 1", "only once"],
  ["del --prefix a/ b/", "exactly one"],
  ["del k a/1", "too many arguments"],
  ["undo a/ --to '' --yes", "Use a time"],
  ["undo --exact '' --to 2 --yes", "must not be empty"],
  ["put k w --lease 1 --lease 2", "only once"],
  ["put k w --lease 1 --ttl 5", "cannot be used with"],
  ["put k w --lease 1 --keep-ttl", "cannot be used with"],
  ["put k w --lease 0", "whole number"],
  ["put k w --ttl 0", "duration"],
  ["txn --file a.json --file b.json", "only once"],
  ["txn --file ''", "must not be empty"],
  ["txn a.json", "too many arguments"],
  [`${FROM_ETCD} --from ${UNREACHABLE_URL}0`, "only once"],
  ["get k --revision ''", "whole number"],
  ["get k --at ''", "Use a time"],
  ["get k --at 1s --revision 2", "cannot be used with"],
  ["get k --raw --ttl", "cannot be used with"],
  ["get k --raw -o json", "cannot be used with"],
  ["token create --raw -o json", "cannot be used with"],
  ["token create --ttl ''", "duration"],
  ["token create --for ''", "must not be empty"],
  ["list a/ b/", "too many arguments"],
  ["list --limit ''", "whole number"],
  ["list --count --limit 1", "cannot be used with"],
  ["export a/ b/", "too many arguments"],
  ["export --at ''", "Use a time"],
  ["history k --since ''", "Use a time"],
  ["history k --from ''", "must not be empty"],
  ["history k --identity key.txt", "add --from"],
  ["undo a/ --from '' --to 2 --yes", "must not be empty"],
  ["undo a/ --identity key.txt --to 2 --yes", "add --from"],
  ["du --file ''", "must not be empty"],
  ["du --identity key.txt", "add --file"],
  ["push . '' --yes", "with a slash"],
  ["pull a/ . --exclude ''", "must not be empty"],
  ["pull a/ . --watch --revision 2", "cannot be used with"],
  ["watch k --since ''", "whole number"],
  ["watch k --events ''", "Use put"],
  ["watch k --since 99 --no-value", "after --"],
  ["watch k --since 99 --prev -- true", "cannot get previous values"],
  ["lock l --ttl '' -- true", "duration"],
  ["lock list --owner ann", "lock list has no --owner"],
  ["lock list --ttl 1m", "lock list has no --ttl"],
  ["lease grant ''", "duration"],
  ["lease revoke 1 2", "too many arguments"],
  ["quota set a/ --bytes '' --keys 9", "Use a size"],
  ["compact ''", "whole number"],
  ["user set ann --role ''", "must not be empty"],
  ["role grant r read '' --exact", "must not be empty"],
  ["role grant r read a --end b --end z", "only once"],
])("%s is refused", (line, text) => expectRefusal(line, usageError(text)));

test("--if-revision 0 writes only a missing key", async () => {
  await expectRefusal("put k w --if-revision 0", { code: 1 });
  expect(printed(await call("put new v --if-revision 0"))).toMatchObject({ version: 1 });
});

test("inspect refuses a range of entries for a file that has no log", async () => {
  const file = join(temporaryFolder(), "keys.backup");
  await call(`backup ${file}`);
  await expectRefusal(`inspect ${file} --from 2`, usageError("only for a data directory"));
  await expectRefusal(`inspect ${file} --to 2`, usageError("only for a data directory"));
});

test("role set keeps each right that it is given for one prefix", async () => {
  const { permissions } = printed(await call("role set both --read a/ --write a/"));
  expect(JSON.stringify(permissions)).toMatch(/read.*write/);
});

test.each(["--if-version 9 --if-revision 2", "--if-version 1 --if-revision 9"])(
  "put %s checks both conditions",
  (flags) => expectRefusal(`put k w ${flags}`, { code: 1 }),
);

const PUT = '"success": [{"put": {"key": "k", "value": "w"}}]';

test.each([
  [`{"compare": [{"key": "k", "version": 9}], "compare": [], ${PUT}}`, '"compare" twice'],
  [`{"compare": [{"key": "k", "version": 9, "key": "a/1", "version": 1}], ${PUT}}`, '"key" twice'],
  [`{"compare": [{"key": "k", "version": 9, "v\\u0065rsion": 1}], ${PUT}}`, '"version" twice'],
  ['{"success": [{"delete": {"key": "k"}, "delete": {"key": "a/1"}}]}', '"delete" twice'],
  [`{"compare": [{"key": "k", "version": 9, "exists": true}], ${PUT}}`, "exactly one"],
  [`{"compare": [{"key": "k", "version": null}], ${PUT}}`, "received null"],
  [`{"compare": [], "compare": [], ${PUT}}`, '"compare" twice'],
  [`{"compare": null, ${PUT}}`, "received null"],
  ['{"success": [{"put": {"key": "k", "value": "w", "ttl": null}}]}', "ttl"],
  ['{"success": [{"delete_prefix": {"prefix": ""}}]}', "prefix"],
  ['{"success": [{"delete_prefix": {"prefix": null}}]}', "received null"],
  ['{"success": [{"delete": {"key": "k"}, "get": {"key": "k"}}]}', "an operation is one of"],
  [`{"compares": [{"key": "k", "version": 9}], ${PUT}}`, "compares"],
  [`{"compare": [{"key": "k", "version": 1, "modRevision": 9}], ${PUT}}`, "modRevision"],
  ['{"success": [{"put": {"key": "k", "value": "w", "ttl_seconds": 5}}]}', "ttl_seconds"],
  ['{"success": [{"put": {"key": "k", "value": "w"}, "ttl": 5}]}', "ttl"],
  ['{"success": [{"delete": {"key": "k", "if_version": 9}}]}', "if_version"],
  [`{${PUT}} {"compare": [{"key": "k", "version": 9}]}`, "JSON"],
])("the transaction %s is refused", (json, text) => expectRefusal("txn", usageError(text), json));

test.each([
  ['{"key": "i", "value": "v", "ttl": 60, "ttl": null}', 'line 1: it has the field "ttl" twice'],
  ['{"key": "i", "value": "v",\n"key": "j", "value": "v"}', 'line 1: it has the field "key" twice'],
  ['{"key": "i", "value": "v", "ttl": ""}', "must be a number"],
  ['{"key": "i", "value": "v", "ttl": 5, "ttl_ms": 7}', "either"],
  ['{"key": "i", "value": null}', "must be a string"],
])("the import of %s is skipped and reported", (json, text) => {
  return expectRefusal("import json -", { code: 6, stderr: expect.stringContaining(text) }, json);
});

test("a repeated field in an array skips only its own entry", async () => {
  const entries = [
    { key: "array/1", value: '{"a": 1, "a": 2}, \\' },
    { key: "array/2", value: "v", second: "w" },
    { key: "array/3", value: "v" },
  ];
  const json = JSON.stringify(entries).replace("second", "value");
  const stderr = expect.stringContaining('entry 2 (line 1): it has the field "value" twice');
  expect(await call("import json -", json)).toMatchObject({ code: 6, stderr });
  expect((await call("list array/ --keys-only -o raw")).stdout).toMatch(
    /^array\/1.*\narray\/3.*\n$/,
  );
});

test("a repetition that drops nothing, or that overrides a setting, is accepted", async () => {
  await call("put same v --if-version 0 --if-version 0 --ttl 1m --ttl 1h");
  expect(printed(await call("get same")).ttl_ms).toBeGreaterThan(60_000);
  expect(printed(await call("del --prefix sam --prefix sam"))).toMatchObject({ deleted: 1 });
  const entry = '{"key": "same", "value": "w", "ttl": null, "key":"same" }';
  expect(printed(await call("import json -", entry))).toMatchObject({ imported: 1 });
});
