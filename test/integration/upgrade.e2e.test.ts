/** A rolling upgrade from version 0.1 under write load, as in docs/OPERATIONS.md. */
import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect, onTestFinished, test } from "vitest";
import { QuorateClient } from "../../src/client/index.ts";
import { unpackOldVersion } from "../golden/old-version.ts";
import { freePorts } from "../support/ports.ts";
import { sized } from "../support/sized.ts";
import { call, keyUrl } from "../support/client.ts";
import { Cluster, type Member } from "../support/cluster.ts";
import { PROGRAM } from "../support/node-process.ts";
import { until } from "../support/until.ts";
import { Writers } from "../support/writers.ts";

const WRITERS = 4;
/** More than version 0.1 can read. */
const LARGE = "x".repeat(1.2 * 1024 * 1024);

/** Runs a second process on a member's directory, without `flock`, and returns its output. */
async function runBeside({ name, dataDir }: Member, program: string): Promise<string> {
  const [client, peer] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
  const flags = [
    "--name",
    name,
    "--data-dir",
    dataDir,
    "--client-listen",
    client,
    "--peer-listen",
    peer,
  ];
  const options = { env: { PATH: dataDir }, timeout: 60_000 };
  const ended = promisify(execFile)(process.execPath, [program, "serve", ...flags], options);
  return (await ended.catch((error) => error)).stdout;
}

test("three version 0.1 nodes are upgraded under load, and no request fails", async () => {
  const old = unpackOldVersion();
  onTestFinished(() => old.remove());
  const oldProgram = join(old.folder, "main.js");
  const cluster = await Cluster.start({ stopped: true });
  onTestFinished(() => cluster[Symbol.asyncDispose]());
  for (const member of cluster.members) {
    member.program = oldProgram;
    member.start();
  }
  await cluster.ready();
  const endpoints = cluster.members.map(({ url }) => url);
  const client = new QuorateClient({ endpoints, timeoutMs: 60_000 });
  onTestFinished(() => client.close());
  const writers = new Writers(({ key }) => client.put(key, key), WRITERS, {
    pauseMs: sized(50, 0),
  });
  const putLarge = async (member: Member) => {
    const reply = await call(keyUrl(member, "large"), { method: "POST", body: { value: LARGE } });
    return reply.status;
  };

  for (const [at, member] of cluster.members.entries()) {
    expect(await member.stop()).toEqual({ code: 0, signal: null });
    member.program = PROGRAM;
    member.start();
    await cluster.ready();
    const before = writers.acknowledged.length;
    const active = () => new Set(writers.acknowledged.slice(before).map(({ writer }) => writer));
    await until("all writers make progress", () => active().size === WRITERS);
    if (at === 2) break;
    expect(await putLarge(member)).toBe(503);
  }
  const [first] = cluster.members as [Member];
  await until("all members can read large values", async () => (await putLarge(first)) === 200);
  await writers.stop();
  expect(await writers.missing(first)).toEqual([]);

  // From now on, version 0.1 cannot read the members' data directories.
  expect((await call(`${first.url}/v1/admin/snapshot`, { method: "POST" })).status).toBe(200);
  expect(await runBeside(first, oldProgram)).toMatch(/newer version of Quorate|is in use by/);
  await first.stop();
  first.program = oldProgram;
  const process = first.start();
  expect((await process.exited).code).toBe(1);
  expect(process.messages("fatal")).toEqual([expect.stringMatching(/newer version of Quorate/)]);
  expect(process.stderr).toBe("");
});

test("a version 0.1 node that joins a newer cluster is refused until it is upgraded", async () => {
  const old = unpackOldVersion();
  onTestFinished(() => old.remove());
  await using cluster = await Cluster.start({ size: 1, settings: { "snapshot-entries": 10 } });
  const leader = await cluster.leader();
  // The new node needs a snapshot, whose format looks like damage to version 0.1.
  for (let left = 40; left > 0; left--) {
    await call(keyUrl(leader, "k"), { method: "POST", body: { value: "v" } });
  }
  const late = await cluster.createJoiner("n2");
  late.program = join(old.folder, "main.js");
  late.start();
  const hasLogged = ({ process }: Member, text: string) =>
    process.messages("error").some((line) => line.includes(text));
  await until("the old node logs the reason", () =>
    hasLogged(late, "than n2 can read: upgrade n2"),
  );
  await until("the leader logs it too", () => hasLogged(leader, "n2 runs an older version"));
  await late.kill();
  late.program = PROGRAM;
  late.start();
  await cluster.ready();
});
