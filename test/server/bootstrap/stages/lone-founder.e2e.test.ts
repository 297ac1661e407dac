/** Which lone nodes of `quorate etcd` refuse clients when another cluster calls them. */
import { cpSync, rmSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { PROGRAM } from "../../../cli/run.ts";
import { keysAt, Members } from "../../../etcd/files/members.ts";
import { until } from "../../../support/until.ts";
import { create, etcd, ORIGIN } from "../member-dirs.ts";

const QUORATE = [process.execPath, PROGRAM, "etcd"];
const CLOSED = "has founded a cluster of its own";
const CALLED = /another cluster/;

let members: Members;

const logs = (at: number, text: string) =>
  until(`m${at} logs "${text}"`, () => members.logs[at].includes(text));
const listOf = (...all: number[]) =>
  `--initial-cluster=${all.map((at) => `m${at}=${members.peerUrl(at)}`).join()}`;
const retry = <Result>(call: () => Promise<Result>) =>
  until("the cluster responds", () => call().catch(() => null));

async function addAndStart(at: number, all: number[]): Promise<void> {
  const { cluster } = members.clients(all.find((each) => each !== at));
  await retry(() => cluster.memberAdd({ peerURLs: [members.peerUrl(at)] }));
  await startJoining(at, all);
}

async function startJoining(at: number, all: number[]): Promise<void> {
  members.start(at, QUORATE, [listOf(...all), "--initial-cluster-state=existing"]);
  await logs(at, "ready to serve");
}

async function loseDisk(at: number): Promise<void> {
  await members.stop(at, "SIGKILL");
  rmSync(members.dataDir(at), { recursive: true });
}

// The cluster grows as under kubeadm.
beforeAll(async () => {
  members = await Members.of(3);
  members.start(0, QUORATE, [listOf(0)]);
  await logs(0, "ready to serve");
  await members.clients(0).put("key", "precious");
  await addAndStart(1, [0, 1]);
  await addAndStart(2, [0, 1, 2]);
  await until("all are voters", async () => {
    const status = await (await fetch(`${members.url(0)}/v1/status`)).json();
    return status.voters.length === 3;
  });
});
afterAll(() => members.close());

test.for([0, 2])("m%i is closed after the loss of its disk, and its advice works", async (at) => {
  await loseDisk(at);
  members.start(at, QUORATE, [listOf(at)]);
  await logs(at, CLOSED);
  await expect(keysAt(members.clients(at))).rejects.toThrow();
  const advice = members.logs[at].split("\n").find((line) => line.includes(CLOSED));
  expect(advice).toContain("--initial-cluster-state existing and all members in --initial-cluster");
  expect(advice).toMatch(/only one other voter.* quorate recover/);
  expect(advice).toMatch(/ QUORATE_IGNORE_CALLERS=\w+/);
  await loseDisk(at);
  await startJoining(at, members.all);
  await logs(at, "recovery is complete");
  expect(await retry(() => keysAt(members.clients(at)))).toHaveLength(1);
});

/** Runs m0 alone, at a peer URL that the other cluster does not call. */
async function runUnnoticed(): Promise<void> {
  members.start(0, QUORATE, [listOf(0), "--listen-peer-urls=http://127.0.0.1:0"]);
  await logs(0, "ready to serve");
  await members.stop(0);
}

/** Version 0.2.0 kept the node's files beside `member/`, and wrote no status of the swap. */
async function convertAsVersion2(dataDir: string): Promise<void> {
  etcd.unpack("stopped", dataDir);
  await runUnnoticed();
  const filter = (path: string) => !/(layout|etcd-swap)\.json$/.test(path);
  cpSync(join(dataDir, "member/quorate"), dataDir, { recursive: true, filter });
  rmSync(join(dataDir, "member"), { recursive: true });
  etcd.unpack("stopped", dataDir);
  create(dataDir, "etcd-origin.json", JSON.stringify(ORIGIN));
}

test.for([
  ["a swap of a single member", (dataDir) => etcd.unpack("stopped", dataDir), []],
  ["a restore by etcd's tools", (dataDir) => etcd.unpack("restored", dataDir), []],
  ["--force-new-cluster", runUnnoticed, ["--force-new-cluster"]],
  ["a conversion by version 0.2.0", convertAsVersion2, []],
] as const)("a lone node keeps serving after %s", async ([, prepare, flags]) => {
  await loseDisk(0);
  await prepare(members.dataDir(0));
  for (const own of [flags, []]) {
    members.start(0, QUORATE, [listOf(0), ...own]);
    await until("the other cluster has called", () => CALLED.test(members.logs[0]));
    expect(members.logs[0]).not.toContain(CLOSED);
    await logs(0, "ready to serve");
    await members.stop(0);
  }
});
