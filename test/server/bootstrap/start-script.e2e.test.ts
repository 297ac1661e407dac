/** Founders under a start script for etcd, which joins a cluster if it finds `member/`. */
import { once } from "node:events";
import { existsSync, mkdirSync, readdirSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { PROGRAM } from "../../cli/run.ts";
import { Members } from "../../etcd/files/members.ts";
import { until } from "../../support/until.ts";
import { expectGuard } from "./member-dirs.ts";

function runScript(members: Members, at: number, sign = "member"): void {
  const state = existsSync(join(members.dataDir(at), sign)) ? "existing" : "new";
  members.start(at, [process.execPath, PROGRAM, "etcd", `--initial-cluster-state=${state}`]);
}

/** Resolves to whether m0 has logged `text`, once it has done so or has ended. */
async function reaches(members: Members, text: string): Promise<boolean> {
  let hasEnded = false;
  void members.exited(0).then(() => (hasEnded = true));
  await until(`m0 logs "${text}"`, () => hasEnded || members.logs[0].includes(text));
  await members.stop(0, "SIGKILL");
  return members.logs[0].includes(text);
}

function startUntilStep(members: Members, step: number): void {
  const killer = new URL("kill-after-step.ts", import.meta.url);
  killer.searchParams.set("in", members.dataDir(0));
  killer.searchParams.set("step", String(step));
  members.start(0, [process.execPath, `--import=${killer.href}`, PROGRAM, "etcd"]);
}

async function killWhileWaiting(members: Members): Promise<void> {
  runScript(members, 0);
  await until("m0 waits", () => members.logs[0].includes("waiting for the other members"));
  await members.stop(0, "SIGKILL");
}

async function failToListen(members: Members, url: string): Promise<void> {
  const holder = createServer().listen(Number(new URL(url).port), "127.0.0.1");
  await once(holder, "listening");
  runScript(members, 0);
  await members.exited(0);
  await once(holder.close(), "close");
  expect(members.logs[0]).toContain("is in use");
}

test.for([
  ["was killed while it waited", killWhileWaiting],
  ["found its client port in use", (members) => failToListen(members, members.url(0))],
  ["found its peer port in use", (members) => failToListen(members, members.peerUrl(0))],
] as const)("the cluster forms after a founder %s", async ([, startEarly]) => {
  const members = await Members.of(3);
  onTestFinished(() => members.close());
  await startEarly(members);
  for (const at of members.all) runScript(members, at);
  for (const at of members.all)
    await until(`m${at} is ready`, () => members.logs[at].includes("ready to serve"));
});

test("a founder that cannot listen leaves an empty member/ empty", async () => {
  const members = await Members.of(1);
  onTestFinished(() => members.close());
  const member = join(members.dataDir(0), "member");
  mkdirSync(member, { recursive: true });
  await failToListen(members, members.peerUrl(0));
  expect(readdirSync(member)).toEqual([]);
});

test.for([
  { sign: "member", given: "." },
  // As where `member/` is a mount point.
  { sign: "member/wal", given: "member" },
])(
  "a founder that is killed after any step founds its cluster, if the script looks for $sign",
  async ({ sign, given }) => {
    const members = await Members.of(1);
    onTestFinished(() => members.close());
    for (let step = 1; ; step++) {
      rmSync(members.dataDir(0), { recursive: true, force: true });
      mkdirSync(join(members.dataDir(0), given), { recursive: true });
      startUntilStep(members, step);
      if (await reaches(members, "ready to serve")) return expect(step).toBeGreaterThan(5);
      runScript(members, 0, sign);
      const isReady = await reaches(members, "ready to serve");
      expect(isReady, `after step ${step}: ${members.logs[0]}`).toBe(true);
      expectGuard(members.dataDir(0));
      expect(readdirSync(members.dataDir(0))).toEqual(["member"]);
    }
  },
);
