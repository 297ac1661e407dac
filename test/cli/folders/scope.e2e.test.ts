/** What `push`, `pull` and `lock` may touch, beside data that belongs to somebody else. */
import { linkSync, mkdirSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { CliFixture } from "../fixture.ts";
import { filesOf, keysOf, post, putLock, revisionOf, setKeys, writeFiles } from "./files.ts";

const cli = await CliFixture.start();
afterAll(() => cli.end());

async function run(...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await cli.call(args);
  expect(code, stderr).toBe(0);
  return stdout;
}

const NEIGHBORS = ["web", "web.", "web0", "web-2/a", "webs/a", "locks/job", "locks/job2/a"];
const firstRevision = await setKeys(
  cli,
  "",
  Object.fromEntries(NEIGHBORS.map((key) => [key, "1"])),
);
await setKeys(cli, "", { "webs/a": "2" });
await run("role", "set", "team", "--read-write", "web/");
await run("user", "set", "ann", "--role", "team");
await run("quota", "set", "web/", "--keys", "100");
await post(cli, "/v1/leases", { id: 7, ttl: 600 });
await post(cli, "/v1/txn", { success: [{ put: { key: "webs/leased", value: "1", lease: 7 } }] });

/** The whole cluster with its revisions and its history, except for the keys that are named. */
async function clusterWithout(...named: string[]) {
  const all = { key: btoa("\0"), range_end: btoa("\0") };
  const { kvs } = await post(cli, "/v3/kv/range", all);
  return {
    keys: kvs.filter(({ key }) => !named.includes(atob(key))),
    history: (await post(cli, "/v3/kv/range", { ...all, revision: firstRevision })).kvs,
    leases: (await post(cli, "/v3/lease/leases", {})).leases,
    users: await run("user", "list"),
    roles: await run("role", "list"),
    limit: JSON.parse(await run("quota", "list")).max_keys,
  };
}

test("a push changes only keys under its prefix that are not excluded or reserved", async () => {
  const kept = { "x.local": "1", ".git/HEAD": "1", ".quorate-pending": "1" };
  await setKeys(cli, "web/", { ...kept, changed: "1", stale: "1" });
  // This key shares its lease with a key of somebody else.
  await post(cli, "/v1/txn", { success: [{ put: { key: "web/leased", value: "1", lease: 7 } }] });
  const lock = await putLock(cli, "web/", 0x1234_5678_9abc);
  const pushed = { changed: "2", created: "2", leased: "2" };
  const local = { "config/x.local": "2", "config/.git/config": "2", "config-2/a": "2" };
  const top = writeFiles(temporaryFolder(), local);
  const folder = writeFiles(join(top, "config"), pushed);
  const named = [...Object.keys(pushed), "stale"].map((name) => `web/${name}`);
  const before = { cluster: await clusterWithout(...named), files: filesOf(top) };
  await run("push", folder, "web/", "--delete", "--yes", "--exclude", "*.local");
  expect(await keysOf(cli, "web/")).toEqual({ ...kept, ...pushed, [lock]: "me" });
  expect({ cluster: await clusterWithout(...named), files: filesOf(top) }).toEqual(before);
  expect(before.cluster.limit).toBe(100);
});

test("a pull changes only files in its folder that are not excluded or ignored", async () => {
  const keys = { a: "2", b: "2", c: "2", hard: "2", soft: "2", "linked/a": "2" };
  await setKeys(cli, "site/", { ...keys, "../escaped": "2", ".git/config": "2", "x.local": "2" });
  const kept = {
    ".git/HEAD": "1",
    ".gitignore": ".env",
    "live-2/a": "1",
    "other/a": "1",
    "other/hard": "1",
    "other/soft": "1",
    "live/.env": "1",
    "live/x.local": "1",
    "live/old/.env": "1",
    "live/vendor/.git/HEAD": "1",
  };
  const top = writeFiles(temporaryFolder(), { ...kept, "live/a": "1", "live/old/stale": "1" });
  mkdirSync(join(top, "live/empty"));
  linkSync(join(top, "other/hard"), join(top, "live/hard"));
  symlinkSync("../other/soft", join(top, "live/soft"));
  for (const name of ["linked", "stale-link"]) symlinkSync("../other", join(top, "live", name));
  const before = [await clusterWithout(), await revisionOf(cli)];
  const flags = ["--delete", "--yes", "--exclude", "*.local"];
  expect((await cli.call(["pull", "site/", join(top, "live"), ...flags])).code).toBe(6);
  const pulled = Object.entries(keys).map(([name, value]) => [`live/${name}`, value]);
  expect(filesOf(top)).toEqual({ ...kept, ...Object.fromEntries(pulled) });
  expect([await clusterWithout(), await revisionOf(cli)]).toEqual(before);
});

test("a lock changes only its own key and lease, also if it is refused", async () => {
  const hold = ["--ttl", "5m", "--", "sh", "-c", "echo held; exec sleep 300"];
  for (const name of ["job/a", "jobs", "jo"]) {
    await cli.start(["lock", name, ...hold]).printed("held");
  }
  const before = await clusterWithout();
  expect((await cli.run(["lock", "job", "--", "true"])).code).toBe(0);
  expect((await cli.run(["lock", "job", "--", "sh", "-c", "kill -KILL $$"])).code).toBe(137);
  for (const wait of ["0s", "100ms"]) {
    expect((await cli.run(["lock", "jobs", "--wait", wait, "--", "true"])).code).toBe(1);
  }
  expect(await clusterWithout()).toEqual(before);
});
