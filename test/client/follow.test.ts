/** Followed values against a scripted cluster, on a simulated clock. */
import { syncBuiltinESMExports } from "node:module";
import os from "node:os";
import { addAbortSignal, PassThrough } from "node:stream";
import timers from "node:timers/promises";
import { afterAll, describe, expect, onTestFinished, test, vi } from "vitest";
import { Election } from "../../src/client/locks/election.ts";
import { QuorateError } from "../../src/client/error.ts";
import { followKey, followPrefix } from "../../src/client/watch/follow.ts";

let uptimeAheadMs = os.uptime() * 1_000;
vi.useFakeTimers();
vi.spyOn(os, "uptime").mockImplementation(() => (performance.now() + uptimeAheadMs) / 1_000);
vi.spyOn(timers, "setTimeout").mockImplementation(async (ms, _value, { signal }) => {
  const { promise, resolve } = Promise.withResolvers();
  setTimeout(resolve, signal.aborted ? 0 : ms);
  signal.addEventListener("abort", resolve);
  await promise;
  signal.removeEventListener("abort", resolve);
  signal.throwIfAborted();
});
syncBuiltinESMExports();
afterAll(() => void vi.useRealTimers());

const pass = (ms: number) => vi.advanceTimersByTimeAsync(ms);
const failure = (code, status, details?) =>
  new QuorateError(code, { code, status, details, outcome: "not_applied", retryable: true });

/** Stands in for a `Caller`. */
class ScriptedCluster {
  timeoutMs = 5_000;
  endpoints = ["http://node"];
  id = "a";
  /** Whether a proxy drops `Quorate-Confirm` from requests. */
  dropsHeader = false;
  /** The rate of the nodes' clocks, relative to the client's. */
  clockRate = 1;
  /** The cluster to which a load balancer sends new connections, if not to this one. */
  successor = null;
  /** The keys at each revision. */
  states = [new Map(), new Map()];
  compacted = 0;
  /** The last revision of the node that gets new streams. */
  stuckAt = Number.POSITIVE_INFINITY;
  streams = [];
  /** Runs before each read. */
  onRead = vi.fn();

  get revision() {
    return this.states.length - 1;
  }

  /** A null value deletes its key. */
  write(changes) {
    const state = new Map(this.states.at(-1));
    const mod_revision = this.states.push(state) - 1;
    for (const [key, value] of Object.entries(changes)) {
      const { create_revision = mod_revision } = state.get(key) ?? {};
      if (value === null) state.delete(key);
      else state.set(key, { key, value, create_revision, mod_revision });
    }
    for (const stream of this.streams) stream.flush();
  }

  /** The node stays reachable, but gets no changes and serves no reads. */
  cutOff() {
    for (const each of [this, ...this.streams]) each.stuckAt = this.revision;
    this.onRead.mockRejectedValue(failure("NO_LEADER", 503));
  }

  async call(call) {
    if (this.successor !== null) return this.successor.call(call);
    const [path, search] = call.path.split("?");
    const isConfirmation = "quorate-confirm" in (call.headers ?? {}) && !this.dropsHeader;
    if (path === "/v1/cluster" && !isConfirmation) return { cluster_id: this.id };
    const query = new URLSearchParams(search);
    await this.onRead(query, call);
    if (isConfirmation) return { cluster_id: this.id, revision: this.revision };
    const revision = Number(query.get("revision") ?? this.revision);
    if (revision < this.compacted)
      throw failure("REVISION_COMPACTED", 410, { oldest: this.compacted });
    const items = [...this.states[revision].values()].filter(({ key }) => key !== "other");
    items.sort((a, b) => a.key.localeCompare(b.key));
    return { items, prefixes: [], cursor: null, revision };
  }

  async open({ headers }, { signal }) {
    if (this.successor !== null) return this.successor.open({ headers }, { signal });
    const chunks = addAbortSignal(signal, new PassThrough());
    let sent = Number(headers["last-event-id"]);
    const send = ([type, data], isLast) => {
      const id = isLast ? `id: ${sent}\n` : "";
      if (chunks.writable) chunks.write(`${id}event: ${type}\ndata: ${JSON.stringify(data)}\n\n`);
    };
    const flush = () => {
      while (sent < Math.min(this.revision, stream.stuckAt)) {
        const events = this.#eventsAt(++sent);
        for (const event of events) send(event, event === events.at(-1));
      }
    };
    const confirms = "quorate-confirm" in headers && !this.dropsHeader;
    const openedAt = performance.now();
    const progress = () => {
      const isConfirmed = confirms && stream.stuckAt === Number.POSITIVE_INFINITY;
      const confirmed_ms = (performance.now() - openedAt) * this.clockRate;
      send(["progress", { revision: sent, ...(isConfirmed && { confirmed_ms }) }], true);
    };
    const stream = { chunks, flush, stuckAt: this.stuckAt, timer: setInterval(progress, 10_250) };
    this.streams.push(stream);
    flush();
    progress();
    const offer = confirms && { "quorate-confirm": "true" };
    return { headers: { "quorate-cluster-id": this.id, ...offer }, chunks };
  }

  #eventsAt(revision) {
    const [before, now] = this.states.slice(revision - 1);
    const keys = [...new Set([...before.keys(), ...now.keys()])];
    return keys
      .filter((key) => key !== "other" && before.get(key) !== now.get(key))
      .map((key) =>
        now.has(key) ? ["put", now.get(key)] : ["delete", { key, mod_revision: revision }],
      );
  }
}

/** Returns the followed value, and what `show` makes of each value of its iterator. */
async function track(opening, show = (value) => value) {
  const followed = await opening;
  onTestFinished(() => followed.close());
  const seen = [];
  void (async () => {
    for await (const value of followed) seen.push(show(value));
  })();
  await pass(1);
  return { followed, seen };
}

test("followPrefix applies a whole revision, also if its stream breaks within it", async () => {
  const cluster = new ScriptedCluster();
  const valuesOf = (map) => Array.from(map.values(), ({ value }) => value).join();
  const { followed, seen } = await track(followPrefix(cluster, ""), valuesOf);
  const map = followed.value;
  cluster.write({ a: "1", b: "1", c: "1" });
  cluster.streams[0].chunks.end('event: put\ndata: {"key":"a","value":"2"}\n\n');
  cluster.write({ a: "2", b: null, c: "2" });
  await pass(1_000);
  expect(seen).toEqual(["", "1,1,1", "2,2"]);
  expect(followed.value).toBe(map);
});

test("a revision that arrives slowly is not interrupted", async () => {
  const cluster = new ScriptedCluster();
  const { followed } = await track(followKey(cluster, "k"));
  const [stream] = cluster.streams;
  stream.stuckAt = cluster.revision;
  clearInterval(stream.timer);
  cluster.write({ k: "new" });
  for (const piece of 'id: 2\nevent: put\ndata: {"key":"k","value":"new"}\n\n') {
    stream.chunks.write(piece);
    await pass(800);
  }
  expect([cluster.streams.length, followed.value]).toEqual([1, "new"]);
});

const WITH_TLS = { endpoints: ["https://node"] };
const SETUPS = [
  ["without TLS", {}],
  ["with TLS", WITH_TLS],
  ["with a proxy that drops Quorate-Confirm", { dropsHeader: true }],
  ["with TLS and a proxy that drops Quorate-Confirm", { ...WITH_TLS, dropsHeader: true }],
];

const clusterWith = (setup) => Object.assign(new ScriptedCluster(), setup);

describe.each(SETUPS)("isStale %s", (_, setup) => {
  const isSelfConfirming = setup === WITH_TLS;

  async function start() {
    const cluster = clusterWith(setup);
    cluster.write({ k: "old" });
    return { cluster, ...(await track(followKey(cluster, "k"))) };
  }

  test("stays true after a reconnection to a node that is cut off", async () => {
    const { cluster, followed } = await start();
    cluster.cutOff();
    cluster.streams[0].chunks.end();
    await pass(1_000);
    expect([cluster.streams.length, followed.isStale]).toEqual([2, true]);
  });

  test("becomes true within 30 s if the stream stays open, and then recovers", async () => {
    const { cluster, followed } = await start();
    cluster.cutOff();
    cluster.write({ k: "new" });
    await pass(30_000);
    expect([followed.value, followed.isStale]).toEqual(["old", true]);
    cluster.stuckAt = Number.POSITIVE_INFINITY;
    cluster.onRead.mockReset();
    await pass(isSelfConfirming ? 12_000 : 4_000);
    expect([followed.value, followed.isStale]).toEqual(["new", false]);
  });

  test("is true if a load balancer sends reads and streams to different nodes", async () => {
    const { cluster, followed } = await start();
    cluster.cutOff();
    cluster.onRead.mockReset();
    cluster.write({ k: "new" });
    await pass(30_000);
    expect([followed.value, followed.isStale]).toEqual(["old", true]);
  });

  test("is true without a quorum, but the node's changes still arrive", async () => {
    const { cluster, followed } = await start();
    cluster.streams[0].chunks.end();
    cluster.write({ k: "new" });
    cluster.cutOff();
    await pass(1_000);
    expect([followed.value, followed.isStale]).toEqual(["new", true]);
  });

  test("is true after a suspend, before any timer runs", async () => {
    const { followed } = await start();
    uptimeAheadMs += 3_600_000;
    expect(followed.isStale).toBe(true);
    await pass(11_000);
    expect(followed.isStale).toBe(false);
  });

  test("is true as soon as the value is closed, and no reads follow", async () => {
    const { cluster, followed } = await start();
    followed.close();
    expect(followed.isStale).toBe(true);
    cluster.onRead.mockClear();
    await pass(60_000);
    expect(cluster.onRead).not.toHaveBeenCalled();
  });

  test("is false after a failover without waiting for the next bookmark", async () => {
    const { cluster, followed } = await start();
    cluster.onRead.mockImplementation(() => new Promise((resolve) => setTimeout(resolve, 500)));
    cluster.streams[0].chunks.end();
    await pass(300);
    cluster.write({ other: "1" });
    await pass(1_000);
    expect(followed.isStale).toBe(false);
  });

  test("stays false on a busy cluster, where many values share their reads", async () => {
    const cluster = clusterWith(setup);
    const all = [];
    for (let count = 0; count < 50; count++) {
      all.push((await track(followKey(cluster, "k"))).followed);
      await pass(230);
    }
    cluster.onRead.mockClear();
    for (let second = 0; second < 200; second++) {
      cluster.write({ other: "1" });
      await pass(1_000);
      expect(all.filter(({ isStale }) => isStale)).toHaveLength(0);
    }
    expect(cluster.streams).toHaveLength(50);
    expect(cluster.onRead.mock.calls.length).toBeLessThanOrEqual(isSelfConfirming ? 4 : 20);
  });

  test.each([0, 5])("another cluster with %i changes confirms nothing", async (changes) => {
    const { cluster, followed } = await start();
    const other = clusterWith({ ...setup, id: "b" });
    for (let count = 0; count < changes; count++) other.write({ k: "new" });
    cluster.successor = other;
    await pass(isSelfConfirming ? 61_000 : 11_000);
    expect([followed.value, followed.isStale]).toEqual([changes > 0 ? "new" : null, false]);
  });

  test("is true while only the reads reach another cluster, and they stay rare", async () => {
    const { cluster, followed } = await start();
    cluster.cutOff();
    const other = clusterWith({ ...setup, id: "b" });
    cluster.call = (call) => other.call(call);
    await pass(60_000);
    expect(followed.isStale).toBe(true);
    expect(other.onRead.mock.calls.length).toBeLessThanOrEqual(6);
    expect(cluster.streams.length).toBeLessThanOrEqual(7);
  });

  test("a clock that jumps ahead and back neither adds reads nor stops them", async () => {
    const { cluster, followed } = await start();
    const clock = performance.now.bind(performance);
    const jump = vi.spyOn(performance, "now").mockImplementation(() => clock() + 3_600_000);
    uptimeAheadMs -= 3_600_000;
    cluster.onRead.mockImplementation(() => new Promise((resolve) => setTimeout(resolve, 30)));
    await pass(25_000);
    jump.mockRestore();
    uptimeAheadMs += 3_600_000;
    cluster.onRead.mockClear();
    await pass(60_000);
    expect(cluster.onRead.mock.calls.length).toBeLessThanOrEqual(6);
    expect(followed.isStale).toBe(false);
    cluster.cutOff();
    await pass(30_001);
    expect(followed.isStale).toBe(true);
  });
});

describe("a stream that confirms itself", () => {
  async function start(setup = {}) {
    const cluster = clusterWith({ ...WITH_TLS, ...setup });
    const { followed } = await track(followKey(cluster, "k"));
    cluster.onRead.mockClear();
    return { cluster, followed };
  }

  test.each([1, 1.5])("is stale if it is delayed (clock rate %d)", async (clockRate) => {
    const { cluster, followed } = await start({ clockRate });
    await pass(200_000);
    const [{ chunks }] = cluster.streams;
    const write = chunks.write.bind(chunks);
    chunks.write = (text) => setTimeout(() => chunks.writable && write(text), 100_000);
    cluster.onRead.mockRejectedValue(failure("NO_ANSWER", 0));
    await pass(125_000);
    expect(followed.isStale).toBe(true);
  });

  test("is replaced before a slow clock of its node makes it stale", async () => {
    const { cluster, followed } = await start({ clockRate: 0.95 });
    for (let second = 0; second < 1_000; second++) {
      await pass(1_000);
      expect(followed.isStale).toBe(false);
    }
    // Once a minute, a read checks the cluster's id.
    expect(cluster.onRead.mock.calls.length).toBeLessThanOrEqual(25);
    expect(cluster.streams.length).toBeLessThanOrEqual(6);
  });

  test("that was slow to open is not replaced", async () => {
    const { cluster, followed } = await start();
    const open = cluster.open.bind(cluster);
    cluster.open = (...request) =>
      timers.setTimeout(9_000, null, request[1]).then(() => open(...request));
    cluster.streams[0].chunks.end();
    await pass(120_000);
    expect([followed.isStale, cluster.streams.length]).toEqual([false, 2]);
    expect(cluster.onRead.mock.calls.length).toBeLessThanOrEqual(2);
  });

  test("that took 40 s to open is fresh at once, and stays so", async () => {
    const { cluster, followed } = await start();
    const open = cluster.open.bind(cluster);
    cluster.open = (...request) => {
      cluster.open = open;
      return timers.setTimeout(40_000, null, request[1]).then(() => open(...request));
    };
    cluster.streams[0].chunks.end();
    await pass(41_000);
    for (let second = 0; second < 100; second++) {
      expect(followed.isStale, `after ${second} s`).toBe(false);
      await pass(1_000);
    }
    expect(cluster.streams).toHaveLength(3);
  });

  test.each([0, 60, 120, 180])("is replaced in time if it falls silent at %i s", async (at) => {
    const { cluster, followed } = await start();
    await pass(at * 1_000);
    const [silent] = cluster.streams;
    silent.stuckAt = cluster.revision;
    clearInterval(silent.timer);
    // The first read goes to the silent node too.
    cluster.onRead.mockImplementationOnce(async () => {
      await timers.setTimeout(5_000, null, { signal: new AbortController().signal });
      throw failure("NO_ANSWER", 0);
    });
    cluster.endpoints = ["https://silent", "https://healthy"];
    cluster.write({ k: "new" });
    await pass(22_000);
    expect([followed.value, followed.isStale]).toEqual(["new", false]);
  });

  test("shares the read with all others that fall silent, and none turns stale", async () => {
    const { cluster, followed } = await start();
    const all = [followed];
    while (all.length < 40) {
      await pass(250);
      all.push((await track(followKey(cluster, "k"))).followed);
    }
    for (const silent of cluster.streams) clearInterval(silent.timer);
    cluster.onRead.mockClear();
    for (let second = 0; second < 40; second++) {
      await pass(1_000);
      expect(all.filter(({ isStale }) => isStale)).toHaveLength(0);
    }
    expect(cluster.streams).toHaveLength(80);
    expect(cluster.onRead.mock.calls.length).toBeLessThanOrEqual(4);
  });

  test("needs no read after a reconnection, and few without a quorum", async () => {
    const { cluster, followed } = await start();
    cluster.streams[0].chunks.end();
    await pass(1_000);
    expect([followed.isStale, cluster.onRead.mock.calls.length]).toEqual([false, 0]);
    cluster.cutOff();
    await pass(60_000);
    expect(cluster.onRead.mock.calls.length).toBeLessThanOrEqual(6);
  });
});

test("with TLS but without Quorate-Confirm, the reads rarely close their connection", async () => {
  const cluster = clusterWith({ ...WITH_TLS, dropsHeader: true });
  await track(followKey(cluster, "k"));
  cluster.onRead.mockClear();
  await pass(55_000);
  const closes = cluster.onRead.mock.calls.map(([, call]) => call.closesConnection);
  expect(closes).toEqual(Array(5).fill(false));
  await pass(10_000);
  expect(cluster.onRead.mock.lastCall[1].closesConnection).toBe(true);
});

test("reading isStale in a loop does not ask the system for each read", async () => {
  const { followed } = await track(followKey(new ScriptedCluster(), "k"));
  vi.mocked(os.uptime).mockClear();
  for (let count = 0; count < 100; count++) expect(followed.isStale).toBe(false);
  expect(vi.mocked(os.uptime).mock.calls.length).toBeLessThanOrEqual(1);
  uptimeAheadMs += 3_600_000;
  vi.setSystemTime(Date.now() + 3_600_000);
  expect(followed.isStale).toBe(true);
});

describe("observe", () => {
  const observe = (cluster) =>
    track(new Election(cluster, "e").observe(), (leader) => leader?.candidate ?? null);

  /** The key of the leader sorts last. */
  function withTwoCandidates() {
    const cluster = new ScriptedCluster();
    cluster.write({ z: "first" });
    cluster.write({ a: "second" });
    return cluster;
  }

  test("starts with the leader of its list, although another has taken over since", async () => {
    const cluster = withTwoCandidates();
    cluster.onRead.mockImplementation((query) => {
      if (query.get("revision") === "3") cluster.write({ z: null, a: "second" });
    });
    const followed = await new Election(cluster, "e").observe();
    expect(followed.value?.candidate).toBe("first");
    expect((await track(followed)).followed.value.candidate).toBe("second");
  });

  test("rejects if it cannot find out who leads", async () => {
    const cluster = withTwoCandidates();
    cluster.onRead.mockImplementation((query) => {
      if (query.get("revision") === "3") cluster.cutOff();
    });
    await expect(observe(cluster)).rejects.toMatchObject({ code: "NO_LEADER" });
  });

  test.each([
    [0, null],
    [4, null],
    [5, "second"],
  ])("after a compaction to %i, an unclaimed key gives %s", async (compacted, leader) => {
    const cluster = withTwoCandidates();
    for (const changes of [{ other: "1" }, { z: null }, { other: "2" }]) cluster.write(changes);
    cluster.compacted = compacted;
    expect((await observe(cluster)).seen).toEqual([leader]);
  });

  // From revision 5 on, this queue is identical to the one with the unclaimed key.
  test.each([0, 5])("after a compaction to %i, a claimed key leads", async (compacted) => {
    const cluster = new ScriptedCluster();
    const writes = [{ other: "0" }, { a: "second" }, { other: "1" }, { y: null }, { other: "2" }];
    for (const changes of writes) cluster.write(changes);
    cluster.compacted = compacted;
    expect((await observe(cluster)).seen).toEqual(["second"]);
  });
});
