/**
 * Kills the leader repeatedly during membership changes. Each change must be atomic, its reported
 * outcome must be true, and writes must continue. `KILLS` sets the number of kills, and `SEED`
 * selects the changes and their timing.
 */
import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { afterEach, beforeEach, expect, test } from "vitest";
import { Prng } from "../support/prng.ts";
import { call, keyUrl } from "../support/client.ts";
import { Cluster, type Member } from "../support/cluster.ts";
import { until } from "../support/until.ts";
import { Writers } from "../support/writers.ts";

const KILLS = Number(process.env["KILLS"] ?? 5);
const SEED = process.env["SEED"] ?? randomUUID();
/** Kills land before the change, during the joint configuration, or after the change. */
const KILL_MS_MAX = 150;
/** Time to restart a process, elect a leader and finish the change on a busy machine. */
const SETTLED_MS = 20_000;
const MEMBERS_MAX = 5;
const VOTERS_MIN = 3;
const WRITERS = 4;
/** The number of writes to wait for after each kill. */
const MORE = 50;
const TEST_MS = 30_000 + KILLS * 2 * SETTLED_MS;
const MEMBERS = "/v1/cluster/members";

type Roles = Readonly<Record<string, string>>;

/** A membership change request, and the members that result from it. */
interface MemberChange {
  readonly method: "POST" | "PATCH" | "DELETE";
  readonly path: string;
  readonly body?: unknown;
  readonly after: Roles;
}

/** The outcome that the API reported to the client. */
type Outcome = "done" | "not_applied" | "unknown";

interface ClusterBody {
  readonly changing: boolean;
  readonly members: readonly {
    readonly name: string;
    readonly role: string;
    readonly joining: boolean;
    readonly keeps_up: boolean | null;
  }[];
}

const random = new Prng(SEED);
const counts = new Map<string, number>();
let cluster: Cluster;
let writers: Writers;
let names: number;

beforeEach(async () => {
  cluster = await Cluster.start();
  writers = new Writers(cluster.running, WRITERS, { roundRobin: true, pauseMs: 0 });
  names = cluster.members.length;
});
afterEach(async () => {
  await writers.stop();
  await cluster[Symbol.asyncDispose]();
});

async function clusterAt(node: Member): Promise<ClusterBody> {
  const reply = await call(`${node.url}/v1/cluster`);
  if (reply.status !== 200) throw new Error(`${node.name}: ${JSON.stringify(reply.body)}`);
  return reply.body as unknown as ClusterBody;
}

function rolesIn({ members }: ClusterBody): Roles {
  return Object.fromEntries(
    members.map(({ name, role, joining }) => [name, joining ? "joining" : role]),
  );
}

function without(roles: Roles, name: string): Roles {
  return Object.fromEntries(Object.entries(roles).filter(([other]) => other !== name));
}

/** Picks a valid change. All currently possible kinds are equally likely. */
async function pickChange(before: Roles): Promise<MemberChange> {
  const all = Object.keys(before);
  const voters = all.filter((name) => before[name] === "voter");
  const learners = all.filter((name) => before[name] === "learner");
  const candidates: (() => MemberChange | Promise<MemberChange>)[] = [];
  if (all.length < MEMBERS_MAX) candidates.push(() => addition(before));
  if (learners.length > 0) {
    const learner = random.pick(learners);
    const voter = random.pick(voters);
    const after = { ...before, [learner]: "voter" };
    candidates.push(() => ({ method: "POST", path: `${MEMBERS}/${learner}/promote`, after }));
    const body = { promote: [learner], remove: [voter] };
    candidates.push(() => ({ method: "PATCH", path: MEMBERS, body, after: without(after, voter) }));
  }
  if (voters.length > VOTERS_MIN) {
    const voter = random.pick(voters);
    const after = { ...before, [voter]: "learner" };
    candidates.push(() => ({ method: "POST", path: `${MEMBERS}/${voter}/demote`, after }));
  }
  const removable = voters.length > VOTERS_MIN ? all : learners;
  if (removable.length > 0) {
    const name = random.pick(removable);
    const after = without(before, name);
    candidates.push(() => ({ method: "DELETE", path: `${MEMBERS}/${name}`, after }));
  }
  return random.pick(candidates)();
}

/** Adds a member with a new name, as a learner or as a voter once it has caught up. */
async function addition(before: Roles): Promise<MemberChange> {
  const name = `n${++names}`;
  const { peerUrl } = await cluster.createJoiner(name);
  const role = random.pick(["voter", "learner"]);
  const body = { name, peer_url: peerUrl, role };
  const after = { ...before, [name]: role === "voter" ? "joining" : role };
  return { method: "POST", path: MEMBERS, body, after };
}

/** Sends the change to a node. Rejects if there is no response. */
async function sendChange(node: Member, { method, path, body }: MemberChange): Promise<Outcome> {
  const { status, body: answer } = await call(`${node.url}${path}`, { method, body });
  if (status < 300) return "done";
  const { outcome } = answer;
  if (outcome === "not_applied" || outcome === "unknown") return outcome;
  throw new Error(`${method} ${path}: ${status} ${JSON.stringify(answer)}`);
}

/** Sends the change to the node that is about to be killed. */
async function sendToVictim(node: Member, change: MemberChange): Promise<Outcome> {
  try {
    return await sendChange(node, change);
  } catch (error) {
    if ((await node.process.exited).signal === "SIGKILL") return "unknown";
    throw error;
  }
}

/** Waits until all nodes agree on the members and no change is in progress. */
async function agreedRoles(what: string): Promise<Roles> {
  const agreed = async () => {
    const leader = await cluster.leader();
    const { changing, members } = await clusterAt(leader);
    const roles = rolesIn({ changing, members });
    if (changing) return null;
    const running = members.map(({ name }) => cluster.member(name)).filter((one) => one.isRunning);
    const all = await Promise.all(running.map(async (one) => rolesIn(await clusterAt(one))));
    return all.every((one) => textOf(one) === textOf(roles)) ? roles : null;
  };
  // A node that has just started may not respond yet.
  return until(`${what}: all agree on the members`, () => agreed().catch(() => null), SETTLED_MS);
}

function textOf(roles: Roles): string {
  return Object.entries(roles)
    .map(([name, role]) => `${name}=${role}`)
    .sort()
    .join(" ");
}

/** Starts added members, stops removed ones, and waits until all have caught up. */
async function syncProcesses(before: Roles, now: Roles): Promise<void> {
  for (const name of Object.keys(before).filter((one) => now[one] === undefined)) {
    const gone = cluster.member(name);
    // The node may have just been restarted, and may not be listening yet.
    const knowsRemoval = async () =>
      (await call(keyUrl(gone, "any")).catch(() => null))?.status === 410;
    await until(`${name} learns of its removal`, knowsRemoval, SETTLED_MS);
    await gone.kill();
  }
  for (const name of Object.keys(now)) {
    if (!cluster.member(name).isRunning) cluster.member(name).start();
  }
  await cluster.ready();
  const areAllThere = async () => {
    const { members } = await clusterAt(await cluster.leader());
    return members.every(({ joining, keeps_up }) => !joining && keeps_up !== false);
  };
  await until("all members have caught up", areAllThere, SETTLED_MS);
  writers.nodes = cluster.running;
}

/** One change, and one kill. */
async function round(number: number): Promise<void> {
  const before = await agreedRoles(`before kill ${number}`);
  const leader = await cluster.leader();
  const change = await pickChange(before);
  const node = random.pick([leader, random.pick(await cluster.followers())]);
  const killMs = random.below(KILL_MS_MAX + 1);
  const through = node === leader ? "the leader" : node.name;
  const what =
    `kill ${number} of seed ${SEED}: ${change.method} ${change.path} ` +
    `${JSON.stringify(change.body ?? {})} via ${through}, ${leader.name} killed in ${killMs} ms`;
  const asked = node === leader ? sendToVictim(node, change) : sendChange(node, change);
  const killed = sleep(killMs).then(() => leader.kill());
  const [reported] = await Promise.all([asked, killed]);
  leader.start();
  const now = await agreedRoles(what);

  const isApplied = textOf(now) === textOf(change.after);
  if (!isApplied) expect(textOf(now), `${what}: partly applied`).toBe(textOf(before));
  if (reported === "done") expect(isApplied, `${what}: reported as applied`).toBe(true);
  if (reported === "not_applied") expect(isApplied, `${what}: reported not applied`).toBe(false);
  count(`reported ${reported}, ${isApplied ? "applied" : "not applied"}`);
  await syncProcesses(before, now);
  const target = writers.acknowledged.length + MORE;
  await until(`${what}: writes continue`, () => writers.acknowledged.length >= target, SETTLED_MS);
}

function count(what: string): void {
  counts.set(what, (counts.get(what) ?? 0) + 1);
}

test(`membership changes are atomic and correctly reported across ${KILLS} leader kills`, {
  timeout: TEST_MS,
}, async () => {
  for (let number = 1; number <= KILLS; number++) await round(number);
  await writers.stop();
  console.log(`seed ${SEED}:`, Object.fromEntries(counts));
  const members = cluster.running;
  for (const member of members) expect(await writers.missing(member)).toEqual([]);
  const { revision } = (await call(`${members[0]?.url}/v1/admin/hash`)).body;
  const path = `/v1/admin/hash?revision=${String(revision)}`;
  const replies = await Promise.all(members.map((member) => call(`${member.url}${path}`)));
  const hashes = replies.map(({ body }) => body["hash"]);
  expect(hashes).toEqual(members.map(() => expect.stringMatching(/^[0-9a-f]{64}$/)));
  expect(new Set(hashes).size).toBe(1);
});
