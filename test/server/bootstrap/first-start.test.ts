/** Ownership checks on data directories, and the checks before a node's first start. */
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from "vitest";
import { checkFirstStart } from "../../../src/server/bootstrap/first-start.ts";
import {
  loadOrCreateIdentity,
  identityMatchesSettings,
} from "../../../src/server/bootstrap/load-identity.ts";
import { clusterIdOf } from "../../../src/server/bootstrap/cluster-ids.ts";
import { readIdentity } from "../../../src/core/driver/identity.ts";
import type { Log } from "../../../src/server/process/log.ts";
import type { NodeId } from "../../../src/core/raft/types.ts";
import { type NodeDisk, openNodeDisk } from "../../../src/core/storage/disk.nodejs.ts";
import { configWith } from "../config/configuration.ts";

const URLS = { n1: "http://127.0.0.1:5001", n2: "http://127.0.0.1:5002", n3: "http://h:5003" };
const IN_USE_MS = 200;
const VOTERS = ["n1", "n2", "n3"] as NodeId[];

let path = "";
let disk: NodeDisk;
beforeEach(async () => {
  path = mkdtempSync(join(tmpdir(), "quorate-first-"));
  disk = await openNodeDisk({
    path,
    fail: (error) => {
      throw error;
    },
  });
});
afterEach(async () => {
  await disk.close();
  rmSync(path, { recursive: true });
});

const errors: string[] = [];
const log = { error: (line: string) => errors.push(line) } as unknown as Log;
const start = { log, signal: new AbortController().signal };

function configOf(name: string, urls: Record<string, string> = URLS) {
  const cluster = Object.entries(urls).map(([id, url]) => `${id}=${url}`);
  const flags = { name, "data-dir": path, "initial-cluster": cluster.join(",") };
  return configWith(flags);
}

test("the cluster id depends on the members, but not on their order", () => {
  const idOf = (urls: Record<string, string>) =>
    clusterIdOf(configOf("n1", urls).initialCluster ?? new Map());
  expect(idOf(Object.fromEntries(Object.entries(URLS).reverse()))).toBe(idOf(URLS));
  expect(idOf({ ...URLS, n3: "http://h:5009" })).not.toBe(idOf(URLS));
});

test("a single-node cluster gets a new random cluster id at each bootstrap", () => {
  const { n1 } = URLS;
  const alone = () => clusterIdOf(configOf("n1", { n1 }).initialCluster ?? new Map());
  expect(alone()).toMatch(/^[0-9a-f]{16}$/);
  expect(alone()).not.toBe(alone());
});

test("a single-node directory is refused if --initial-cluster lists more members", async () => {
  const { n1 } = URLS;
  const made = await loadOrCreateIdentity(disk, configOf("n1", { n1 }), start);
  expect(await loadOrCreateIdentity(disk, configOf("n1", { n1 }), start)).toEqual(made);
  await expect(loadOrCreateIdentity(disk, configOf("n1"), start)).rejects.toThrow(
    "another cluster",
  );
});

test("a new data directory gets an identity that persists across restarts", async () => {
  const made = await loadOrCreateIdentity(disk, configOf("n1"), start);
  expect(made).toMatchObject({ id: "n1", joined: false });
  expect(await loadOrCreateIdentity(disk, configOf("n1"), start)).toEqual(made);
});

test("another node's directory is refused", async () => {
  await loadOrCreateIdentity(disk, configOf("n1"), start);
  await expect(loadOrCreateIdentity(disk, configOf("n2"), start)).rejects.toThrow(
    `${path} belongs to node n1, not to n2: give each node its own --data-dir`,
  );
});

test("another cluster's directory is refused", async () => {
  await loadOrCreateIdentity(disk, configOf("n1"), start);
  const { n1 } = URLS;
  await expect(loadOrCreateIdentity(disk, configOf("n1", { n1 }), start)).rejects.toThrow(
    `${path} belongs to another cluster`,
  );
});

const asEtcd = (config) => ({ ...config, allowsRename: true, initialCluster: null });

test("under quorate etcd, a sole member can change its name and address permanently", async () => {
  const made = await loadOrCreateIdentity(disk, configOf("n1", { n1: URLS.n1 }), start);
  const moved = configOf("n2", { n2: URLS.n2 });
  await expect(loadOrCreateIdentity(disk, moved, start)).rejects.toThrow("belongs to node n1");
  const renamed = await loadOrCreateIdentity(disk, asEtcd(moved), start);
  expect(renamed).toMatchObject({ id: "n1", cluster: made.cluster, incarnation: made.incarnation });
  // The name must still be accepted when the member is no longer alone.
  expect(identityMatchesSettings(readIdentity(disk), { name: "n2" })).toBe(true);
});

test("under quorate etcd, a member that has peers cannot change name and address", async () => {
  await loadOrCreateIdentity(disk, configOf("n1"), start);
  await expect(loadOrCreateIdentity(disk, asEtcd(configOf("n2")), start)).rejects.toThrow(
    "belongs to node n1",
  );
});

test("too many initial members are refused before anything is written", async () => {
  const urls = Array.from({ length: 256 }, (_, at) => [`n${at}`, `http://h${at}:5001`] as const);
  const config = configOf("n1", Object.fromEntries(urls));
  await expect(loadOrCreateIdentity(disk, config, start)).rejects.toThrow(
    "256 members: at most 255",
  );
  expect(disk.list()).toEqual([]);
});

interface PeerHello {
  readonly knowsAnother: boolean;
  readonly silentMs: number | null;
}

/** Runs the first-start check with one set of peer responses per round. The last set repeats. */
async function ask(rounds: readonly Record<string, PeerHello | null>[], signal?: AbortSignal) {
  const identity = await loadOrCreateIdentity(disk, configOf("n1"), start);
  const asked = new Map<NodeId, number>();
  let waits = 0;
  const hello = (peer: NodeId) => {
    const round = asked.get(peer) ?? 0;
    asked.set(peer, round + 1);
    return Promise.resolve(rounds[Math.min(round, rounds.length - 1)]?.[peer] ?? null);
  };
  const onWaiting = () => {
    waits += 1;
  };
  const questions = { identity, voters: VOTERS, hello, onWaiting, inUseMs: IN_USE_MS };
  const answer = await checkFirstStart(questions, signal ?? new AbortController().signal);
  return { asked, waits, answer };
}

const noRecord: PeerHello = { knowsAnother: false, silentMs: null };

test("a node with an empty directory starts once enough peers report it as new", async () => {
  const { asked, waits, answer } = await ask([{ n2: noRecord, n3: noRecord }]);
  expect(answer).toBe("new");
  expect([...asked.keys()]).toEqual(["n2", "n3"]);
  expect(waits).toBe(0);
});

test("the node retries until enough peers respond, and logs the wait only once", async () => {
  const { asked, waits } = await ask([{}, { n2: noRecord }, { n3: noRecord }]);
  expect(asked.get("n2" as NodeId)).toBe(3);
  expect(waits).toBe(1);
});

test("a response from only one of two peers is not enough to start", async () => {
  const abort = new AbortController();
  const asking = ask([{ n2: noRecord }], abort.signal);
  abort.abort();
  await expect(asking).rejects.toThrow("aborted");
});

const known = (silentMs: number | null): PeerHello => ({ knowsAnother: true, silentMs });

test("data loss is detected if any peer knows an earlier incarnation of the node", async () => {
  const { answer } = await ask([{ n2: noRecord, n3: known(null) }]);
  expect(answer).toBe("lost");
});

test("recovery starts only after the previous incarnation stops sending requests", async () => {
  // Fakes the clock, because slow rounds would make the name count as in use.
  const now = vi.spyOn(performance, "now").mockReturnValue(performance.now());
  onTestFinished(() => now.mockRestore());
  const rounds = [5, 50].map((silentMs) => ({ n2: known(silentMs), n3: known(IN_USE_MS) }));
  const { answer, asked } = await ask([...rounds, { n2: known(IN_USE_MS) }]);
  expect(answer).toBe("lost");
  expect(asked.get("n2" as NodeId)).toBe(3);
});

test("a name that is in use is refused", async () => {
  await expect(ask([{ n2: known(5), n3: noRecord }])).rejects.toThrow(
    "n1 is already running with another data directory: " +
      "choose another --name, or stop the other node",
  );
});

test("a node with a damaged identity file sets its data aside and starts recovery", async () => {
  const made = await loadOrCreateIdentity(disk, configOf("n1"), start);
  const damaged = readFileSync(join(path, "identity.json"), "utf8").replace("n1", "n2");
  writeFileSync(join(path, "identity.json"), damaged);
  writeFileSync(join(path, "wal-0000000000000001.log"), "whose?");
  const found = await loadOrCreateIdentity(disk, configOf("n1"), start);
  expect(found).toMatchObject({ id: "n1", joined: false, since: null });
  expect(found.incarnation).not.toBe(made.incarnation);
  expect(readdirSync(path)).toContain("wal-0000000000000001.log.damaged");
  expect(errors.at(-1)).toMatch(/^identity.json is damaged; set aside/);
});

test("aborting the signal ends the wait for peers", async () => {
  const abort = new AbortController();
  const asking = ask([{}], abort.signal);
  abort.abort();
  await expect(asking).rejects.toThrow("aborted");
});

test("a restart reads the identity once", async () => {
  await loadOrCreateIdentity(disk, configOf("n1"), start);
  const read = vi.spyOn(disk, "read");
  await loadOrCreateIdentity(disk, configOf("n1"), start);
  expect(read.mock.calls.filter(([name]) => name === "identity.json")).toHaveLength(1);
});
