/**
 * A rolling upgrade and downgrade under a linearizability check. TEST_OTHER_PROGRAM names the
 * `dist/quorate.js` of a release with the same formats. The default is the current program.
 *
 * After each restart, the nodes lead in turn. Under each leader, every node must return a value
 * that was just written at any node, and must renew a lease and a lock.
 */
import { execFileSync } from "node:child_process";
import { expect, onTestFinished, test } from "vitest";
import { call, get, put } from "../support/client.ts";
import { Cluster, type Member } from "../support/cluster.ts";
import { PROGRAM } from "../support/node-process.ts";
import { Prng } from "../support/prng.ts";
import { until } from "../support/until.ts";
import { runCheckers } from "../verify/chaos/checkers.ts";
import { Load } from "../verify/chaos/load.ts";

/** The load completes at least this many operations under each leader. */
const OPERATIONS = 100;

function releaseOf(program: string) {
  const output = execFileSync(process.execPath, [program, "--version"], { encoding: "utf8" });
  return { program, version: /\d+\.\d+\.\S+/.exec(output)[0] };
}

/** Writes at each node, and then reads at all nodes at once. Every request must succeed. */
async function readAfterWrites(members: readonly Member[]): Promise<void> {
  for (const writer of members) {
    const value = crypto.randomUUID();
    await put(writer, "latest", value);
    const values = await Promise.all(members.map((reader) => get(reader, "latest")));
    expect(values, `after a write at ${writer.name}`).toEqual(members.map(() => value));
  }
}

/** Takes a lease and a lock, and renews both at each node. */
async function renewEverywhere(members: readonly Member[]): Promise<void> {
  const [{ url }] = members;
  const lockPath = `/v1/locks/${crypto.randomUUID()}`;
  const lease = await call(`${url}/v1/leases`, { method: "POST", body: { ttl: 600 } });
  const lock = await call(`${url}${lockPath}`, { method: "POST", body: { ttl: 600 } });
  const [{ id }, { token }] = [lease.body, lock.body];
  for (const member of members) {
    const renewals = await Promise.all([
      call(`${member.url}/v1/leases/${String(id)}`, { method: "PUT" }),
      call(`${member.url}${lockPath}`, { method: "PUT", body: { token, ttl: 600 } }),
    ]);
    expect(renewals, `at ${member.name}`).toMatchObject([
      { status: 200, body: { id } },
      { status: 200, body: { token } },
    ]);
  }
}

function refusalsIn({ process }: Member): readonly string[] {
  return process.messages("error").filter((line) => line.startsWith("refused: "));
}

/** Runs `work` within one term of this leader. Repeats it if a stall has caused an election. */
async function underLeader(cluster: Cluster, leader: Member, work: () => Promise<void>) {
  const agreedTerm = async () => {
    const statuses = await Promise.all(cluster.members.map((member) => member.status()));
    return statuses.every((status) => status?.leader === leader.name) ? statuses[0].term : null;
  };
  const transfer = { method: "POST", body: { target: leader.name } } as const;
  await until(`${leader.name} leads throughout the requests`, async () => {
    await call(`${leader.url}/v1/cluster/leader`, transfer);
    const term = await agreedTerm();
    if (term === null) return false;
    await work();
    return (await agreedTerm()) === term;
  });
}

test("a rolling upgrade and downgrade stay linearizable, whichever node leads", async () => {
  const current = releaseOf(PROGRAM);
  const other = releaseOf(process.env["TEST_OTHER_PROGRAM"] ?? PROGRAM);
  await using cluster = await Cluster.start({ program: other.program });
  const { members } = cluster;
  const versions = members.map(() => other.version);
  const urls = members.map(({ url }) => url);
  const load = new Load({ urls, clients: 6, rate: 200, random: new Prng("upgrade") });
  onTestFinished(() => load.stop().finally(() => load.close()));
  const { tally, operations } = load.recorder;
  const exercise = async () => {
    const target = tally.ok + OPERATIONS;
    await renewEverywhere(members);
    await until("the load makes progress", async () => {
      await readAfterWrites(members);
      return tally.ok >= target;
    });
  };

  for (const { program, version } of [current, other]) {
    for (const [at, member] of members.entries()) {
      expect(await member.stop()).toEqual({ code: 0, signal: null });
      member.program = program;
      member.start();
      await cluster.ready();
      versions[at] = version;
      const statuses = await Promise.all(members.map((each) => each.status()));
      expect(statuses.map((status) => status?.version)).toEqual(versions);
      for (const leader of members) {
        await underLeader(cluster, leader, exercise).catch((cause) => {
          throw new Error(`failed under ${leader.name}, with ${versions.join(", ")}`, { cause });
        });
      }
      expect(members.flatMap(refusalsIn)).toEqual([]);
    }
  }

  await load.stop();
  expect(await load.readAll()).toEqual([]);
  const verdicts = Object.entries(runCheckers(operations, operations));
  expect(verdicts.filter(([, verdict]) => verdict !== "ok")).toEqual([]);
});
