/** `quorate copy` copies or moves a prefix, all or nothing. */
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { faultyLink } from "../../support/faulty-link.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { until } from "../../support/until.ts";
import { CliFixture } from "../fixture.ts";
import { printed } from "../run.ts";
import {
  jsonLines,
  keysOf,
  post,
  putLock,
  revisionOf,
  setKeys,
  skippedIn,
  writeFiles,
} from "./files.ts";

let cli: CliFixture;
beforeAll(async () => {
  cli = await CliFixture.start();
});
afterAll(() => cli.end());

let pairs = 0;
/** Fills a new source and a new target. */
async function prefixes(source: Record<string, string>, target: Record<string, string> = {}) {
  const [from, to] = [`p${++pairs}/from/`, `p${pairs}/to/`];
  await setKeys(cli, from, source);
  const before = await setKeys(cli, to, target);
  return {
    from,
    to,
    before,
    copy: (...more: string[]) => cli.call(["copy", from, to, "--yes", ...more]),
    /** Runs `meanwhile` between the comparison and the write. */
    copyAfter: (meanwhile: () => Promise<unknown>, ...more: string[]) =>
      cli.call(["copy", from, to, ...more], { answer: () => meanwhile().then(() => "y") }),
    both: async () => [await keysOf(cli, from), await keysOf(cli, to)],
  };
}

const many = (count: number, value = "1") =>
  Object.fromEntries(Array.from({ length: count }, (_, at) => [`k${at}`, value]));
const entryOf = async (key: string) => (await fetch(`${cli.endpoints}/v1/kv/${key}`)).json();

test("the differences are written in one revision, byte for byte", async () => {
  const source = { "": "", same: "1", edited: "new", "\xff\0": "\xfe\r\n", ".git/a": "1" };
  const { to, before, copy, both } = await prefixes(source, { same: "1", edited: "", stale: "1" });
  expect(printed(await copy())).toMatchObject({
    created: 3,
    updated: 1,
    revision: before + 1,
    previous_revision: before,
    undo: `quorate undo ${to} --change ${before + 1}`,
  });
  expect(await both()).toEqual([source, { ...source, stale: "1" }]);
  expect(printed(await copy("--delete"))).toMatchObject({ updated: 0, deleted: 1 });
  expect(printed(await copy())).toMatchObject({ undo: null, previous_revision: before + 2 });
  expect(await both()).toEqual([source, source]);
});

test("the raw output is the revision that undoes a move, even beside a lock", async () => {
  const { from, to, copy, both } = await prefixes({ a: "1", same: "1" }, { a: "0", same: "1" });
  const lock = await putLock(cli, from, 1000);
  const [earlier, before] = [await both(), await revisionOf(cli)];
  expect(await copy("--move", "-o", "raw")).toMatchObject({ code: 0, stdout: `${before}\n` });
  expect(await both()).toEqual([{ [lock]: "me" }, { a: "1", same: "1" }]);
  await cli.call(["undo", from, to, "--to", `${before}`, "--yes"]);
  expect(await both()).toEqual(earlier);
});

test("--exit-code reports differences, even if they exceed one transaction", async () => {
  const { from, to, copy } = await prefixes(many(10_000), { extra: "old" });
  const compare = (...more: string[]) => copy("--dry-run", "--exit-code", ...more);
  const { code, stdout } = await compare("--delete", "--diff");
  expect([code, stdout]).toEqual([1, expect.stringContaining("\n-old\n")]);
  const piped = cli.start(["copy", from, to, "--dry-run", "--exit-code"]);
  piped.closeOutput();
  expect((await piped.ended).code).toBe(1);
  expect([(await copy("--exit-code")).code, (await copy()).code]).toEqual([2, 0]);
  expect([(await compare()).code, (await compare("--delete")).code]).toEqual([0, 1]);
});

test("--revision copies the state that a preview has named onto the current target", async () => {
  const { from, to, copy, both } = await prefixes({ a: "1", gone: "1" }, { a: "0" });
  const { source_revision: reviewed } = jsonLines((await copy("--dry-run")).stdout).at(-1);
  const { stdout } = await copy("--dry-run", "-o", "table");
  expect(stdout).toContain(`To copy ${from} at revision ${reviewed} to ${to}:`);
  await setKeys(cli, from, { a: "unreviewed", gone: null, more: "unreviewed" });
  await setKeys(cli, to, { a: "edited", extra: "1" });
  const result = printed(await copy("--revision", `${reviewed}`, "--delete"));
  expect(result).toMatchObject({ created: 1, updated: 1, deleted: 1, source_revision: reviewed });
  expect((await both())[1]).toEqual({ a: "1", gone: "1" });
});

test("the raw preview has no column for the revision", async () => {
  const { to, copy } = await prefixes({ a: "1" }, { a: "1" });
  expect((await copy("--dry-run", "-o", "raw")).stdout).toBe(`${to}\t0\t0\t0\t0\ttrue\n`);
});

test.for(["2", null])("a move of a revision refuses a source that is now %j", async (value) => {
  const { from, before, copy } = await prefixes({ ...many(200), z: "1" });
  const changed = await setKeys(cli, from, { z: value });
  const { code, stderr } = await copy("--move", "--revision", `${before}`, "--no-atomic");
  expect([code, await revisionOf(cli)]).toEqual([1, changed]);
  expect(stderr).toContain(`${from}z has changed since revision ${before}`);
});

test("a revision that the cluster does not have is refused", async () => {
  const { before, copy } = await prefixes({ a: "1" });
  const { code } = await copy("--revision", `${before + 1}`);
  expect([code, await revisionOf(cli)]).toEqual([3, before]);
});

test("a copy stops reading once it cannot fit, and in batches needs little memory", async () => {
  const { from, to, copy } = await prefixes({});
  const value = "v".repeat(1_000_000);
  for (let at = 0; at < 100; at++) await setKeys(cli, from, { [at]: value });
  let pages = 0;
  const { url } = await faultyLink(cli.endpoints, (request) => {
    if (request.url.startsWith("/v1/kv?")) pages++;
  });
  const { code, stderr } = await copy("-e", url);
  expect([code, stderr]).toEqual([3, expect.stringContaining("add --no-atomic")]);
  expect(pages).toBeLessThan(10);
  const env = { NODE_OPTIONS: "--max-old-space-size=80" };
  const { stdout } = await cli.run(["copy", from, to, "--yes", "--no-atomic"], { env });
  expect(JSON.parse(stdout)).toMatchObject({ created: 100 });
  for (const prefix of [from, to]) await cli.call(["del", "--prefix", prefix]);
});

test("without a temporary directory, a large copy outlasts a compaction", async () => {
  const { from, to } = await prefixes({});
  for (let at = 0; at < 20; at++) await setKeys(cli, from, { [at]: "v".repeat(1_000_000) });
  const { url } = await faultyLink(cli.endpoints, async (_request, body) => {
    if (!body.includes('"mod_revision":0')) return;
    await post(cli, "/v1/admin/compact", { revision: await setKeys(cli, "other/", { a: "1" }) });
  });
  const args = ["copy", from, to, "--yes", "--no-atomic", "-e", url];
  const { code, stdout } = await cli.run(args, { env: { TMPDIR: "/nonexistent" } });
  expect([code, stdout]).toEqual([0, expect.stringContaining('"created":20')]);
  for (const prefix of [from, to]) await cli.call(["del", "--prefix", prefix]);
});

test("push has --exit-code too, and its raw output has seven columns", async () => {
  const args = ["push", writeFiles(temporaryFolder(), { a: "1" }), "pushed/"];
  expect((await cli.call([...args, "--dry-run", "--exit-code"])).code).toBe(1);
  expect((await cli.call([...args, "--yes", "-o", "raw"])).stdout.split("\t")).toHaveLength(7);
  expect((await cli.call([...args, "--dry-run", "--exit-code"])).code).toBe(0);
});

test.for([
  ["a/", "a/"],
  ["a/", "a/b/"],
  ["a/b/", "a/"],
  ["", "a/"],
  ["a/", "b"],
])("the prefixes %j and %j are refused", async (given) => {
  expect((await cli.call(["copy", ...given, "--yes"])).code).toBe(2);
});

test("a source without keys to copy does not empty the target", async () => {
  const { from, to, copy } = await prefixes({}, { a: "1" });
  expect([(await copy()).code, (await copy("--delete")).code]).toEqual([3, 3]);
  await putLock(cli, from, 1001);
  expect([(await copy("--delete")).code, await keysOf(cli, to)]).toEqual([3, { a: "1" }]);
});

test("excluded keys are left alone in both prefixes", async () => {
  const { copy, both } = await prefixes({ a: "1", "b.env": "1" }, { "c.env": "2" });
  await copy("--move", "--delete", "--exclude", "*.env");
  expect(await both()).toEqual([{ "b.env": "1" }, { a: "1", "c.env": "2" }]);
});

test("leased keys and locks are skipped on both sides, with their counterparts", async () => {
  const { from, to, copy, both } = await prefixes({ a: "1", theirs: "1" }, { mine: "0" });
  await post(cli, "/v1/leases", { id: 77, ttl: 600 });
  for (const key of [`${from}mine`, `${to}theirs`, `${to}extra`]) {
    await cli.call(["put", key, "up", "--lease", "77"]);
  }
  const lock = await putLock(cli, to, 1002);
  expect((await copy("--move", "--delete")).code).toBe(3);
  const { code, stdout } = await copy("--delete");
  expect((await copy("--move")).code).toBe(6);
  expect([code, skippedIn(stdout, `p${pairs}/`)]).toEqual([
    6,
    { "from/mine": "leased", "to/theirs": "leased", "to/extra": "leased", [`to/${lock}`]: "lock" },
  ]);
  expect(await both()).toEqual([
    { mine: "up", theirs: "1" },
    { a: "1", mine: "0", theirs: "up", extra: "up", [lock]: "me" },
  ]);
});

test("a key whose target is a lock stays in the source", async () => {
  const { from, to, copy, both } = await prefixes({});
  const lock = await putLock(cli, to, 1003);
  await setKeys(cli, from, { [lock]: "1" });
  expect((await copy("--move")).code).toBe(6);
  expect(await both()).toEqual([{ [lock]: "1" }, { [lock]: "me" }]);
});

test.for([[], ["--move"]])("each key has the TTL of its source, with %j", async (more) => {
  const { from, to, copy } = await prefixes({ lasting: "1" }, { brief: "1" });
  await cli.call(["put", `${from}brief`, "1", "--ttl", "10m"]);
  await cli.call(["put", `${to}lasting`, "1", "--ttl", "10m"]);
  const { ttl_ms: ttlMs } = await entryOf(`${from}brief`);
  expect(printed(await copy(...more))).toMatchObject({ updated: 2 });
  expect(Math.abs((await entryOf(`${to}brief`)).ttl_ms - ttlMs)).toBeLessThan(60_000);
  expect(await entryOf(`${to}lasting`)).not.toHaveProperty("ttl_ms");
});

test("a key that expires before the write is not brought back", async () => {
  const { from, copyAfter, both } = await prefixes({ a: "1" });
  await cli.call(["put", `${from}brief`, "1", "--ttl", "2s"]);
  const isGone = async () => !("brief" in (await keysOf(cli, from)));
  const { code, stderr } = await copyAfter(() => until("the key expires", isGone));
  expect([code, stderr]).toEqual([1, expect.stringContaining("brief has expired")]);
  expect(await both()).toEqual([{ a: "1" }, {}]);
});

test.for([
  ["from", "a", "2"],
  ["from", "a", null],
  ["to", "a", "2"],
  ["to", "same", null],
])("a move writes nothing if %s/%s becomes %j meanwhile", async ([side, name, value]) => {
  const pair = await prefixes({ a: "1", same: "1" }, { same: "1" });
  const change = () => setKeys(cli, pair[side], { [name]: value });
  const { code, stderr } = await pair.copyAfter(change, "--move");
  expect([code, await revisionOf(cli)]).toEqual([1, pair.before + 1]);
  expect(stderr).toContain(`${pair[side]}${name} has changed`);
});

test("a move keeps a key that is added meanwhile, and survives a compaction", async () => {
  const { from, copyAfter, both } = await prefixes({ a: "1" });
  const change = async () => {
    await post(cli, "/v1/admin/compact", { revision: await setKeys(cli, from, { late: "1" }) });
  };
  expect((await copyAfter(change, "--move")).code).toBe(0);
  expect(await both()).toEqual([{ late: "1" }, { a: "1" }]);
});

test("a move of 5,000 keys is one transaction, and 5,001 need --no-atomic", async () => {
  const small = await prefixes(many(5_000));
  expect(printed(await small.copy("--move"))).toMatchObject({ revision: small.before + 1 });
  const { before, copy, both } = await prefixes(many(5_001));
  expect([(await copy("--move")).code, await revisionOf(cli)]).toEqual([3, before]);
  const { stdout } = await copy("--move", "--no-atomic");
  expect(JSON.parse(stdout)).toMatchObject({ previous_revision: before, revision: before + 79 });
  expect(await both()).toEqual([{}, many(5_001)]);
});

test("a move that stops halfway leaves each key in exactly one prefix", async () => {
  const { from, to, copyAfter, both } = await prefixes(many(100));
  const change = () => setKeys(cli, from, { k99: "2" });
  const { code, stderr } = await copyAfter(change, "--move", "--no-atomic");
  expect([code, stderr]).toEqual([
    6,
    expect.stringContaining(`quorate undo ${from} ${to} --change`),
  ]);
  const [source, target] = await both();
  expect([Object.keys(source).length, Object.keys(target).length]).toEqual([36, 64]);
  expect({ ...source, ...target }).toEqual({ ...many(100), k99: "2" });
});

test("a move with --delete is not divided, as a rerun would delete the moved keys", async () => {
  const { before, copy } = await prefixes(many(65));
  const { code } = await copy("--move", "--delete", "--no-atomic");
  expect([code, await revisionOf(cli)]).toEqual([3, before]);
});

test("a move with --delete names the target key that is in its way", async () => {
  const { to, copy, both } = await prefixes({ a: "1", b: "2" });
  await post(cli, "/v1/leases", { id: 78, ttl: 600 });
  await cli.call(["put", `${to}b`, "old", "--lease", "78"]);
  const { code, stderr } = await copy("--move", "--delete");
  expect([code, stderr]).toEqual([3, expect.stringContaining(`${to}b has a lease`)]);
  expect(await both()).toEqual([{ a: "1", b: "2" }, { b: "old" }]);
});

test("large values are moved with --no-atomic", async () => {
  const { from, copy, both } = await prefixes({});
  const source = many(5, "v".repeat(1_500_000));
  for (const [name, value] of Object.entries(source)) await setKeys(cli, from, { [name]: value });
  expect([(await copy("--move")).code, (await copy("--move", "--no-atomic")).code]).toEqual([3, 0]);
  expect(await both()).toEqual([{}, source]);
});

test("a target key that is too long is refused before anything is written", async () => {
  const { from, before } = await prefixes({ a: "1", ["k".repeat(4_000)]: "1" });
  const { code } = await cli.call(["copy", from, `${"t".repeat(100)}/`, "--move", "--yes"]);
  expect([code, await revisionOf(cli)]).toEqual([3, before]);
});

test.for([10, 100])("a full quota refuses a copy of %i keys, but not a move", async (count) => {
  const { copy, both } = await prefixes(many(count));
  await cli.call(["quota", "set", `p${pairs}/`, "--keys", `${count}`]);
  expect(await copy()).toMatchObject({ code: 3, stderr: expect.stringContaining("its quota is") });
  expect((await copy("--move", "--no-atomic")).code).toBe(0);
  expect(await both()).toEqual([{}, many(count)]);
});

test("a move whose response is lost succeeds once", async () => {
  const { before, copy, both } = await prefixes({ a: "1" });
  let moves = 0;
  const { url } = await faultyLink(cli.endpoints, (_request, body) =>
    body.includes('"delete"') && ++moves === 1 ? "lose" : undefined,
  );
  expect(printed(await copy("--move", "-e", url))).toMatchObject({ previous_revision: before });
  expect([moves, await both()]).toEqual([2, [{}, { a: "1" }]]);
});

test("a copy needs to read the source, and a move to write it", async () => {
  const own = await CliFixture.start();
  onTestFinished(() => own.end());
  await setKeys(own, "from/", { a: "1" });
  printed(await own.call(["role", "set", "ci", "--read", "from/", "--read-write", "to/"]));
  printed(
    await own.run(["user", "set", "ci", "--role", "ci", "--password"], { input: "secret-1\n" }),
  );
  expect((await own.run(["auth", "enable"], { input: "secret-2\n" })).code).toBe(0);
  const codeOf = async (...args: string[]) => (await own.call([...args, "-u", "ci:secret-1"])).code;
  expect(await codeOf("copy", "from/", "to/", "--yes", "--move")).toBe(3);
  expect([await codeOf("wait", "to/a", "--deleted"), await codeOf("wait", "other")]).toEqual([
    0, 3,
  ]);
  expect(await codeOf("copy", "to/", "other/", "--yes")).toBe(3);
  expect(await codeOf("copy", "from/", "to/", "--yes")).toBe(0);
  expect(await codeOf("copy", "to/", "from/", "--dry-run", "--exit-code")).toBe(0);
});
