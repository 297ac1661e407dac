/** `quorate undo` and `--at`, against real nodes. */
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { formatLocalTime } from "../../src/cli/arguments/times.ts";
import { QuorateClient } from "../../src/client/index.ts";
import { call as request } from "../support/client.ts";
import { quietTime } from "../support/quiet-time.ts";
import { LONG_TIMEOUTS } from "../support/stable-leader.ts";
import { until } from "../support/until.ts";
import { CliFixture, UNREACHABLE_URL } from "./fixture.ts";

const MIB = 1024 * 1024;
const folder = mkdtempSync(join(tmpdir(), "undo-"));
let cli: CliFixture;
let client: QuorateClient;

beforeAll(async () => {
  cli = await CliFixture.start({ size: 1, settings: { ...LONG_TIMEOUTS, "value-bytes": "8MiB" } });
  client = new QuorateClient({ endpoints: [cli.endpoints], timeoutMs: 60_000 });
});

afterAll(async () => {
  await client.close();
  await cli.end();
  rmSync(folder, { recursive: true });
});

const undo = (...args: string[]) => cli.call(["undo", ...args, "--timeout", "60s"]);
const linesOf = ({ stdout }) => stdout.trim().split("\n").map(JSON.parse);
const revision = async () => String((await client.list({ limit: 1 })).revision);

async function contents(prefix: string): Promise<string[]> {
  const entries = await Array.fromAsync(client.listAll({ prefix }));
  return entries.map(({ key, value }) => `${key}=${value}`);
}

test("undo reverts a prefix to a point in time, and is itself reversible", async () => {
  for (const key of ["a/1", "a/2", "a/3"]) await client.put(key, "good");
  const at = await quietTime();
  const time = at.toISOString();
  await client.delete("a/1");
  for (const key of ["a/2", "a/4", "b"]) await client.put(key, "wrong");
  const wrong = await contents("a/");
  expect((await client.get("a/1", { at }))?.value).toBe("good");
  expect((await client.getMany(["a/2"], { at }))[0]?.value).toBe("good");
  expect((await cli.call(["get", "a/2", "--at", time, "--raw"])).stdout).toBe("good");
  for (const command of ["list", "export"]) {
    const listed = linesOf(await cli.call([command, "a/", "--at", time]));
    expect(listed.map(({ key }) => key)).toEqual(["a/1", "a/2", "a/3"]);
  }

  expect(linesOf(await undo("a/", "--to", time, "--dry-run"))).toMatchObject([
    { key: "a/1", action: "create" },
    { key: "a/2", action: "update" },
    { key: "a/4", action: "delete" },
    { dry_run: true },
  ]);
  expect(await undo("a/", "--to", time)).toMatchObject({
    code: 2,
    stderr: expect.stringContaining("--yes"),
  });
  expect(await contents("a/")).toEqual(wrong);

  const [summary] = linesOf(await undo("a/", "--to", time, "--yes"));
  expect(summary).toMatchObject({ created: 1, updated: 1, deleted: 1, skipped: 0 });
  expect(await contents("")).toEqual(["a/1=good", "a/2=good", "a/3=good", "b=wrong"]);
  await undo("a/", "--to", String(summary.previous_revision), "--yes");
  expect(await contents("a/")).toEqual(wrong);
});

test("undo prints the revision and the true time of the state that it took", async () => {
  const good = (await client.put("t/1", "good")).revision;
  const { time } = await (await fetch(`${cli.endpoints}/v1/history?revision=${good}`)).json();
  await sleep(1_000);
  const asked = (await quietTime()).toISOString();
  const wrong = (await client.put("t/1", "wrong")).revision;
  const file = join(folder, "times");
  await cli.call(["backup", file]);
  for (const source of [[], ["--from", file]]) {
    for (const mode of ["--dry-run", "--yes"]) {
      const args = ["t/", "--to", asked, mode, ...source];
      const summary = linesOf(await undo(...args)).at(-1);
      expect(summary).toMatchObject({ to_revision: good, to_time: time });
      const { stdout } = await cli.call(["undo", ...args], { terminal: true });
      expect(stdout).toContain(`revision ${good} (${formatLocalTime(Date.parse(time))})`);
    }
  }
  // The columns are those of version 0.3.0.
  const { stdout } = await undo("t/", "--to", String(good), "--dry-run", "-o", "raw");
  expect(stdout).toBe(`t/\t${good}\t${wrong + 1}\t0\t0\t0\t0\ttrue\n`);
  await client.delete("t/1");
});

test("undo takes several prefixes and keys, and its revert matches only those", async () => {
  const odd = "-m/it's\n\\";
  const keys = ["m/pods/shop/a", "m/ns/shop", "m/ns/shop2", "m/svc/shop/a", odd];
  for (const key of keys) await client.put(key, "good");
  const good = await revision();
  for (const key of keys) await client.put(key, "wrong");
  const values = async () => (await client.getMany(keys)).map(({ value }) => value);
  const named = ["m/pods/shop/", "m/pods/shop/a", "--prefix", "m/svc/shop/", `--prefix=${odd}`];
  const flags = ["--exact", "m/ns/shop", "--to", good, "--yes", "-e", cli.endpoints];
  const [{ updated, revert }] = linesOf(await undo(...named, ...flags));
  expect(updated).toBe(4);
  expect(await values()).toEqual(["good", "good", "wrong", "good", "good"]);

  await client.put("m/ns/shop2", "newer");
  const words = execFileSync("bash", ["-c", `printf '%s\\0' ${revert}`], { encoding: "utf8" });
  const args = [...words.split("\0").slice(1, -1), "--yes"];
  const env = { QUORATE_ENDPOINTS: UNREACHABLE_URL };
  expect(await cli.call(args, { env })).toMatchObject({ code: 0 });
  expect(await values()).toEqual(["wrong", "wrong", "newer", "wrong", "wrong"]);
});

test.each([
  [["undo", "--to", "2", "--yes"], 2, "specify a prefix"],
  [["get", "a", "--at", "2999-01-01T00:00:00Z"], 3, "is in the future"],
  [["list", "--at", "2020-01-01T00:00:00Z"], 3, "before the history, which reaches back to 20"],
  [["list", "--at", "1m", "--revision", "2"], 2, "cannot be used with"],
  [["undo", "a", "--to", "30d", "--yes"], 3, "use a backup with --from"],
  [["undo", "a", "--to", "99999999", "--yes"], 3, "was never at 99999999"],
  [["undo", "a", "--from", join(folder, "none"), "--yes"], 3, "none"],
  [["undo", "a", "--yes"], 2, "--to, --from or both"],
])("the invalid command %j fails with an explanation", async (args, code, message) => {
  expect(await cli.call(args)).toMatchObject({ code, stderr: expect.stringContaining(message) });
});

test.each([
  [[""]],
  [["all/", ""]],
  [["all/", "--prefix", ""]],
  [["all/", "--all-keys"]],
  [["--exact", "all/1", "--all-keys"]],
  [[]],
])("undo %j is a usage error, which names --all-keys", async (selection) => {
  const to = await revision();
  await client.put("all/1", to);
  const { code, stderr } = await cli.call(["undo", ...selection, "--to", to, "--yes"]);
  expect([code, stderr]).toEqual([2, expect.stringContaining("--all-keys")]);
  expect((await client.get("all/1")).value).toBe(to);
});

test("a compaction or write during the confirmation prompt does not break an undo", async () => {
  for (const key of ["q/1", "q/2"]) await client.put(key, "good");
  const good = await revision();
  await client.deletePrefix("q/");
  const ask = (answer: () => Promise<string>) => cli.call(["undo", "q/", "--to", good], { answer });
  expect(await ask(async () => "n")).toMatchObject({
    code: 3,
    stderr: expect.stringContaining("create q/1"),
  });
  expect(await contents("q/")).toEqual([]);
  const result = await ask(async () => {
    await client.compact((await client.put("q/2", "newer")).revision);
    return "y";
  });
  expect(result.code).toBe(6);
  expect(linesOf(result)[0]).toEqual({ key: "q/2", action: "skip", reason: "changed" });
  expect(await contents("q/")).toEqual(["q/1=good", "q/2=newer"]);
});

test("undo restores a maximum-size value, even without a temporary directory", async () => {
  const value = Buffer.alloc(8 * MIB, 0xfe);
  await client.put("large", value);
  const good = await revision();
  await client.delete("large");
  const env = { TMPDIR: join(folder, "none") };
  const args = ["undo", "large", "--to", good, "--yes", "--timeout", "60s"];
  expect(await cli.run(args, { env })).toMatchObject({ code: 0, stderr: "" });
  expect(value.equals((await client.get("large")).bytes)).toBe(true);
  await client.compact((await client.delete("large")).revision);
});

test("an interrupted undo prints how to resume", async () => {
  for (let from = 0; from < 20_000; from += 125) {
    const keys = Array.from({ length: 125 }, (_, at) => `i/${from + at}`);
    await client.txn({ success: keys.map((key) => ({ put: { key, value: "v" } })) });
  }
  const good = await revision();
  await client.deletePrefix("i/");
  const running = cli.start(["undo", "i/", "--to", good, "--yes", "--timeout", "60s"]);
  await client
    .watch({ prefix: "i/", since: Number(good) + 1 })
    [Symbol.asyncIterator]()
    .next();
  running.signal("SIGINT");
  const { code, stderr } = await running.ended;
  // On a loaded machine, it may finish before the signal is sent.
  if (code === 130 && stderr !== "") expect(stderr).toContain(`run it again with --to ${good}`);
  const left = 20_000 - (await client.count({ prefix: "i/" }));
  expect(linesOf(await undo("i/", "--to", good, "--yes"))).toMatchObject([{ created: left }]);
  expect(await client.count({ prefix: "i/" })).toBe(20_000);
  await client.compact((await client.deletePrefix("i/")).revision);
});

test("undo --from restores a prefix from a backup, skipping keys of ended leases", async () => {
  const grant = async () => {
    const init = { method: "POST", headers: { "content-type": "application/json" } };
    return (
      await (await fetch(`${cli.endpoints}/v1/leases`, { ...init, body: '{"ttl":600}' })).json()
    ).id;
  };
  const [alive, ended] = [await grant(), await grant()];
  await client.put("f/alive", "v", { lease: alive });
  await client.put("f/ended", "v", { lease: ended });
  await client.put("f/plain", "v");
  await client.put("f/ttl", "v", { ttlMs: 600_000 });
  const file = join(folder, "backup");
  await cli.call(["backup", file]);
  await fetch(`${cli.endpoints}/v1/leases/${ended}`, { method: "DELETE" });
  await client.compact((await client.deletePrefix("f/")).revision);
  const result = await undo("f/", "--from", file, "--yes");
  expect(result.code).toBe(0);
  expect(linesOf(result)).toMatchObject([
    { key: "f/ended", reason: "lease_ended" },
    { created: 3 },
  ]);
  expect(await contents("f/")).toEqual(["f/alive=v", "f/plain=v", "f/ttl=v"]);
  expect((await client.get("f/ttl"))?.ttlMs).toBeGreaterThan(300_000);
  expect((await client.get("f/alive"))?.lease).toBe(alive);
});

test("undo exits with 6 if a key keeps a newer value, because its lease has ended", async () => {
  const lease = await client.leases.grant(600_000);
  const { revision: good } = await client.put("kept/a", "old", { lease: lease.id });
  await client.put("kept/a", "new");
  await lease.revoke();
  const result = await undo("kept/", "--to", String(good), "--yes");
  expect(result.code).toBe(6);
  expect(linesOf(result)).toMatchObject([{ key: "kept/a", reason: "lease_ended" }, { skipped: 1 }]);
  expect(await contents("kept/")).toEqual(["kept/a=new"]);
});

test("undo requires read and write permission on the prefix", async () => {
  const own = await CliFixture.start();
  onTestFinished(() => own.end());
  const call = async (path: string, body: object) => {
    const init = { method: "PUT", headers: { "content-type": "application/json" } };
    const response = await fetch(own.endpoints + path, { ...init, body: JSON.stringify(body) });
    expect(response.ok, await response.text()).toBe(true);
  };
  for (const value of ["good", "wrong"]) await call("/v1/kv/p/1", { value });
  for (const right of ["read", "write", "readwrite"]) {
    await call(`/v1/roles/${right}`, { permissions: [{ right, prefix: "p/" }] });
    await call(`/v1/users/${right}`, { password: "p", roles: [right] });
  }
  await call("/v1/users/root", { password: "p", roles: ["root"] });
  await call("/v1/auth", { enabled: true });
  const as = async (user: string, prefix = "p/") =>
    (await own.call(["undo", prefix, "--to", "2", "--yes", "-u", `${user}:p`])).code;
  expect([await as("read"), await as("write"), await as("readwrite", "--all-keys")]).toEqual([
    3, 3, 3,
  ]);
  const value = async () => (await own.call(["get", "p/1", "--raw", "-u", "read:p"])).stdout;
  expect(await value()).toBe("wrong");
  expect([await as("readwrite"), await value()]).toEqual([0, "good"]);

  // The preview knows the quotas on the user's own keys, though only an operator may list all.
  await own.call(["del", "p/1", "-u", "root:p"]);
  await own.call(["quota", "set", "p/", "--keys", "0", "-u", "root:p"]);
  const { stderr } = await own.call(["undo", "p/", "--to", "2", "--dry-run", "-u", "read:p"]);
  expect(stderr).toContain("its quota is 0");
  const headers = { authorization: `Basic ${btoa("read:p")}` };
  expect((await fetch(`${own.endpoints}/v1/quotas?prefix=`, { headers })).status).toBe(403);
});

test("undo skips a key whose lease is shared with keys that the user may not write", async () => {
  const own = await CliFixture.start();
  onTestFinished(() => own.end());
  const api = async (method, path, body?) =>
    (await request(`${own.endpoints}/v1/${path}`, { method, body })).body;
  const { id: lease } = await api("POST", "leases", { ttl: 600 });
  for (const key of ["p/2", "q"]) await api("PUT", `kv/${key}`, { value: "v", lease });
  for (const key of ["p/1", "p/3"]) await api("PUT", `kv/${key}`, { value: "v" });
  await api("DELETE", "kv?prefix=p/");
  await api("PUT", "roles/p", { permissions: [{ right: "readwrite", prefix: "p/" }] });
  for (const name of ["p", "root"])
    await api("PUT", `users/${name}`, { password: "p", roles: [name] });
  await api("PUT", "auth", { enabled: true });
  const undoAs = (user: string) =>
    own.call(["undo", "p/", "--to", "5", "--yes", "-u", `${user}:p`]);
  const restricted = await undoAs("p");
  expect(restricted.code, restricted.stderr).toBe(6);
  expect(linesOf(restricted)).toMatchObject([
    { key: "p/2", reason: "lease_denied" },
    { created: 2, skipped: 1 },
  ]);
  expect(linesOf(await undoAs("root"))).toMatchObject([{ created: 1, skipped: 0 }]);
});

test("undo warns of the names that match no key in either state", async () => {
  for (const key of ["same/1", "gone/1"]) await client.put(key, "v");
  const to = await revision();
  await client.delete("gone/1");
  await client.put("new/1", "v");
  const names = ["same/", "gone/", "new/", "säme/", "--exact", "same"];
  const { code, stderr } = await undo(...names, "--to", to, "--dry-run");
  expect(code).toBe(0);
  expect(stderr.match(/no key .*"/g)).toEqual([
    'no key starts with "säme/"',
    'no key is named "same"',
  ]);
});

test("revision timestamps match on all nodes, and survive restarts and restores", async () => {
  const own = await CliFixture.start({ size: 3 });
  onTestFinished(() => own.end());
  const { cluster } = own;
  const writer = new QuorateClient({ endpoints: own.endpoints.split(","), timeoutMs: 60_000 });
  onTestFinished(() => writer.close());
  const writes = [];
  const write = async () => {
    const from = Date.now();
    writes.push({ from, ...(await writer.put("k", "v")), until: Date.now() });
  };
  await write();
  for (const member of cluster.members) member.process.signal("SIGSTOP");
  await sleep(2_500);
  for (const member of cluster.members) member.process.signal("SIGCONT");
  await write();
  await Promise.all(cluster.members.map((member) => member.kill()));
  await sleep(1_500);
  for (const member of cluster.members) member.start();
  await cluster.ready();
  await write();

  const timesOn = async ({ url }) => {
    const wanted = writes.map((each) => each.revision).join();
    const response = await fetch(`${url}/v1/history?revisions=${wanted}&timeout=60s`);
    return (await response.json()).times.map(({ time }) => Date.parse(time));
  };
  const [first] = cluster.members;
  const times = await timesOn(first);
  for (const [at, { from, until: end }] of writes.entries()) {
    expect(times[at]).toBeGreaterThan(from - 1_200);
    expect(times[at]).toBeLessThan(end + 200);
  }
  for (const member of cluster.members) expect(await timesOn(member)).toEqual(times);
  const [status] = linesOf(await own.call(["status"]));
  expect(Date.parse(status.history_since)).toBeLessThanOrEqual(times[0]);

  const file = join(folder, "timed");
  await own.call(["backup", file, "--timeout", "60s"]);
  await Promise.all(cluster.members.map((member) => member.kill()));
  first.wipe();
  const alone = `${first.name}=${first.peerUrl}`;
  const flags = ["--name", first.name, "--data-dir", first.dataDir, "--initial-cluster", alone];
  expect((await own.call(["restore", file, "--keep-revisions", ...flags])).code).toBe(0);
  first.start({ "initial-cluster": alone });
  await until("the restored node is ready", () => first.isReady());
  expect(await timesOn(first)).toEqual(times);
});
