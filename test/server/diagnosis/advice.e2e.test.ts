/** Each kind of advice, followed on real processes. damaged-files.e2e.test.ts has a lone node's. */
import { readdirSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { quorate } from "../../cli/run.ts";
import { Cluster, type Member } from "../../support/cluster.ts";
import { until } from "../../support/until.ts";

async function run(...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await quorate(args);
  expect(code, stderr).toBe(0);
  return stdout;
}

/** Runs the command in the advice that matches, with `value` in place of its placeholder. */
function runPrinted(advice: string, command: RegExp, value: string) {
  const printed = command.exec(advice)?.[0] ?? "";
  return run(...printed.replace(/<.*>/, value).split(" ").slice(1));
}

async function withLearner(cluster: Cluster): Promise<Member> {
  const learner = await cluster.createJoiner("standby");
  await run("member", "add", "standby", learner.peerUrl, "--learner", "-e", cluster.members[0].url);
  learner.start();
  await cluster.ready();
  return learner;
}

async function expectKey({ running }: Cluster): Promise<void> {
  for (const member of running) {
    await until(`${member.name} is ready`, () => member.isReady());
    expect(await run("get", "key", "-e", member.url)).toContain("precious");
  }
}

async function writeAndLose(cluster: Cluster, member: Member, files: RegExp): Promise<void> {
  await run("put", "key", "precious", "-e", member.url);
  await expectKey(cluster);
  await member.stop();
  const lost = readdirSync(member.dataDir).filter((name) => files.test(name));
  for (const name of lost) rmSync(join(member.dataDir, name));
}

async function refusalOf(member: Member): Promise<string> {
  await member.start().exited;
  return member.process.messages("fatal").join();
}

function rebuild(member: Member, advice: string, through: Member): void {
  expect(advice).toContain(`To rebuild this node, move ${member.dataDir} away`);
  renameSync(member.dataDir, `${member.dataDir}.old`);
  member.start({ "peer-url": member.peerUrl, join: through.url }, ["initial-cluster"]);
}

test("rebuild: the start, recover, inspect and etcd-snapshot give the same advice", async () => {
  await using cluster = await Cluster.start();
  const [member, other] = cluster.members;
  await writeAndLose(cluster, member, /^identity/);
  const advice = /The other members \(n2, n3\) have.*/.exec(await refusalOf(member))[0];
  const recover = ["recover", "--data-dir", member.dataDir, "--i-accept-data-loss", "--name"];
  const snapshot = ["etcd-snapshot", join(cluster.folder, "back.db"), member.dataDir];
  for (const command of [[...recover, "n1"], ["inspect", member.dataDir], snapshot]) {
    const { code, stdout, stderr } = await quorate(command);
    expect([code > 0, stdout + stderr]).toEqual([true, expect.stringContaining(advice)]);
  }
  const { stdout } = await quorate(["inspect", member.dataDir], { terminal: true });
  expect(stdout).toMatch(/have the data\n {2}1\. If they have lost .*\n {2}2\. To rebuild/);
  rebuild(member, advice, other);
  await expectKey(cluster);
});

test.each([1, 2])("rejoin as a learner, beside %i voters", async (size) => {
  await using cluster = await Cluster.start({ size });
  const learner = await withLearner(cluster);
  await writeAndLose(cluster, learner, /^identity/);
  rebuild(learner, await refusalOf(learner), cluster.members[0]);
  await expectKey(cluster);
  expect((await learner.status()).voters).toHaveLength(size);
});

test.each([
  ["the other voter", 2, /^wal-/],
  ["the other voter, after the loss of all files", 2, /./],
  ["the learner", 1, /^wal-/],
])("recover elsewhere: on %s", async (_where, size, files) => {
  await using cluster = await Cluster.start({ size });
  const [member, other = await withLearner(cluster)] = cluster.members;
  await writeAndLose(cluster, member, files);
  const advice = await refusalOf(member);
  await other.stop();
  await runPrinted(advice, /quorate recover .*? --i-accept-data-loss/, other.dataDir);
  other.start({}, ["initial-cluster"]);
  rebuild(member, advice, other);
  await expectKey(cluster);
});

test("restore", async () => {
  await using cluster = await Cluster.start({ size: 1 });
  const [member] = cluster.members;
  const backup = join(cluster.folder, "backup");
  await run("put", "key", "precious", "-e", member.url);
  await run("backup", backup, "-e", member.url);
  await writeAndLose(cluster, member, /^wal-|^identity/);
  const advice = await refusalOf(member);
  renameSync(member.dataDir, `${member.dataDir}.old`);
  await runPrinted(advice, /quorate restore .*?(?=\. )/, backup);
  member.start();
  await expectKey(cluster);
});
