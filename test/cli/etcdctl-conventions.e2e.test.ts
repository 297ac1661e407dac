/** Output formats, global options, and features and hints for users of etcdctl. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { eventually } from "../support/until.ts";
import { inProcess } from "./in-process.ts";
import { printed } from "./run.ts";
import { UNREACHABLE_URL, CliFixture } from "./fixture.ts";

let fixture: CliFixture;
beforeAll(async () => {
  fixture = await CliFixture.start();
});
afterAll(() => fixture.end());

const call = (line: string, terminal = false) => fixture.call(line.split(" "), { terminal });
const shown = async (line: string, terminal = false) => (await call(line, terminal)).stdout;

test("--output overrides the default format, in a pipe and at a terminal", async () => {
  const revision = Number(await shown("put o/a x\ty\u009b -o raw"));
  expect(await shown("get o/a --output raw")).toBe("x\ty\u009b");
  expect(await shown("get o/a --output table")).toBe("x\ty\\u009b\n");
  expect(await shown("get o/a --output json", true)).toBe(
    `{"key":"o/a","value":"x\\ty\\u009b","version":1,"revision":${revision}}\n`,
  );
  expect(await shown("list o/ -o raw")).toBe("o/a\tx\\ty\\u009b\n");
  expect(await shown("list o/ -o raw --keys-only")).toBe("o/a\n");
  expect(await shown("export o/ -o raw")).toBe("o/a\tx\\ty\\u009b\n");
  expect(await shown("status -o table")).toMatch(/^ENDPOINT +NAME/);
  // Retried, because the disk of a busy machine can be slow for a while.
  await eventually(async () => {
    expect(await shown("top -o raw", true)).toBe("healthy\n");
    expect(await shown("top -o table")).toMatch(/^HEALTHY/);
  });
  expect(await shown("lease grant 1m -o raw")).toMatch(/^\d+\n$/);
});

test("global options may precede the command, and later ones take precedence", async () => {
  await call("put g 1");
  const url = fixture.endpoints;
  for (const line of [
    `--endpoints=${url} -o raw get g`,
    `-e${url} --timeout 9s get g -oraw`,
    `-e ${UNREACHABLE_URL} -o json get g -e ${url} -o raw`,
  ]) {
    expect(await inProcess(line.split(" "))).toEqual({ code: 0, stdout: "1", stderr: "" });
  }
  expect(await shown("-o raw leader")).toBe("n1\n");
  expect(await shown("member -o raw list")).toMatch(/^n1\tvoter\t/);
  expect(await shown("complete -- -o json ge")).toMatch(/^get\t/);
  expect(await shown("complete -- --output t")).toBe("table\t\n");
});

test("QUORATE_TIMEOUT is the default of --timeout", async () => {
  await call("put timed 1");
  const get = (text: string, ...flags: string[]) => {
    return fixture.call(["get", "timed", ...flags], { env: { QUORATE_TIMEOUT: text } });
  };
  const refused = await get("1h");
  expect(refused.code).toBe(2);
  expect(refused.stderr).toMatch(/QUORATE_TIMEOUT.*from 1ms to 5m/);
  expect(await get("1h", "--timeout", "1m")).toMatchObject({ code: 0, stderr: "" });
  for (const text of ["1m\r\n", ""]) expect(await get(text)).toMatchObject({ code: 0, stderr: "" });
});

test("get and list show the remaining time to live", async () => {
  await call("put t/a 1 --ttl 1000h");
  await call("put t/b 2");
  expect(await shown("get t/a --ttl", true)).toMatch(/ TTL\nt\/a .* 41d1[56]h\w*\n$/);
  expect(await shown("list t/ --ttl --keys-only -o raw")).toMatch(/^t\/a\t\d+\nt\/b\t\n$/);
  expect(await shown("list t/", true)).not.toContain("TTL");
});

test("compact discards earlier revisions", async () => {
  const [first, second] = [await shown("put c 1 -o raw"), await shown("put c 2 -o raw")].map(
    Number,
  );
  expect(printed(await call(`compact ${second}`))).toMatchObject({ compact_revision: second });
  expect((await call(`get c --revision ${first}`)).stderr).toContain("REVISION_COMPACTED");
  expect(await shown("get c --raw")).toBe("2");
});

test("grant and revoke change one permission or role, and keep the others", async () => {
  await call("role set r --read a/ --operator");
  for (const words of ["write b --exact", "read c --end d", "readwrite a/"]) {
    printed(await call(`role grant r ${words}`));
  }
  printed(await call("role revoke r c --end d"));
  expect(printed(await call("role get r"))).toEqual({
    name: "r",
    permissions: [
      { right: "readwrite", prefix: "a/" },
      { right: "write", key: "b" },
    ],
    operator: true,
  });
  await call("user set u --role root");
  expect(printed(await call("user grant u r"))["roles"]).toEqual(["r", "root"]);
  printed(await call("user revoke u root"));
  expect(printed(await call("user get u"))).toEqual({ name: "u", roles: ["r"], password: false });
  for (const line of ["user get x", "role get x", "role revoke r b", "user revoke u root"]) {
    expect(await call(line), line).toMatchObject({ code: 1, stdout: "" });
  }
});

test.each([
  ["snapshot save f", "'snapshot'; use quorate backup <file>"],
  ["--endpoints=x endpoint health", "'endpoint'; use quorate status"],
  ["user add ann --no-password", "'add'; use quorate user set <name> --password"],
  ["lease timetolive 7", "'timetolive'; use quorate lease get <id>"],
  ["-e x -w json get k", "'-w'; use --output table, json or raw"],
  ["get k --rev=3", "'--rev=…'; use --revision"],
  ["--limit 1 list", "'--limit'; put it after the command"],
  ["--timeout", "'--timeout <time>' argument missing"],
])("the usage error for `%s` explains the correct syntax", async (line, hint) => {
  const { code, stderr } = await call(line);
  expect([code, stderr.slice(-hint.length - 1)]).toEqual([2, `${hint}\n`]);
});
