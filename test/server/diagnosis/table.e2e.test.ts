/**
 * Every cluster, role and file, with the file missing, empty, damaged or older. After the advice is
 * followed, the cluster serves, it was never split, and the reports name the dropped writes.
 */
import { describe, expect, test } from "vitest";
import { readIdentity, writeIdentity } from "../../../src/core/driver/identity.ts";
import { inspectDisk } from "../../../src/server/bootstrap/inspect.ts";
import { CLUSTERS, damageKey, history } from "./clusters.ts";
import { Site } from "./machines.ts";
import { followAdvice, rebuild, recoverAndStart } from "./operator.ts";

const matching = (pattern, at?) => (names) => {
  const found = names.filter((name) => pattern.test(name));
  return at === undefined ? found : [found.at(at) ?? []].flat();
};

const FILES = {
  "identity.json": matching(/^identity/),
  "peers.json": matching(/^peers/),
  "the end marker": matching(/\.mark$/),
  "the oldest segment": matching(/^wal-/, 0),
  "the middle segment": matching(/^wal-/, -2),
  "the newest segment": matching(/^wal-/, -1),
  "the older snapshot": matching(/\.snap$/, 0),
  "the newer snapshot": matching(/\.snap$/, -1),
  "all segments": matching(/^wal-/),
  "all snapshots": matching(/\.snap$/),
  "all segments and snapshots": matching(/^wal-|\.snap$/),
  "identity.json and all segments": matching(/^identity|^wal-/),
  "peers.json and all segments": matching(/^peers|^wal-/),
};

const HARMS = {
  missing: () => null,
  empty: () => new Uint8Array(),
  damaged(bytes) {
    const key = Buffer.from(bytes).lastIndexOf("key-");
    const at = key < 0 ? bytes.length >> 1 : key;
    return bytes.length === 0 ? Uint8Array.of(1) : bytes.with(at, bytes[at] ^ 4);
  },
  older: (bytes, oldest) => oldest ?? bytes,
};

const histories = new Map();

/** Returns stopped machines with the disks that this cluster has left. */
async function stopped(name, isLate = false) {
  const key = `${name} ${isLate}`;
  if (!histories.has(key)) histories.set(key, await history(CLUSTERS[name], isLate));
  const { machines, keys, copies } = histories.get(key);
  const site = new Site(key);
  for (const { id, founders, disk } of machines) site.add(id, founders, disk.copy());
  const harm = ({ id, disk }, files, how) => {
    for (const file of FILES[files](disk.list())) {
      const oldest = copies.map((copy) => copy.get(id)?.get(file)).find(Boolean);
      disk.corrupt(file, HARMS[how](disk.read(file), oldest));
    }
  };
  return { site, keys: [...keys], copies, harm };
}

/** Starts the victim after the others, follows its advice, and returns the reported losses. */
async function repair(victim) {
  const { site } = victim;
  for (const machine of site.machines) if (machine !== victim) machine.start();
  await site.runUntil(() => false, 100);
  victim.start();
  await site.waitFor("the node serves or exits", () => victim.refusal || site.isConverged);
  return victim.refusal === null ? [] : followAdvice(victim);
}

/** Checks that all machines serve, and returns the keys that any of them lacks. */
async function lostKeys(site, keys) {
  await site.waitFor("the cluster serves again", () => site.isConverged);
  await site.write("new");
  return keys.filter((key) => site.machines.some(({ store }) => store.get(key) === null));
}

const keysIn = (entries) =>
  entries.flatMap(({ data }) => /(key|gone)-\d+/.exec(Buffer.from(data).toString())?.[0] ?? []);

/** The keys whose entries are unharmed in the current log. An entry has its key as its value. */
function readableKeys({ disk }, keys) {
  const log = Buffer.concat(matching(/\.log$/)(disk.list()).map((name) => disk.read(name)));
  return keys.filter((key) => log.indexOf(key) < log.lastIndexOf(key));
}

const rows = Object.entries(CLUSTERS).flatMap(([name, { victims, changes }]) => {
  const times = changes ? ["in the last run", "in the first run"] : ["never"];
  return victims.flatMap((id) => times.map((when) => [id, name, when]));
});
const cells = Object.keys(FILES).flatMap((files) => Object.keys(HARMS).map((how) => [files, how]));

describe.each(rows)("%s of %s, changed %s", (id, name, when) => {
  const isLate = when === "in the last run";

  // Only these files name a learner that joined after the last snapshot.
  const isTraceless = ([files]) =>
    isLate && `${id} of ${name}` === "n1 of one voter and a learner" && /^peers.* and/.test(files);
  // An identity from before a `recover` disowns the end marker. The manual states this limit.
  const isRollback = (cell) =>
    isLate && name.includes("recovered") && cell.join() === "identity.json and all segments,older";

  test.each(cells.filter((cell) => !isTraceless(cell) && !isRollback(cell)))(
    "with %s %s, the advice works",
    async (files, how) => {
      const { site, keys, harm } = await stopped(name, isLate);
      const victim = site.machine(id);
      harm(victim, files, how);
      const readable = readableKeys(victim, keys);
      const { entriesBetween, lastIndex } = inspectDisk(victim.disk, id);
      const entries = [...entriesBetween(1, Infinity)];
      const losses = await repair(victim);
      const lost = await lostKeys(site, keys);
      const holdsOnlyCopy = site.machines.length === 1 && /segment|all snap/.test(files);
      if (!holdsOnlyCopy) expect(lost).toEqual([]);
      if (lost.length > 0) expect(losses).toHaveLength(1);
      if (name.includes("just joined") && !/json/.test(files))
        expect(victim.said.join()).not.toContain("quorate recover");
      const newest = keys.at(-1);
      if (readable.includes(newest)) expect(keysIn(entries)).toContain(newest);
      for (const loss of losses) {
        const listed = keysIn(loss.entries);
        expect(lost).toEqual(expect.arrayContaining(listed));
        expect(readable.filter((key) => lost.includes(key) && !listed.includes(key))).toEqual([]);
        expect(lastIndex).toBe(loss.lastKept);
        expect(keysIn(entries.filter(({ index }) => index > lastIndex))).toEqual(listed);
        expect(victim.store.get("gone-1")).toBeNull();
      }
    },
  );
});

test.each(["two voters", "three voters", "one voter and a learner", "one voter grown to three"])(
  "in a cluster of %s, the advice for an older copy of a whole directory works",
  async (name) => {
    const { site, keys, copies } = await stopped(name);
    site.machine("n1").disk.restoreFiles(copies[3].get("n1"));
    await repair(site.machine("n1"));
    expect(await lostKeys(site, keys)).toEqual([]);
  },
);

test("a damaged voter keeps the writes that its lagging learner lacks", async () => {
  const { site, keys, harm } = await stopped("one voter and a learner");
  const voter = site.machine("n1");
  voter.start();
  for (const key of ["key-kept", "key-lost"]) await site.write(key);
  await voter.stop();
  harm(voter, "the newest segment", "damaged");
  expect(await repair(voter)).toHaveLength(1);
  expect(await lostKeys(site, [...keys, "key-kept", "key-lost"])).toEqual(["key-lost"]);
});

test("if all members have set their logs aside, recover keeps the intact writes", async () => {
  const { site, keys, harm } = await stopped("three voters");
  for (const machine of site.machines) {
    harm(machine, "the newest segment", "damaged");
    machine.start();
  }
  expect(await site.runUntil(() => site.leaders.length > 0, 2_000)).toBe(false);
  for (const machine of site.machines) await machine.stop();
  expect(await recoverAndStart(site.machine("n1"), "n1")).toHaveLength(1);
  for (const machine of site.machines.slice(1)) rebuild(machine);
  expect(await lostKeys(site, keys)).toEqual(keys.slice(-1));
});

test("recover lists the entries of a log that was set aside, even if it keeps none", async () => {
  const { site, keys } = await stopped("three voters");
  const victim = site.machine("n1");
  damageKey(victim, "key-10");
  victim.start();
  await site.runUntil(() => false, 200);
  await victim.stop();
  const losses = await recoverAndStart(victim, "n1");
  expect(losses.map(({ entries }) => keysIn(entries))).toEqual([keys.slice(11)]);
});

test("during a rebuild, the log that was set aside does not hide a damaged newer one", async () => {
  const { site, keys } = await stopped("three voters, one rebuilt before");
  const victim = site.machine("n1");
  writeIdentity(victim.disk, { ...readIdentity(victim.disk), since: null }, () => {});
  await site.runUntil(() => false, 100);
  damageKey(victim, keys[0]);
  const [loss] = await recoverAndStart(victim, "n1", inspectDisk(victim.disk, "n1").lastIndex + 1);
  expect(keysIn(loss.entries)).toEqual(["gone-2", "gone-3", ...keys.slice(2)]);
});

test.each([
  ["n1", "three voters shrunk to one", "knows no other member"],
  ["n2", "one voter replaced", "knows no other member"],
  ["n1", "three voters shrunk to two", "The other members (n2) may"],
])("without its log, %s of %s names no removed member", async (id, name, text) => {
  const { site, harm } = await stopped(name, true);
  harm(site.machine(id), "all segments", "missing");
  await repair(site.machine(id));
  expect(site.machine(id).said.join()).toContain(text);
});

test.each([
  ["one voter", "n1", null, "If there are any, stop them first"],
  ["three voters", "n1", null, "If they have lost their quorum, keep this directory"],
  ["two voters", "n1", "layout.json", /--initial-cluster-state.*etcdctl member add/],
  ["one voter and a learner", "s", "quarantine.txt", "The only voter may have lost writes"],
])("inspect of %s (%s, with %s) names the precaution", async (name, id, file, text) => {
  const { site, harm } = await stopped(name);
  const { disk } = site.machine(id);
  harm(site.machine(id), "the newest segment", "missing");
  if (file !== null) disk.corrupt(file, new Uint8Array());
  expect(inspectDisk(disk, id).advice.text).toMatch(text);
});

test("inspect advises no restore for a node that is still joining", () => {
  const { disk } = new Site("joining").add("n1", null, new Map([["joining.txt", Buffer.of(1)]]));
  expect(() => inspectDisk(disk, "n1")).toThrow("is not a node's data directory");
});

test("inspect does not take entries without their snapshot for the end of the log", async () => {
  const { site, harm } = await stopped("three converted voters");
  harm(site.machine("n1"), "all snapshots", "missing");
  expect(inspectDisk(site.machine("n1").disk, "n1").lastIndex).toBe(0);
});
