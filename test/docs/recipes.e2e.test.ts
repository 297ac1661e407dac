/** Every recipe of docs/RECIPES.md does its task, also in the failures that the page names. */
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { QuorateClient } from "../../src/client/index.ts";
import { LONG_TIMEOUT, urlsOf } from "../client/fixtures.ts";
import { Cluster } from "../support/cluster.ts";
import { cleanEnv, PROGRAM } from "../support/node-process.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";
import { eventually, until } from "../support/until.ts";
import { blocksOf, sectionOf, textOf } from "./manual.ts";
import { Shell } from "./shell.ts";

const hasJq = spawnSync("jq", ["--version"]).status === 0;
const page = textOf("docs/RECIPES.md");
const commandsOf = (title: string) => blocksOf(sectionOf(page, title), "sh");

let cluster: Cluster;
let client: QuorateClient;
beforeAll(async () => {
  cluster = await Cluster.start({ stopped: true });
  mkdirSync(join(cluster.folder, "audit"));
  for (const member of cluster.members) {
    member.start({ "audit-log": join(cluster.folder, "audit", member.name) });
  }
  await cluster.ready();
  client = new QuorateClient({ ...LONG_TIMEOUT, endpoints: urlsOf(cluster) });
});
afterAll(async () => {
  await client.close();
  await cluster[Symbol.asyncDispose]();
});

/** Starts a TypeScript recipe as a program. `functions` are those that the reader must write. */
function start(title: string, functions = "") {
  const [beginning] = blocksOf(page, "ts");
  const code = [beginning, ...blocksOf(sectionOf(page, title), "ts"), functions]
    .join("\n")
    .replace('"quorate-client"', JSON.stringify(import.meta.resolve("../../src/client/index.ts")))
    .replace("new QuorateClient({", `$& timeoutMs: ${LONG_TIMEOUT.timeoutMs},`)
    .replace(/http:\/\/127\.0\.0\.1:400(\d)/g, (_, n) => cluster.member(`n${n}`).url);
  const file = join(temporaryFolder(), "recipe.mts");
  writeFileSync(file, code);
  const child = spawn(process.execPath, [file], { env: cleanEnv() });
  let output = "";
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (text) => (output += text));
  const ended = once(child, "close").then(([code]) => ({ code, output: output.trim() }));
  onTestFinished(async () => {
    child.kill("SIGKILL");
    await ended;
  });
  return { child, ended, output: () => output };
}

/** A shell with `quorate`, in a folder whose `./server` prints its settings. */
function openShell(): Shell {
  const script = (name: string, line: string) =>
    writeFileSync(join(cluster.folder, name), `#!/bin/sh\n${line}\n`, { mode: 0o755 });
  script("quorate", `exec '${process.execPath}' '${PROGRAM}' "$@"`);
  script("server", 'echo "started: $DB_URL $LOG_LEVEL"');
  return new Shell(cluster.folder, {
    ...cleanEnv(),
    PATH: `${cluster.folder}:${process.env.PATH}`,
    QUORATE_ENDPOINTS: urlsOf(cluster).join(),
    QUORATE_TIMEOUT: "30s",
  });
}

async function valuesOf(prefix: string) {
  const { items } = await client.list({ prefix });
  return Object.fromEntries(items.map(({ key, value }) => [key, value]));
}

test("concurrent updates of a value all take effect", async () => {
  const runs = [1, 2, 3].map(() => start("Update a value safely").ended);
  expect(await Promise.all(runs)).toEqual(Array(3).fill({ code: 0, output: "" }));
  expect(await client.getJson("shop/tags")).toEqual(["sale", "sale", "sale"]);
});

test("only one of several clients claims a name", async () => {
  const runs = await Promise.all([1, 2, 3].map(() => start("Claim a unique name").ended));
  expect(runs.map(({ output }) => output).sort()).toEqual(["claimed", "taken", "taken"]);
});

test("a worker skips a locked job, and takes it after its worker has crashed", async () => {
  const title = "Take a job from a queue";
  const work = "async function work(job) { console.log(job); }";
  await client.put("jobs/0001", "first");
  await client.put("jobs/0002", "second");
  const hanging = start(title, "async function work(job) { console.log(job); await sleep(1e6); }");
  await until("the first job is taken", () => hanging.output().includes("first"));
  expect(await start(title, work).ended).toEqual({ code: 0, output: "second" });

  hanging.child.kill("SIGKILL");
  await until("the lock expires", async () => (await client.count({ prefix: "locks/jobs" })) === 0);
  expect(await start(title, work).ended).toEqual({ code: 0, output: "first" });
  expect(await valuesOf("jobs/")).toEqual({});
});

test("jobs that always fail stay in the queue, and do not block later jobs", async () => {
  const work = "async function work(job) { JSON.parse(job); }";
  await client.put("jobs/0001", "{broken");
  await client.put("jobs/0002", "{}");
  const { code, output } = await start("Take a job from a queue", work).ended;
  expect({ code, output }).toEqual({ code: 0, output: expect.stringContaining("jobs/0001") });
  expect(await valuesOf("jobs/")).toEqual({ "jobs/0001": "{broken" });
});

test("three processes work at a time, and one that crashes or fails frees its slot", async () => {
  const work = `async function work() {
    console.log("working");
    await new Promise((_, fail) => process.stdin.once("data", fail));
  }`;
  const processes = Array.from({ length: 5 }, () => start("Limit concurrent work", work));
  const started = () => processes.filter((each) => each.output().includes("working"));
  await until("three work, and two wait", async () => {
    return started().length >= 3 && (await client.count({ prefix: "locks/builds-" })) === 5;
  });
  expect(started()).toHaveLength(3);

  const [failing, crashing] = started();
  failing.child.stdin.end("fail");
  expect((await failing.ended).code).toBe(1);
  await until("a fourth works", () => started().length >= 4);
  expect(started()).toHaveLength(4);
  crashing.child.kill("SIGKILL");
  await until("the fifth works", () => started().length === 5);
});

test("a deployment waits for a late host, and stops at one with another release", async () => {
  const [report, deploy] = commandsOf("Wait for all hosts");
  await using shell = openShell();
  await using hosts = openShell();
  writeFileSync(join(cluster.folder, "switch-traffic.sh"), "echo switched\n", { mode: 0o755 });
  const load = (host: string, release: string) =>
    hosts.type(`hostname() { echo ${host}; }; release=${release}; ${report}`);
  await load("web1", "v42");
  await load("web2", "v41");
  await load("web3", "v42");
  await shell.type("release=v42");
  const stopped = await shell.type(deploy.replace("5m", "5s"));
  expect(stopped).toEqual({ code: 1, output: expect.stringContaining("loaded/web2") });
  expect(stopped.output).not.toContain("switched");

  const waiting = shell.type(deploy);
  await load("web2", "v42");
  expect(await waiting).toEqual({ code: 0, output: expect.stringContaining("switched") });
});

test("a server starts only when the key has the value", async () => {
  const [command] = commandsOf("Wait for a key");
  await using shell = openShell();
  await client.put("db/schema", "6");
  const late = await shell.type(command.replace("10m", "1s"));
  expect(late).toEqual({ code: 1, output: expect.not.stringContaining("started") });
  const waiting = shell.type(command);
  await client.put("db/schema", "7");
  expect(await waiting).toEqual({ code: 0, output: expect.stringContaining("started") });
});

test("an instance registers again after its lease has ended, and leaves on SIGTERM", async () => {
  const { child, ended } = start("Stay registered");
  const registration = () => client.get("services/web/10.0.0.7:8080");
  const { lease } = await until("the instance registers", registration);
  await (await client.leases.find(lease)).revoke();
  expect((await until("the instance registers again", registration)).lease).not.toBe(lease);
  child.kill("SIGTERM");
  expect((await ended).code).toBe(0);
  expect(await registration()).toBeNull();
});

test("a live instance registers again after an undo has deleted its key", async () => {
  const { revision } = await client.put("services/settings", "1");
  const { child, ended } = start("Stay registered");
  const registration = () => client.get("services/web/10.0.0.7:8080");
  const first = await until("the instance registers", registration);
  await using shell = openShell();
  expect((await shell.type(`quorate undo services/ --to ${revision} --yes`)).code).toBe(0);
  const second = await until("the instance registers again", registration);
  expect(second.createRevision).toBeGreaterThan(first.createRevision);
  child.kill("SIGTERM");
  expect((await ended).code).toBe(0);
  expect(await registration()).toBeNull();
});

test("a deposed leader stops writing, and leads again later", async () => {
  const { child } = start("Stay the leader");
  const author = async () => (await client.get("report/author"))?.value;
  const leads = async () => (await author()) === `process ${child.pid}`;
  await until("the instance leads", leads);

  const campaign = client.election("report").campaign("rival");
  const { items } = await until("the rival waits", async () => {
    const queue = await client.list({ prefix: "locks/report/" });
    return queue.items.length === 2 && queue;
  });
  await client.delete(items.toSorted((a, b) => a.createRevision - b.createRevision)[0].key);
  const rival = await campaign;
  await client.put("report/author", "rival");
  await until("the instance campaigns again", async () => {
    return (await client.count({ prefix: "locks/report/" })) === 2;
  });
  expect(await author()).toBe("rival");
  await rival.resign();
  await until("the instance leads again", leads);
});

test("a late machine repeats the nightly job only after a failure, or the next day", async () => {
  const [recipe] = commandsOf("Run a nightly job on one machine");
  const job = '#!/bin/sh\necho "$DAY" >>reports\ntest -z "$FAILS"\n';
  writeFileSync(join(cluster.folder, "report.sh"), job, { mode: 0o755 });
  writeFileSync(join(cluster.folder, "nightly.sh"), `date() { echo "$DAY"; }\n${recipe}\n`);
  await using shell = openShell();
  const run = async (variables: string) => (await shell.type(`${variables} sh nightly.sh`)).code;
  expect(await run("DAY=first FAILS=yes")).toBe(1);
  await shell.type("DAY=first sh nightly.sh & DAY=first sh nightly.sh; wait");
  expect(await run("DAY=first")).toBe(0);
  expect(await run("DAY=second QUORATE_ENDPOINTS=127.0.0.1:1 QUORATE_TIMEOUT=1s")).toBe(2);
  expect(await run("DAY=second")).toBe(0);
  expect(readFileSync(join(cluster.folder, "reports"), "utf8")).toBe("first\nfirst\nsecond\n");
});

test("a program gets the exact values as variables, and does not start without one", async () => {
  const [command] = commandsOf("Pass keys to a program as variables");
  await using shell = openShell();
  await client.put("app/db-url", "$(echo run) 'a  b'");
  const missing = await shell.type(command);
  expect(missing).toEqual({ code: 1, output: expect.not.stringContaining("started") });
  await client.put("app/log-level", "debug");
  const output = "started: $(echo run) 'a  b' debug";
  expect(await shell.type(command)).toEqual({ code: 0, output });
});

test.skipIf(!hasJq)("the reviewed state is promoted, and rolled back alone", async () => {
  const [preview, promote, rollBack] = commandsOf("Promote and roll back a configuration");
  await using shell = openShell();
  const earlier = { "prod/color": "blue", "prod/old": "x" };
  for (const [key, value] of Object.entries(earlier)) await client.put(key, value);
  await client.put("staging/color", "green");
  expect((await shell.type(preview)).output).toContain("-blue\n+green");
  expect(await valuesOf("prod/")).toEqual(earlier);
  await client.put("staging/color", "unreviewed");
  await shell.type(promote);
  expect(await valuesOf("prod/")).toEqual({ "prod/color": "green" });
  await client.put("prod/later", "theirs");
  // This shell has no terminal at which to confirm.
  await shell.type(`${rollBack} --yes`);
  expect(await valuesOf("prod/")).toEqual({ ...earlier, "prod/later": "theirs" });
});

test.skipIf(!hasJq)("the audit log names the client of an old put, and of a delete", async () => {
  const [command] = commandsOf("Find who changed a key");
  await using shell = openShell();
  const finds = (line: object) =>
    eventually(async () => {
      const { output } = await shell.type(command);
      expect(JSON.parse(output)).toMatchObject({ client: "127.0.0.1", ...line });
    });
  await client.put("app/color", "blue");
  await client.get("app/color");
  await finds({ action: "put", key: "app/color" });
  const { revision } = await client.put("other", "later");
  expect((await shell.type(`quorate compact ${revision}`)).code).toBe(0);
  await finds({ action: "put", key: "app/color" });
  await client.deletePrefix("app/");
  await finds({ action: "delete", key: "app/" });
});

/** Runs the loop with an `ssh` that asks this test for the restart. Returns what it restarted. */
async function restartInTurn(shell: Shell) {
  const loop = commandsOf("Restart all nodes in turn")[0]
    .replace("$host:4001", "$host")
    .replace(/10\.0\.0\.(\d)/g, (_, n) => new URL(cluster.member(`n${n}`).url).host);
  const request = join(cluster.folder, "restart");
  await shell.type(
    'ssh() { echo "$1" >new; mv new restart; while [ -e restart ]; do sleep 0.1; done; }',
  );
  const restarted = [];
  let result = null;
  const running = shell.type(loop).then((ended) => (result = ended));
  while ((await until("the loop acts", () => result ?? existsSync(request))) === true) {
    const url = `http://${readFileSync(request, "utf8").trim()}`;
    const member = cluster.members.find((each) => each.url === url);
    for (const each of cluster.members) expect(await each.isReady(), each.name).toBe(true);
    await member.stop();
    member.start();
    restarted.push(member.name);
    rmSync(request);
  }
  return { restarted, output: (await running).output };
}

test.skipIf(!hasJq)("all nodes restart in turn, but none while a member is down", async () => {
  await using shell = openShell();
  const complete = { restarted: ["n1", "n2", "n3"], output: "ok\nok\nok" };
  expect(await restartInTurn(shell)).toEqual(complete);

  await cluster.member("n3").stop();
  await eventually(async () => {
    const { output } = await shell.type("quorate member list --output json | jq .keeps_up");
    expect(output).toBe("true\ntrue\nfalse");
  });
  // One attempt instead of sixty.
  await shell.type("seq() { echo 1; }");
  const stopped = { restarted: [], output: expect.stringMatching(/^stopped at /) };
  expect(await restartInTurn(shell)).toEqual(stopped);
});
