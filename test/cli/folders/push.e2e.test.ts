/** `quorate push` writes a folder's differences, all or nothing. */
import { execFileSync } from "node:child_process";
import { mkdirSync, readdirSync, symlinkSync, truncateSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { respond, serve } from "../../client/scripted-node.ts";
import { CliFixture } from "../fixture.ts";
import { printed } from "../run.ts";
import { type Files, filesOf, keysOf, putLock, revisionOf, setKeys, writeFiles } from "./files.ts";

let cli: CliFixture;
beforeAll(async () => {
  cli = await CliFixture.start();
});
afterAll(() => cli.end());

const folderOf = (files: Files) => writeFiles(join(temporaryFolder(), "source"), files);
const push = (folder: string, prefix: string, ...more: string[]) =>
  cli.call(["push", folder, prefix, "--yes", ...more]);
const many = (count: number, value: string, name = "f") =>
  Object.fromEntries(Array.from({ length: count }, (_, at) => [`${name}${at}`, value]));

test("only differences are written, in one revision", async () => {
  const before = await setKeys(cli, "diff/", { same: "1", edited: "old", stale: "1" });
  const folder = folderOf({ same: "1", edited: "new", "sub/added": "\xff\r\n" });
  expect(printed(await push(folder, "diff/", "--delete"))).toEqual({
    prefix: "diff/",
    created: 1,
    updated: 1,
    deleted: 1,
    skipped: 0,
    revision: before + 1,
    undo: `quorate undo diff/ --change ${before + 1}`,
    previous_revision: before,
  });
  expect(await keysOf(cli, "diff/")).toEqual({ same: "1", edited: "new", "sub/added": "\xff\r\n" });
  const again = printed(await push(folder, "diff/", "--delete"));
  expect(again).toMatchObject({ revision: before + 1, updated: 0, undo: null });
});

test("the question follows the preview, and a no writes nothing", async () => {
  const args = ["push", folderOf({ a: "1" }), "asked/"];
  expect((await cli.call(args)).code).toBe(2);
  const declined = await cli.call(args, { answer: async () => "n" });
  expect(declined.stderr).toMatch(/^create asked\/a\nTo push .* create 1, .*\nContinue\?/);
  expect([declined.code, await keysOf(cli, "asked/")]).toEqual([3, {}]);
  expect((await cli.call(args, { answer: async () => "y" })).code).toBe(0);
  expect(await keysOf(cli, "asked/")).toEqual({ a: "1" });
});

test("a key that changes during the question stops the whole push", async () => {
  await setKeys(cli, "race/", { a: "old", b: "old" });
  const answer = () => setKeys(cli, "race/", { b: "theirs" }).then(() => "y");
  const { code } = await cli.call(["push", folderOf({ a: "new", b: "new" }), "race/"], { answer });
  expect([code, await keysOf(cli, "race/")]).toEqual([1, { a: "old", b: "theirs" }]);
});

test("the undo keeps a write to another key that came before the push's own", async () => {
  let theirs = 0;
  const answer = async () => {
    theirs = await setKeys(cli, "late/", { other: "theirs" });
    return "y";
  };
  const { stdout } = await cli.call(["push", folderOf({ a: "1" }), "late/"], { answer });
  expect(JSON.parse(stdout).undo).toBe(`quorate undo late/ --change ${theirs + 1}`);
  expect(JSON.parse(stdout).previous_revision).toBe(theirs);
});

test("--delete spares reserved and excluded names, locks, and the key of a folder", async () => {
  const kept = { ".git/x": "1", "m/.quorate-y": "1", "a.bak": "1", "secrets/.env": "1", "d/": "" };
  await setKeys(cli, "spare/", { ...kept, "gone/": "", "deep/secrets/x": "1", "../odd": "1" });
  const lock = await putLock(cli, "spare/", 0xabc);
  const folder = folderOf({ "d/a": "1", "x/.b.bak": "1", ".git/HEAD": "1", "secrets/new": "1" });
  const globs = ["--exclude", "*.bak", "--exclude", "./secrets/**"];
  expect((await push(folder, "spare/", "--delete", ...globs)).code).toBe(0);
  expect(await keysOf(cli, "spare/")).toEqual({ ...kept, "d/a": "1", [lock]: "me" });
});

test("a glob with a final slash spares nested folders, and both commands name them", async () => {
  await setKeys(cli, "nested/", { "old/secrets/key": "kept" });
  const folder = folderOf({ "a/secrets": "file", "secrets/key": "1", "\x1b[2J/secrets/key": "1" });
  const flags = ["--delete", "--exclude", "secrets/"];
  const named = (stderr: string) => stderr.match(/(?<=leaves out ).*(?=;)/g);
  const pushed = await push(folder, "nested/", ...flags);
  expect(await keysOf(cli, "nested/")).toEqual({ "a/secrets": "file", "old/secrets/key": "kept" });
  expect(named(pushed.stderr)).toEqual(["\\u001b[2J/secrets/", "old/secrets/"]);
  const files = filesOf(folder);
  const pulled = await cli.call(["pull", "nested/", folder, ...flags]);
  expect([pushed.code, pulled.code, filesOf(folder)]).toEqual([0, 0, files]);
  expect(named(pulled.stderr)).toEqual(["old/secrets/", "\\u001b[2J/secrets/"]);
});

test("a file whose key belongs to a lock is skipped and named", async () => {
  const lock = await putLock(cli, "held/", 0xabd);
  const folder = folderOf({ a: "1", [lock]: "file" });
  expect((await push(folder, "held/", "--dry-run")).code).toBe(6);
  const { code, stdout } = await push(folder, "held/");
  expect([code, await keysOf(cli, "held/")]).toEqual([6, { a: "1", [lock]: "me" }]);
  expect(stdout).toContain(`{"key":"held/${lock}","action":"skip","reason":"lock"}`);
});

const sparse = (bytes: number) => (path: string) => {
  writeFiles(join(path, ".."), { odd: "" });
  truncateSync(path, bytes);
};

test.for<[string, (path: string) => unknown, string]>([
  ["a FIFO", (path) => execFileSync("mkfifo", [path]), "is a FIFO"],
  ["a dangling link", (path) => symlinkSync("nothing", path), "no such file"],
  ["a link to itself", (path) => symlinkSync("odd", path), "too many symbolic links"],
  ["a link to its own folder", (path) => symlinkSync(".", path), "is a link loop"],
  ["a link to a folder with a longer name", (path) => symlinkSync("../source2", path), "leaves"],
  ["a link into .git", (path) => symlinkSync(".git/config", path), "is a link into .git"],
  ["a file over the cluster's limit", sparse(1_600_000), "is too large"],
  ["a file over any limit", sparse(2 ** 40), "is too large"],
])("%s stops a push until it is excluded", async ([, make, problem]) => {
  const folder = folderOf({ a: problem, ".git/config": "secret" });
  mkdirSync(`${folder}2`);
  make(join(folder, "odd"));
  const before = await setKeys(cli, "odd/", { a: "old", odd: "kept" });
  for (const flag of ["--yes", "--dry-run", "--no-atomic"]) {
    const { code, stderr } = await push(folder, "odd/", "--delete", flag);
    expect([code, await revisionOf(cli)]).toEqual([3, before]);
    expect(stderr).toMatch(new RegExp(`source/odd.*${problem}`));
  }
  expect((await push(folder, "odd/", "--delete", "--exclude", "odd")).code).toBe(0);
  expect(await keysOf(cli, "odd/")).toEqual({ a: problem, odd: "kept" });
});

test("a glob for folders excludes a link to a folder, but no link to a file", async () => {
  const folder = folderOf({ "shop/users": "ann" });
  symlinkSync("users", join(folder, "shop/.htpasswd"));
  symlinkSync("shop", join(folder, ".folder"));
  symlinkSync("missing", join(folder, ".dangling"));
  await setKeys(cli, "linked/", { "shop/.htpasswd": "old" });
  expect((await push(folder, "linked/", "--delete", "--exclude", ".*/")).code).toBe(0);
  expect(await keysOf(cli, "linked/")).toEqual({ "shop/.htpasswd": "ann", "shop/users": "ann" });
});

test("a glob for folders does not hide a link to a file outside the folder", async () => {
  const folder = folderOf({ "shop/a": "1" });
  symlinkSync(join(folderOf({ users: "ann" }), "users"), join(folder, "shop/.htpasswd"));
  const { stderr } = await push(folder, "outside/", "--delete", "--exclude", ".*/");
  expect(stderr).toContain("is a link that leaves the folder");
});

test("links within the folder are followed, also into an excluded folder", async () => {
  const folder = folderOf({ "..2026/app.conf": "1" });
  symlinkSync("..2026", join(folder, "..data"));
  symlinkSync("..data/app.conf", join(folder, "app.conf"));
  symlinkSync(folder, `${folder}-link`);
  expect((await push(`${folder}-link`, "links/", "--exclude", "..*")).code).toBe(0);
  expect(await keysOf(cli, "links/")).toEqual({ "app.conf": "1" });
});

const DATED = "..2026_05_04_14_05_00.123456789";

/** Writes files as Kubernetes does for a ConfigMap or Secret. */
function mount(folder: string, files: Files): string {
  writeFiles(join(folder, DATED), files);
  symlinkSync(DATED, join(folder, "..data"));
  for (const name of readdirSync(join(folder, DATED))) {
    symlinkSync(`..data/${name}`, join(folder, name));
  }
  return folder;
}

test("each file of a mounted ConfigMap or Secret is pushed once, or not at all", async () => {
  const folder = mount(folderOf({}), { a: "1", "sub/b": "2", private: "3" });
  mount(join(folder, "tls"), { crt: "4" });
  await setKeys(cli, "mount/", { "..data/private": "3" });
  expect((await push(folder, "mount/", "--delete", "--exclude", "/private")).code).toBe(0);
  expect(await keysOf(cli, "mount/")).toEqual({ a: "1", "sub/b": "2", "tls/crt": "4" });
});

test("a mount that Kubernetes is about to update is pushed once", async () => {
  const next = "..2026_05_04_14_06_00.42";
  const folder = mount(folderOf({ [`${next}/a`]: "new" }), { a: "old" });
  symlinkSync(next, join(folder, "..data_tmp"));
  expect((await push(folder, "updating/")).code).toBe(0);
  expect(await keysOf(cli, "updating/")).toEqual({ a: "old" });
});

test.for<[string, Files, string | null, Files]>([
  ["no ..data", { [`${DATED}/a`]: "1" }, null, {}],
  ["a folder ..data", { [`${DATED}/a`]: "1", "..data/a": "1" }, null, {}],
  ["a link to another folder", { [`${DATED}/a`]: "1", "v1/b": "2" }, "v1", { "..data/b": "2" }],
  ["a link to a file", { [DATED]: "1" }, DATED, { "..data": "1" }],
])("a folder with %s is not taken for a mount", async ([name, files, target, linked]) => {
  const folder = folderOf(files);
  if (target !== null) symlinkSync(target, join(folder, "..data"));
  expect((await push(folder, `${name}/`)).code).toBe(0);
  expect(await keysOf(cli, `${name}/`)).toEqual({ ...files, ...linked });
});

test("a folder that is missing or has no files deletes nothing", async () => {
  const before = await setKeys(cli, "kept/", { a: "1" });
  const empty = folderOf({ ".git/HEAD": "1" });
  for (const folder of [empty, join(empty, "missing"), join(empty, ".git/HEAD")]) {
    expect((await push(folder, "kept/", "--delete")).code).toBe(3);
  }
  expect((await push("", "kept/", "--delete")).code).toBe(2);
  expect((await push(empty, "kept", "--delete")).code).toBe(2);
  expect((await push(empty, "kept/", "--exclude", "")).code).toBe(2);
  expect(await revisionOf(cli)).toBe(before);
});

test.for<[string, Files, boolean]>([
  ["10,000 changes", many(10_000, "1"), true],
  ["10,001 changes", many(10_001, "1"), false],
  ["5.9 MiB", many(6, "x".repeat(1_030_000)), true],
  ["6 MiB", many(6, "x".repeat(1024 * 1024)), false],
])("%s are one transaction or need --no-atomic", async ([name, files, fits]) => {
  const [folder, prefix, before] = [folderOf(files), `${name}/`, await revisionOf(cli)];
  const { code } = await push(folder, prefix);
  expect([code, await revisionOf(cli)]).toEqual(fits ? [0, before + 1] : [3, before]);
  expect((await push(folder, prefix, "--no-atomic")).code).toBe(0);
  expect(await keysOf(cli, prefix)).toEqual(files);
});

test.for<[string, Files]>([
  ["1,200 small files", many(1_200, "1")],
  ["3 MB", many(5, "x".repeat(600_000))],
  ["128 files of 5.9 MiB", many(128, "x".repeat(48_300))],
])("one transaction undoes what one has pushed: %s", async ([name, files]) => {
  const prefix = `undone ${name}/`;
  const edited = Object.entries(files).map(([file, value]) => [file, `y${value.slice(1)}`]);
  const states = [files, Object.fromEntries(edited), { f0: "the others are deleted" }];
  for (const state of states) {
    const [old, before] = [await keysOf(cli, prefix), await revisionOf(cli)];
    expect(printed(await push(folderOf(state), prefix, "--delete")).revision).toBe(before + 1);
    printed(await cli.call(["undo", prefix, "--to", `${before}`, "--yes"]));
    expect(await revisionOf(cli)).toBe(before + 2);
    expect(await keysOf(cli, prefix)).toEqual(old);
    printed(await push(folderOf(state), prefix, "--delete"));
  }
});

test("--no-atomic writes batches of 128, and its undo has a warning", async () => {
  const before = await revisionOf(cli);
  const { stdout } = await push(folderOf(many(300, "1")), "batches/", "--no-atomic", "-o", "table");
  expect(await revisionOf(cli)).toBe(before + 3);
  expect(stdout).toContain(`To undo it: quorate undo batches/ --to ${before}\n`);
  expect(stdout).toContain("also reverts later writes");
  const { stderr } = await push(folderOf(many(300, "2")), "batches/", "--no-atomic");
  expect(stderr).toContain("also reverts later writes");
});

test("a small push that a proxy refuses as too large is not applied", async () => {
  const url = await serve((response, body) => {
    if (body.length > 2_000) return void response.writeHead(413).end("too large");
    const { method, url: path } = response.req;
    const content = body !== "" && { body, headers: { "content-type": "application/json" } };
    void fetch(cli.endpoints + path, { method, ...content }).then(async (result) => {
      respond(response, await result.json(), result.status);
    });
  });
  const { code, stderr } = await push(folderOf(many(50, "1")), "proxied/", "-e", url);
  expect([code, stderr]).toEqual([3, expect.stringContaining("raise its limit")]);
});

test("--no-atomic deletes last, and prints the undo if it stops halfway", async () => {
  await setKeys(cli, "half/", { "a-stale": "1", z: "old" });
  let before = 0;
  const answer = async () => {
    before = await setKeys(cli, "half/", { "a-stale": "theirs" });
    return "y";
  };
  const args = ["push", folderOf({ ...many(127, "1"), z: "new" }), "half/", "--delete"];
  const { code, stderr } = await cli.call([...args, "--no-atomic"], { answer });
  expect(code).toBe(6);
  expect(stderr).toContain(
    `after 128 keys: run it again, or undo it: quorate undo half/ --change ${before + 1}`,
  );
  expect(await keysOf(cli, "half/")).toMatchObject({ "a-stale": "theirs", z: "new" });
});

test("a quota is checked first, and counts deletes only in the same transaction", async () => {
  await setKeys(cli, "quota/", many(100, "1", "old"));
  await cli.call(["quota", "set", "quota/", "--keys", "100"]);
  const before = await revisionOf(cli);
  const refused = await push(folderOf(many(100, "1")), "quota/", "--delete", "--no-atomic");
  expect([refused.code, await revisionOf(cli)]).toEqual([3, before]);
  expect(refused.stderr).toContain("its quota is 100");
  expect((await push(folderOf(many(20, "1")), "quota/", "--delete")).code).toBe(0);
  expect(await keysOf(cli, "quota/")).toEqual(many(20, "1"));
});
