/**
 * A seeded property test of undo against a real node, with plain keys, TTLs, leases, both kinds of
 * lock, prefix quotas and a nearly full cluster. An undo must reach the earlier state or write
 * nothing. Its revert must restore the later state, and no lock may change hands.
 */
import { expect, onTestFinished, test } from "vitest";
import { keysAt, stepsBetween } from "../../src/client/undo/undo.ts";
import { quotaProblem } from "../../src/client/undo/undo-quotas.ts";
import { applySteps } from "../../src/client/undo/undo-writes.ts";
import { encodeCommand } from "../../src/core/kv/commands/command.ts";
import { Prng } from "../../src/lib/random.ts";
import { Site } from "../http/site.ts";
import { sized } from "../support/sized.ts";

const QUOTA = 256 * 1024;
const KEYS = ["a/1", "a/2", "a/3", "b/1", "b/2", "b/3", "c", "d"].map((name) => `app/${name}`);
const TARGETS = [{ prefix: "app/" }, { prefix: "locks/" }];
/** Far apart, so that a key's deadline shows which TTL it has, however slow the machine is. */
const TTL_STEP_S = 10_000;
const ETCD_SESSIONS = [0xa1, 0xa2];

/** A node, and what its clients believe: their leases, and who holds each lock. */
class World {
  leases: number[] = [];
  nextLease = 1_000;
  holder = null;
  etcdHolder: string | null = null;

  constructor(site, store, random) {
    Object.assign(this, { site, store, random });
  }

  send = async (method, path: string, body?: object) => {
    const { status, text } = await this.site.send(path, { method, ...(body && { body }) });
    const json = JSON.parse(text);
    if (status >= 300) throw Object.assign(new Error(json.error), { code: json.code, status });
    return json;
  };

  pick(items) {
    return items[this.random.below(items.length)];
  }

  async change(): Promise<void> {
    const kind = this.random.below(14);
    const path = `/v1/kv/${this.pick(KEYS)}`;
    const value = this.pick(["x", "y"]).repeat(this.pick([1, 1, 200, 600]));
    const ttl = TTL_STEP_S * (1 + this.random.below(3));
    if (kind < 3) await this.send("PUT", path, { value });
    else if (kind < 6) await this.send("PUT", path, { value, ttl });
    else if (kind < 8) await this.send("PUT", path, { value, lease: await this.someLease() });
    else if (kind < 10) await this.send("DELETE", path);
    else if (kind < 11) await this.send("DELETE", `/v1/kv?prefix=app/${this.pick(["a/", "b/"])}`);
    else if (kind < 12) await this.revoke();
    else if (kind < 13) await this.toggleLock();
    else await this.toggleEtcdLock();
  }

  async someLease(): Promise<number> {
    if (this.leases.length < 2) {
      this.leases.push(this.nextLease);
      await this.send("POST", "/v1/leases", { id: this.nextLease++, ttl: 9 * TTL_STEP_S });
    }
    return this.pick(this.leases);
  }

  async revoke(): Promise<void> {
    if (this.leases.length > 0) await this.send("DELETE", `/v1/leases/${this.leases.shift()}`);
  }

  async toggleLock(): Promise<void> {
    if (this.holder === null) {
      const request = { owner: this.pick(["ann", "bob"]), ttl: TTL_STEP_S };
      this.holder = await this.send("POST", "/v1/locks/deploy", request);
    } else {
      await this.send("DELETE", `/v1/locks/deploy?token=${this.holder.token}`);
      this.holder = null;
    }
  }

  /** Writes the key that etcd's clients write. */
  async toggleEtcdLock(): Promise<void> {
    if (this.etcdHolder === null) {
      const lease = this.pick(ETCD_SESSIONS);
      this.etcdHolder = `app/lock/${lease.toString(16)}`;
      await this.send("PUT", `/v1/kv/${this.etcdHolder}`, { value: "", lease });
    } else {
      await this.send("DELETE", `/v1/kv/${this.etcdHolder}`);
      this.etcdHolder = null;
    }
  }

  /** The current keys, apart from locks. */
  async state() {
    const { items } = await this.send("GET", "/v1/kv?prefix=app/");
    const entries = items.map(({ key, value, lease, ttl_ms: ttlMs }) => {
      const ttl = lease >= 2 ** 52 ? Math.round(ttlMs / 1_000 / TTL_STEP_S) : null;
      return [key, { value, ttl, lease: ttl === null ? (lease ?? null) : null }];
    });
    return Object.fromEntries(entries.filter(([key]) => KEYS.includes(key)));
  }

  /** Each lock has exactly the key of its holder, so nobody else can get it. */
  async expectSameHolders(): Promise<void> {
    const queue = async (prefix) => (await this.send("GET", `/v1/kv?prefix=${prefix}`)).items;
    const tokens = (await queue("locks/")).map((item) => item.create_revision);
    expect(tokens).toEqual(this.holder === null ? [] : [this.holder.token]);
    const keys = (await queue("app/lock/")).map(({ key }) => key);
    expect(keys).toEqual(this.etcdHolder === null ? [] : [this.etcdHolder]);
  }

  /** Resolves to the quota problem, or to null after it has written the steps. */
  async undo(revision: number): Promise<string | null> {
    const steps = [];
    for (const target of TARGETS) {
      const at = (each) => keysAt(this.send, { ...target, revision: each });
      steps.push(...(await Array.fromAsync(stepsBetween(at(revision), at(this.store.revision)))));
    }
    const problem = await quotaProblem(this.send, TARGETS, steps);
    if (problem === null) await Array.fromAsync(applySteps({ send: this.send }, () => steps));
    return problem;
  }
}

function useOf(state, prefix: string, ttlBytes = 0) {
  const entries = Object.entries(state).filter(([key]) => key.startsWith(prefix));
  const sizeOf = ([key, { value, ttl }]) => 128 + key.length + value.length + (ttl ? ttlBytes : 0);
  return { keys: entries.length, bytes: entries.reduce((sum, each) => sum + sizeOf(each), 0) };
}

/** Sets one limit close to what `wanted` needs, and returns whether `wanted` exceeds it. */
async function squeeze(world: World, wanted, current): Promise<boolean> {
  const slack = world.pick([0, 0, -1]);
  const kind = world.pick(["cluster", "total", "children"]);
  if (kind === "cluster") {
    const growth = useOf(wanted, "", 400).bytes - useOf(current, "", 400).bytes;
    const free = Math.max(0, growth + slack);
    const length = QUOTA - world.store.usedBytes - free - 128 - "filler".length;
    await world.send("PUT", "/v1/kv/filler", { value: "f".repeat(length) });
    return growth > free;
  }
  const unit = world.pick(["keys", "bytes"]);
  const scopes = kind === "total" ? ["app/a/"] : ["app/a/", "app/b/", "app/c", "app/d"];
  const needed = Math.max(...scopes.map((scope) => useOf(wanted, scope)[unit]));
  const limit = Math.max(0, needed + slack);
  const quota = kind === "total" ? { prefix: "app/a/" } : { prefix: "app/", each_child: true };
  await world.send("PUT", "/v1/quotas", { ...quota, [`max_${unit}`]: limit });
  return needed > limit;
}

async function relax({ send, store }: World): Promise<void> {
  for (const prefix of ["app/", "app/a/"]) await send("DELETE", `/v1/quotas?prefix=${prefix}`);
  await send("DELETE", "/v1/kv/filler");
  await send("PUT", "/v1/kv/other", { value: "" });
  await send("POST", "/v1/admin/compact", { revision: store.revision });
}

test.each([1, 2])("undo reaches the earlier state or writes nothing: seed %i", async (seed) => {
  const { site, lab, node } = await Site.singleNode();
  onTestFinished(() => site.close().then(() => lab.close()));
  const { store } = node;
  node.node.submit([encodeCommand({ type: "quota", bytes: QUOTA, isDiskLow: false })], () => {});
  const world = new World(site, store, new Prng(`undo ${seed}`));
  for (const id of ETCD_SESSIONS) await world.send("POST", "/v1/leases", { id, ttl: TTL_STEP_S });
  const outcomes = { reached: 0, refused: 0 };
  for (let round = 0; round < sized(30, 600); round++) {
    await relax(world);
    for (let count = 0; count < 4; count++) await world.change();
    const [target, earlier] = [store.revision, await world.state()];
    for (let count = 0; count < 6; count++) await world.change();
    const later = await world.state();
    const hasEnded = (key) => earlier[key]?.lease && !world.leases.includes(earlier[key].lease);
    const entries = KEYS.map((key) => [key, hasEnded(key) ? later[key] : earlier[key]]);
    const wanted = Object.fromEntries(entries.filter(([, each]) => each !== undefined));
    const exceeds = await squeeze(world, wanted, later);

    const before = store.revision;
    const problem = await world.undo(target);
    await world.expectSameHolders();
    if (problem !== null) {
      expect([exceeds, store.revision], `round ${round}: ${problem}`).toEqual([true, before]);
      outcomes.refused++;
      continue;
    }
    expect(await world.state(), `round ${round}`).toEqual(wanted);
    outcomes.reached++;

    // The later state may exceed a limit that was set after it.
    for (const { prefix } of store.prefixQuotas) {
      await world.send("DELETE", `/v1/quotas?prefix=${prefix}`);
    }
    expect(await world.undo(before)).toBeNull();
    await world.expectSameHolders();
    expect(await world.state(), `round ${round}`).toEqual(later);
  }
  expect(outcomes.reached).toBeGreaterThan(10);
  expect(outcomes.refused).toBeGreaterThan(0);
});
