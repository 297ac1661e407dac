/** `quorate get`, `put`, `increment`, `del` and `status` against a running node. */
import { execFile } from "node:child_process";
import { createServer } from "node:net";
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { PROGRAM, printed, quorate } from "./run.ts";
import { UNREACHABLE_URL, CliFixture } from "./fixture.ts";

let fixture: CliFixture;
beforeAll(async () => {
  fixture = await CliFixture.start();
});
afterAll(() => fixture.end());

test("put, get and del print JSON in a pipe", async () => {
  const set = printed(await fixture.call(["put", "color", "blue"]));
  expect(set).toMatchObject({ key: "color", value: "blue", version: 1 });
  expect(printed(await fixture.call(["get", "color"]))).toEqual(set);
  const again = printed(await fixture.call(["put", "color", "green"]));
  expect(again).toMatchObject({ version: 2, revision: Number(set["revision"]) + 1 });
  const past = await fixture.call(["get", "color", "--revision", String(set["revision"])]);
  expect(printed(past)).toEqual(set);
  expect(printed(await fixture.call(["del", "color"]))).toEqual({
    key: "color",
    deleted: true,
    revision: Number(set["revision"]) + 2,
    undo: `quorate undo --exact color --change ${Number(set["revision"]) + 2}`,
  });
  expect(printed(await fixture.call(["del", "color"]))).toMatchObject({ deleted: false });
});

test("set, ls, rm and delete are aliases of put, list and del", async () => {
  const set = printed(await fixture.call(["set", "alias", "a"]));
  expect(printed(await fixture.call(["ls", "alias"]))).toEqual(set);
  expect(printed(await fixture.call(["rm", "alias"]))).toMatchObject({ deleted: true });
  expect(printed(await fixture.call(["delete", "alias"]))).toMatchObject({ deleted: false });
});

test("get of a missing key exits with 1", async () => {
  const { code, stdout, stderr } = await fixture.call(["get", "nothing"]);
  expect({ code, stdout, stderr }).toEqual({
    code: 1,
    stdout: "",
    stderr: "quorate: there is no key nothing\n",
  });
});

test.each(["..", "a/../b", "/", "a b", "schön/€", "%2F", "?strict", "-", "__proto__"])(
  "the key %j can be written and read back",
  async (key) => {
    expect(printed(await fixture.call(["put", "--", key, `value of ${key}`]))).toMatchObject({
      key,
    });
    expect(printed(await fixture.call(["get", "--", key]))["value"]).toBe(`value of ${key}`);
  },
);

describe("put", () => {
  test("reads the value from standard input with -", async () => {
    const input = "line 1\nline 2\n";
    printed(await fixture.call(["put", "notes", "-"], { input }));
    expect(printed(await fixture.call(["get", "notes"]))["value"]).toBe(input);
    const { stdout } = await fixture.call(["get", "notes", "--raw"]);
    expect(stdout).toBe(input);
  });

  test("stores a value that is not UTF-8, which get prints in base64", async () => {
    const input = new Uint8Array([0xff, 0, 0xfe]);
    const encoded = { value: Buffer.from(input).toString("base64"), encoding: "base64" };
    printed(await fixture.call(["put", "bytes", "-"], { input }));
    expect(printed(await fixture.call(["get", "bytes"]))).toMatchObject(encoded);
  });

  test("exits with 1 and changes nothing if a condition fails", async () => {
    const { revision } = printed(await fixture.call(["put", "kept", "1", "--if-version", "0"]));
    const before = Number(revision) - 1;
    const taken = await fixture.call(["put", "kept", "2", "--if-version", "0"]);
    expect(taken).toMatchObject({ code: 1, stdout: "" });
    expect(taken.stderr).toMatch(/^quorate: VERSION_MISMATCH: .*; read the key again.*\n$/);
    const stale = await fixture.call(["put", "kept", "2", "--if-revision", String(before)]);
    expect(stale).toMatchObject({ code: 1, stdout: "" });
    expect(stale.stderr).toContain("PRECONDITION_FAILED");
    expect(printed(await fixture.call(["get", "kept"]))).toMatchObject({ value: "1" });
    const fresh = await fixture.call([
      "put",
      "kept",
      "2",
      "--if-revision",
      String(revision),
      "--prev",
    ]);
    expect(printed(fresh)).toMatchObject({ version: 2, prev: { value: "1", revision } });
  });

  test("sets a time to live with --ttl", async () => {
    await fixture.call(["put", "short", "v", "--ttl", "1m"]);
    const { ttl_ms: left } = printed(await fixture.call(["get", "short"]));
    expect(left).toBeGreaterThan(30_000);
    expect(left).toBeLessThanOrEqual(60_000);
  });

  test("prints the server's error for a value that is too large", async () => {
    const { code, stderr } = await fixture.call(["put", "k", "x".repeat(100_000)]);
    expect({ code, stderr }).toEqual({ code: 0, stderr: "" });
    const large = await fixture.call(["put", "k", "-"], { input: "x".repeat(2_000_000) });
    expect(large.stderr).toContain("VALUE_TOO_LARGE");
    expect(large.code).toBe(3);
  });
});

test("increment adds positive and negative amounts, and rejects non-numeric values", async () => {
  expect(printed(await fixture.call(["increment", "n"]))).toMatchObject({ key: "n", value: 1 });
  expect(printed(await fixture.call(["increment", "n", "-5"]))).toMatchObject({ value: -4 });
  await fixture.call(["put", "n", "x"]);
  const refused = await fixture.call(["increment", "n"]);
  expect(refused.stderr).toContain("set the key to a whole number first");
  expect(refused.code).toBe(3);
});

describe("endpoints", () => {
  test("reads and writes fail over from an unreachable endpoint", async () => {
    const env = { QUORATE_ENDPOINTS: `${UNREACHABLE_URL},${fixture.endpoints}` };
    expect(printed(await quorate(["put", "k", "v"], { env }))["value"]).toBe("v");
    expect(printed(await quorate(["get", "k"], { env }))["value"]).toBe("v");
  });

  test("an endpoint may be host:port without a scheme", async () => {
    const env = { QUORATE_ENDPOINTS: fixture.endpoints.replace("http://", "") };
    expect(printed(await quorate(["status"], { env }))["name"]).toBe("n1");
  });

  test("a write without a response exits with 4 and reports an unknown outcome", async () => {
    const dropping = createServer((socket) => socket.once("data", () => socket.destroy()));
    dropping.listen(0, "127.0.0.1");
    await once(dropping, "listening");
    const url = `http://127.0.0.1:${(dropping.address() as AddressInfo).port}`;
    const short = ["--timeout", "1s", "--endpoints"];
    const write = await quorate(["put", "once", "v", ...short, url]);
    expect(write.code).toBe(4);
    expect(write.stderr).toContain("the write may have been applied");
    const read = await quorate(["get", "once", ...short, url]);
    expect(read.code).toBe(3);
    // The idempotency key makes it safe to retry the write on another node.
    const second = ["--endpoints", `${url},${fixture.endpoints}`];
    expect(printed(await quorate(["put", "once", "v", ...second]))["version"]).toBe(1);
    expect(printed(await quorate(["get", "once", ...second]))["value"]).toBe("v");
    dropping.close();
  });
});

/** Runs a command whose writes to standard output fail with ENOSPC. */
function onFullDisk(
  ...args: string[]
): Promise<{ readonly code: unknown; readonly stderr: string }> {
  const script = 'exec "$@" > /dev/full';
  const command = ["-c", script, "sh", process.execPath, PROGRAM, ...args];
  const env = { ...process.env, QUORATE_ENDPOINTS: fixture.endpoints };
  return new Promise((resolve) => {
    execFile("sh", command, { env }, (error, _stdout, stderr) => {
      resolve({ code: error?.code ?? 0, stderr });
    });
  });
}

test.skipIf(process.platform !== "linux")(
  "an unwritable standard output exits with 4 for a write and 3 for a read",
  async () => {
    const write = await onFullDisk("put", "untold", "v");
    expect(write.stderr).toMatch(
      /^quorate: standard output cannot be written: ENOSPC[^;]*; the write may have been .*\n$/,
    );
    expect(write.code).toBe(4);
    expect(printed(await fixture.call(["get", "untold"]))).toMatchObject({ value: "v" });
    const read = await onFullDisk("get", "untold");
    expect(read.stderr).toMatch(/^quorate: standard output cannot be written: ENOSPC[^;]*\n$/);
    expect(read.code).toBe(3);
  },
);

describe("del", () => {
  test("--prefix deletes only the keys with that prefix", async () => {
    for (const key of ["gone/a", "gone/b", "gonf"]) await fixture.call(["put", key, "v"]);
    const result = printed(await fixture.call(["del", "--prefix", "gone/"]));
    expect(result).toMatchObject({ prefix: "gone/", deleted: 2 });
    expect((await fixture.call(["get", "gonf"])).code).toBe(0);
  });

  test("--all requires --yes without a terminal", async () => {
    const refused = await fixture.call(["del", "--all"]);
    expect(refused.stderr).toBe(
      "quorate: cannot ask for confirmation without a terminal: add --yes to delete all keys\n",
    );
    expect(refused.code).toBe(2);
    const { count } = printed(await fixture.call(["list", "--count"]));
    expect(count).toBeGreaterThan(0);
    const { deleted } = printed(await fixture.call(["del", "--all", "--yes"]));
    expect(deleted).toBe(count);
  });
});

test("status prints a row for each endpoint, and the error of an unreachable one", async () => {
  const url = fixture.endpoints;
  const given = { env: { QUORATE_ENDPOINTS: `${url},${UNREACHABLE_URL}` } };
  const { code, stdout, stderr } = await quorate(["status"], given);
  const rows = stdout.trim().split("\n");
  const [alive, dead] = rows.map((line) => JSON.parse(line) as object);
  expect(alive).toMatchObject({ endpoint: url, name: "n1", role: "leader", leader: "n1" });
  expect(dead).toMatchObject({ endpoint: UNREACHABLE_URL, role: null });
  expect(stderr).toMatch(
    /^quorate: http:\/\/127\.0\.0\.1:1: .*ECONNREFUSED.*; check that a node is running.*\n$/,
  );
  expect(code).toBe(6);
  expect((await quorate(["status", "-e", url])).code).toBe(0);
  expect((await quorate(["status", "-e", UNREACHABLE_URL])).code).toBe(3);
});
