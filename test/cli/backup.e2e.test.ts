/** The output and errors of `quorate backup`, `restore` and `recover`. */
import { execFile } from "node:child_process";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { readdirSync, readFileSync, statSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { gzipSync } from "node:zlib";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { contentOf } from "../service/backup-helpers.ts";
import { keyFor } from "../service/lab.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";
import { preloading } from "./folders/pull-control.ts";
import { inProcess } from "./in-process.ts";
import { PROGRAM, printed, quorate } from "./run.ts";
import { UNREACHABLE_URL, CliFixture } from "./fixture.ts";

const run = promisify(execFile);
let fixture: CliFixture;
beforeAll(async () => {
  fixture = await CliFixture.start();
});
afterAll(() => fixture.end());

async function put(key: string, value: string): Promise<number> {
  return Number(printed(await fixture.call(["put", key, value]))["revision"]);
}

test("etcd-snapshot refuses to write its file and its report to one stream", async () => {
  const result = await quorate(["etcd-snapshot", "/dev/fd/1", temporaryFolder()]);
  const stderr = expect.stringContaining("cannot write the snapshot to standard output");
  expect(result).toMatchObject({ code: 2, stdout: "", stderr });
});

describe("backup", () => {
  test("works where folders cannot be synced, but fails if the sync fails", async () => {
    const file = join(temporaryFolder(), "monday.backup");
    const backUpWith = (code: string) =>
      fixture.run(["backup", file], preloading("fake-folder-sync.ts", { TEST_SYNC_ERROR: code }));
    expect(await backUpWith("EINVAL")).toMatchObject({ code: 0, stderr: "" });
    expect(await quorate(["inspect", file])).toMatchObject({ code: 0 });
    expect(await backUpWith("EIO")).toMatchObject({ code: 3 });
  });

  test("prints JSON in a pipe, and writes a file that only its owner can read", async () => {
    const folder = temporaryFolder();
    const file = join(folder, "monday.backup");
    const revision = await put("b/pipe", "hello");
    const bytes = await fixture.run(["backup", file]);
    const size = statSync(file).size;
    expect(printed(bytes)).toEqual({ file, revision, bytes: size, node: "n1" });
    expect(statSync(file).mode & 0o777).toBe(0o600);
    const { store } = contentOf(readFileSync(file));
    expect(store.revision).toBe(revision);
    expect(Buffer.from(store.get(keyFor("b/pipe"))?.value ?? []).toString()).toBe("hello");
    expect(readdirSync(folder)).toEqual(["monday.backup"]);
  });

  test("shows progress and then a summary at a terminal", async () => {
    const file = join(temporaryFolder(), "b");
    for (let at = 0; at < 5; at++) await put(`b/large/${at}`, "x".repeat(100_000));
    const { code, stdout, stderr } = await fixture.run(["backup", file], { terminal: true });
    expect({ code, stderr }).toEqual({ code: 0, stderr: "" });
    expect(stdout).toMatch(/^\r\S+\d [kM]?B received/);
    const last = stdout.trimEnd().split("\u001b[K").at(-1);
    expect(last).toMatch(/^\S+ has revision \d+, from n1: 0\.5 MB$/);
  });

  test("writes to standard output with -, and fails on a closed pipe or a terminal", async () => {
    const revision = await put("b/stdout", "x".repeat(100_000));
    const folder = temporaryFolder();
    const env = {
      ...process.env,
      QUORATE_ENDPOINTS: fixture.endpoints,
      PROGRAM,
      NODE: process.execPath,
    };
    const script = '"$NODE" "$PROGRAM" backup - | cat > b; echo "${PIPESTATUS[0]}"';
    const { stdout, stderr } = await run("bash", ["-c", script], { cwd: folder, env });
    expect({ stdout, stderr }).toEqual({ stdout: "0\n", stderr: "" });
    expect(contentOf(readFileSync(join(folder, "b"))).store.revision).toBe(revision);
    expect(readdirSync(folder)).toEqual(["b"]);
    const cut = fixture.start(["backup", "-"]);
    cut.closeOutput();
    const { code, stderr: why } = await cut.ended;
    expect(code).toBe(3);
    expect(why).toMatch(/^quorate: standard output cannot be written: .*EPIPE/);
    const shown = await fixture.run(["backup", "-"], { terminal: true });
    expect(shown).toMatchObject({ code: 2, stdout: "" });
  });

  test.each([
    "/dev/fd/1 | cat > b",
    "/dev/fd/1 > b",
    "/dev/fd/3 3>&1 | cat > b",
    "link | cat > b",
    "b > b",
  ])("backup %s writes nothing after the backup", async (words) => {
    const cwd = temporaryFolder();
    symlinkSync("/dev/fd/1", join(cwd, "link"));
    const env = { ...process.env, QUORATE_ENDPOINTS: fixture.endpoints };
    const script = `set -o pipefail; "$0" "$1" backup ${words}`;
    await run("bash", ["-c", script, process.execPath, PROGRAM], { cwd, env });
    expect(await inProcess(["inspect", join(cwd, "b")])).toMatchObject({ code: 0, stderr: "" });
  });

  test.each([
    ["gzip", gzipSync("a backup")],
    ["zstd", Buffer.from("28b52ffd0000", "hex")],
    ["xz", Buffer.from("fd377a585a00", "hex")],
    ["bzip2", Buffer.from("BZh91AY&SY")],
  ])(
    "commands that read a backup recognize one that is compressed with %s",
    async (name, bytes) => {
      const file = join(temporaryFolder(), "b");
      writeFileSync(file, bytes);
      const stderr = expect.stringContaining(`${file} is compressed with ${name}: decompress it`);
      for (const words of ["inspect", "du --file", "restore --dry-run", "history key --from"]) {
        const result = await fixture.call([...words.split(" "), file]);
        expect(result, words).toMatchObject({ code: 3, stderr });
      }
    },
  );

  test("writes into a named pipe without replacing it", async () => {
    const pipe = join(temporaryFolder(), "pipe");
    await run("mkfifo", [pipe]);
    const reading = run("cat", [pipe], { encoding: "buffer", maxBuffer: 2 ** 26 });
    onTestFinished(() => void reading.child.kill());
    const { revision } = printed(await fixture.run(["backup", pipe]));
    expect(statSync(pipe).isFIFO()).toBe(true);
    expect(contentOf((await reading).stdout).store.revision).toBe(revision);
  });

  test("replaces an existing file only with a complete backup", async () => {
    const folder = temporaryFolder();
    const file = join(folder, "b");
    writeFileSync(file, "the old one");
    const unreachable = await inProcess(["backup", file, "--endpoints", UNREACHABLE_URL]);
    expect(unreachable.code).toBe(3);
    expect(unreachable.stderr).toMatch(
      /^quorate: .*check that a node is running there, or set --endpoints/,
    );
    expect(readFileSync(file, "utf8")).toBe("the old one");
    expect(readdirSync(folder)).toEqual(["b"]);
    expect((await fixture.call(["backup", file])).code).toBe(0);
    contentOf(readFileSync(file));
    expect(readdirSync(folder)).toEqual(["b"]);
  });

  test("fails over to the next endpoint if one is unreachable", async () => {
    const file = join(temporaryFolder(), "b");
    const both = `${UNREACHABLE_URL},${fixture.endpoints}`;
    expect(printed(await inProcess(["backup", file, "--endpoints", both]))["node"]).toBe("n1");
  });

  test.each([
    ["is truncated", (whole: Buffer) => whole.subarray(0, whole.length - 1)],
    ["is corrupted", (whole: Buffer) => whole.fill(0, 60, 61)],
  ])("leaves no file if the download %s", async (_what, corrupt) => {
    const folder = temporaryFolder();
    const response = await fetch(`${fixture.endpoints}/v1/admin/backup`);
    const corrupted = corrupt(Buffer.from(await response.arrayBuffer()));
    const headers = Object.fromEntries(
      ["quorate-node", "quorate-revision"].map((name) => [name, response.headers.get(name) ?? ""]),
    );
    const proxy = createServer((_request, reply) => {
      reply.writeHead(200, headers);
      reply.end(corrupted);
    });
    await new Promise<void>((resolve) => proxy.listen(0, "127.0.0.1", resolve));
    onTestFinished(() => {
      proxy.close();
    });
    const url = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
    const { code, stderr } = await inProcess(["backup", join(folder, "b"), "--endpoints", url]);
    expect(stderr).toMatch(
      /^quorate: the backup from n1 is incomplete or damaged \(.+\): try again\n$/,
    );
    expect(code).toBe(3);
    expect(readdirSync(folder)).toEqual([]);
  });

  test("reports why the file cannot be written", async () => {
    const { code, stderr } = await fixture.call(["backup", "/nowhere/b"]);
    expect(stderr).toMatch(/^quorate: cannot write \/nowhere\/b: ENOENT.*\n$/);
    expect(code).toBe(3);
  });
});

describe("restore and recover", () => {
  test("print their result and the command that starts the node", async () => {
    const folder = temporaryFolder();
    const file = join(folder, "b");
    const revision = await put("r", "1");
    await fixture.call(["backup", file]);
    const dataDir = join(folder, "n1");
    const flags = ["--name", "n1", "--data-dir", dataDir];
    const cluster = ["--initial-cluster", "n1=http://127.0.0.1:5001"];
    const made = printed(await quorate(["restore", file, ...flags, ...cluster]));
    expect(made).toMatchObject({ name: "n1", data_dir: dataDir, revision });
    const again = await quorate(["restore", file, ...flags, ...cluster]);
    expect(again).toMatchObject({ code: 3, stdout: "" });
    expect(again.stderr).toMatch(/^quorate: .* is not empty .*\n$/);

    const accepted = ["recover", ...flags, "--i-accept-data-loss"];
    const recovered = await quorate(accepted, { terminal: true });
    expect(recovered.code).toBe(0);
    expect(recovered.stdout).toContain(`quorate serve --name n1 --data-dir ${dataDir} …`);
    expect(recovered.stderr).toMatch(
      /^quorate: LOST: .* after entry \d+ of term \d+\. .*Never start the other nodes.*\n$/,
    );
  });

  test("read settings from environment variables, as serve does", async () => {
    const folder = temporaryFolder();
    const file = join(folder, "b");
    await fixture.call(["backup", file]);
    const env = {
      QUORATE_NAME: "n9",
      QUORATE_DATA_DIR: join(folder, "n9"),
      QUORATE_INITIAL_CLUSTER: "n8=http://127.0.0.1:5008,n9=http://127.0.0.1:5009",
    };
    expect(printed(await quorate(["restore", file], { env }))["name"]).toBe("n9");
    const other = await quorate(["restore", file, "--name", "n7"], { env });
    expect(other.stderr).toContain("--initial-cluster lists n8, n9, but not this node");
    expect(other.code).toBe(2);
  });

  test("do not require certificates for https peer URLs", async () => {
    const folder = temporaryFolder();
    const file = join(folder, "b");
    await fixture.call(["backup", file]);
    const flags = ["--name", "n1", "--data-dir", join(folder, "n1")];
    const cluster = ["--initial-cluster", "n1=https://127.0.0.1:5001"];
    expect(printed(await quorate(["restore", file, ...flags, ...cluster]))["name"]).toBe("n1");
    const env = { QUORATE_INITIAL_CLUSTER: "n1=https://127.0.0.1:5001" };
    const accepted = ["recover", ...flags, "--i-accept-data-loss"];
    expect((await quorate(accepted, { env })).code).toBe(0);
  });

  test("recover refuses to run without --i-accept-data-loss", async () => {
    const { code, stderr } = await quorate(["recover", "--data-dir", "/nowhere"]);
    expect(stderr).toMatch(
      /^quorate: recovery loses every acknowledged write .* add --i-accept-data-loss\n$/,
    );
    expect(code).toBe(2);
  });
});
