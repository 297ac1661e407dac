/** Founders under a start script for etcd, which joins a cluster if it finds `member/`. */
import { once } from "node:events";
import { existsSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { PROGRAM } from "../../cli/run.ts";
import { Members } from "../../etcd/files/members.ts";
import { until } from "../../support/until.ts";

function runScript(members: Members, at: number): void {
  const state = existsSync(join(members.dataDir(at), "member")) ? "existing" : "new";
  members.start(at, [process.execPath, PROGRAM, "etcd", `--initial-cluster-state=${state}`]);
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
