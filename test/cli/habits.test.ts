/** Input that users of etcdctl, Consul and Redis type out of habit. */
import { Buffer } from "node:buffer";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import type { Command } from "commander";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { createProgram } from "../../src/cli/program.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";
import { clientOf } from "../client/fixtures.ts";
import { CliFixture } from "./fixture.ts";
import { inProcess } from "./in-process.ts";
import { printed } from "./run.ts";

let fixture: CliFixture;
beforeAll(async () => {
  fixture = await CliFixture.start();
});
afterAll(() => fixture.end());

const call = (line: string, given = {}) => fixture.call(line.split(" "), given);

test.each([
  "list",
  "list app/",
  "export",
  "lease list",
  "lock list",
  "user list",
  "role list",
  "quota list",
  "du app/",
])("%s reports an empty result at a terminal, but not in a pipe", async (line) => {
  const stderr = expect.stringMatching(/^quorate: there are no .*\n$/);
  expect(await call(line, { terminal: true })).toEqual({ code: 0, stdout: "", stderr });
  expect(await call(line)).toEqual({ code: 0, stdout: "", stderr: "" });
});

describe("the version option", () => {
  test.each([
    "put k -Verbose",
    "put k -V",
    "put k v --version 3",
    "del k --version",
    "lock k node --version",
    "role add -Viewers",
    "-Verbose put k v",
    "put -- -V",
  ])("does not make %s succeed without doing anything", async (line) => {
    expect(await call(line)).toMatchObject({ code: 2, stdout: "" });
  });

  test.each(["-V", "serve --version", "restore -V", "member list -V"])(
    "works in %s",
    async (line) => {
      const stdout = expect.stringMatching(/^\d+\.\d+\.\d+\n$/);
      expect(await inProcess(line.split(" "))).toMatchObject({ code: 0, stdout });
    },
  );

  test("is a value after --, as the error says", async () => {
    expect((await call("put dash -Verbose")).stderr).toContain("put -- before it");
    await call("put dash -- -Verbose");
    expect((await call("get dash --raw")).stdout).toBe("-Verbose");
    await call("del dash");
  });
});

test.each(["list", "ls", "verify", "status"])("backup %s does not save a backup", async (word) => {
  const stderr = expect.stringMatching(new RegExp(`quorate inspect.*\\./${word}`));
  expect(await call(`backup ${word}`)).toEqual({ code: 2, stdout: "", stderr });
});

describe("an option without its value", () => {
  test("never takes the next option as its value, in any command", async () => {
    const check = async (command: Command, path: readonly string[]) => {
      for (const inner of command.commands) await check(inner, [...path, inner.name()]);
      for (const { long } of command.options.filter(({ required }) => required)) {
        command.configureOutput({ outputError() {} });
        expect(() => command.parseOptions([long, "--help"]), `${path.join(" ")} ${long}`).toThrow(
          "argument missing before --help",
        );
      }
    };
    await check(await createProgram(), []);
  });

  test.each(["del --prefix --yes", "del --prefix --timeout=1s", "watch --prefix -- ls"])(
    "%s is a usage error",
    async (line) => {
      const stderr = expect.stringContaining("if that is the value, write --prefix=--");
      expect(await call(line)).toEqual({ code: 2, stdout: "", stderr });
    },
  );

  test("a value that only looks like an option is still accepted", async () => {
    expect(printed(await call("del --prefix=--yes"))).toMatchObject({ prefix: "--yes" });
    expect(await call("list --delimiter --")).toMatchObject({ code: 0, stderr: "" });
    const stderr = "quorate: --force is used as the value of --prefix, not as an option\n";
    expect(await call("del --prefix --force")).toMatchObject({ code: 0, stderr });
  });
});

test.each([
  ["role set app --read-write app/*", 0],
  ["role grant app read app/*", 0],
  ["list app/*", 0],
  ["export app/*", 0],
  ["del --prefix app/*", 0],
  ["del app/*", 0],
  ["get app/*", 1],
])("%s warns that * is not a wildcard", async (line, code) => {
  const stderr = expect.stringContaining("not a wildcard: the prefix app/ selects");
  expect(await call(line)).toMatchObject({ code, stderr });
});

test.each([
  ["decr a", "'decr'; use quorate increment <key> -1"],
  ["EXPIRE a 5", "'EXPIRE'; use quorate put <key> <value> --ttl <time>"],
  ["unlock a", "'unlock'; a lock is released when its program exits"],
  ["explain", "'explain'; see --help"],
  ["lpush a", "'lpush'; Quorate has no lists"],
  ["block", "(Did you mean lock?)"],
])("the unknown command %s gets a suggestion only if one is relevant", async (line, expected) => {
  expect(await call(line)).toMatchObject({ code: 2, stderr: expect.stringContaining(expected) });
});

test("put stores the argument @file literally, and explains how to store a file", async () => {
  const stderr = expect.stringContaining("use quorate put conf - < app.json");
  expect(await call("put conf @app.json")).toMatchObject({ code: 0, stderr });
  expect(printed(await call("get conf"))).toMatchObject({ value: "@app.json" });
});

test("put --keep-ttl keeps the time to live", async () => {
  await call("put session 1 --ttl 1h");
  await call("put session 2 --keep-ttl");
  expect(printed(await call("get session"))).toMatchObject({
    value: "2",
    ttl_ms: expect.any(Number),
  });
});

test("the client library accepts an endpoint without a scheme", async () => {
  const address = new URL(fixture.endpoints).host;
  expect(await clientOf({ endpoints: [address] }).get("missing")).toBeNull();
});

test("status shows active alarms", async () => {
  const alarm = (action: string) => {
    const body = JSON.stringify({ action, alarm: "NOSPACE", memberID: "0" });
    return fetch(`${fixture.endpoints}/v3/maintenance/alarm`, { method: "POST", body });
  };
  await alarm("ACTIVATE");
  expect(printed(await call("status"))).toMatchObject({ alarms: "NOSPACE" });
  await alarm("DEACTIVATE");
  expect(printed(await call("status"))).not.toHaveProperty("alarms");
});

test("inspect explains how to check an etcd data directory", async () => {
  const directory = temporaryFolder();
  mkdirSync(join(directory, "member", "snap"), { recursive: true });
  writeFileSync(join(directory, "member", "snap", "db"), "");
  const stderr = expect.stringContaining("but etcd's: run etcdctl snapshot save");
  expect(await inProcess(["inspect", directory])).toMatchObject({ code: 3, stderr });
});

describe("import", () => {
  const lines = (name: string) =>
    `{"key":"${name}/a","value":"1"}\n{"key":"${name}/b","value":"2"}\n`;

  test("reads gzip-compressed input", async () => {
    const input = gzipSync(lines("zipped"));
    expect(printed(await call("import json -", { input }))).toEqual({ imported: 2, left_out: 0 });
  });

  test.each([
    [lines("cut").slice(0, -5), "is cut off"],
    [gzipSync(lines("cut")).subarray(0, -4), "is a gzip file that is cut off"],
    [Buffer.from("28b52ffd0000", "hex"), "is compressed with zstd"],
  ])("writes nothing from an unreadable file (%#)", async (input, expected) => {
    const stderr = expect.stringContaining(expected);
    expect(await call("import json -", { input })).toMatchObject({ code: 3, stderr });
    expect(printed(await call("list cut/ --count"))).toEqual({ count: 0 });
  });
});

test("PERMISSION_DENIED names the missing permission, but not the keys of a lease", async () => {
  const id = Number(printed(await call("lease grant 1h"))["id"]);
  await call(`put hidden 1 --lease ${id}`);
  await call("role set app --read-write app/");
  await call("user set ann --role app");
  const client = clientOf({ endpoints: [fixture.endpoints] });
  await client.users.put("root", { password: "a long secret", roles: ["root"] });
  await client.users.enable();
  const root = { env: { QUORATE_USER: "root:a long secret" } };
  const { token } = printed(await call("token create --for ann", root));
  const ann = { env: { QUORATE_TOKEN: token } };
  for (const [line, expected] of [
    ["get other", 'to read the key "other"'],
    ["put größe 1", 'to write the key "größe"'],
    ["list other/", 'to read all keys with the prefix "other/"'],
    ["del --all --yes", "to write all keys:"],
    [`put app/a 1 --lease ${id}`, "to write every key of the lease"],
    [`lease get ${id}`, "to read every key of the lease"],
    ["compact 1", "to operate the cluster"],
    ["role delete app", "for this request: it needs the role root"],
  ]) {
    const stderr = expect.stringContaining(`ann does not have permission ${expected}`);
    expect(await call(line, ann)).toMatchObject({ code: 3, stderr });
  }
});
