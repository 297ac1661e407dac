/**
 * A seeded property test against a real node: it makes random changes, and takes one back. The
 * expected result comes from the list of changes, and not from the node's history.
 */
import { expect, onTestFinished, test } from "vitest";
import { keysAt, stepsOfChange } from "../../src/client/undo/undo.ts";
import { applySteps } from "../../src/client/undo/undo-writes.ts";
import { Prng } from "../../src/lib/random.ts";
import { Site } from "../http/site.ts";
import { sized } from "../support/sized.ts";

const KEYS = ["in/a", "in/a/b", "in/b", "in/c", "in/\xff", "out/a"];
const PREFIX = "in/";
const LEASES = [101, 102];

/** A node, and the state of its keys. A key's state is a text such as `x 101`, or undefined. */
class World {
  state = {};
  /** For each revision: the keys that it wrote or deleted, and the states around it. */
  changes = [];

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
    const after = { ...this.state };
    const keys = KEYS.filter(() => this.random.below(3) === 0);
    const success = keys.map((key) => {
      const named = { key: btoa(key), key_encoding: "base64" };
      const value = this.pick(["x", "y", "", undefined]);
      const lease = this.pick([undefined, undefined, ...LEASES]);
      after[key] = value === undefined ? undefined : `${value} ${lease}`;
      return value === undefined ? { delete: named } : { put: { ...named, value, lease } };
    });
    await this.send("POST", "/v1/txn", { success });
    this.note(
      keys.filter((key) => (this.state[key] ?? after[key]) !== undefined),
      after,
    );
  }

  note(keys, after): void {
    const { revision } = this.store;
    if (keys.length > 0) this.changes.push({ revision, keys, before: this.state, after });
    this.state = after;
  }

  async read() {
    const { revision } = this.store;
    const keys = await Array.fromAsync(keysAt(this.send, { prefix: "", revision }));
    return Object.fromEntries(keys.map(({ key, value, lease }) => [key, `${value} ${lease?.id}`]));
  }

  /** Resolves to the keys that the undo has kept. */
  async undo(change: number): Promise<string[]> {
    const at = (revision) => keysAt(this.send, { prefix: PREFIX, revision });
    const current = at(this.store.revision);
    const states = { revision: change, before: at(change - 1), after: at(change), current };
    const steps = await Array.fromAsync(stepsOfChange(states));
    const outcomes = await Array.fromAsync(applySteps({ send: this.send }, () => steps));
    return outcomes.filter(({ result }) => result !== "done").map(({ step }) => step.key);
  }
}

test.each([1, 2])("an undo takes back one change, and nothing else: seed %i", async (seed) => {
  const { site, lab, node } = await Site.singleNode();
  onTestFinished(() => site.close().then(() => lab.close()));
  const world = new World(site, node.store, new Prng(`undo change ${seed}`));
  for (const id of LEASES) await world.send("POST", "/v1/leases", { id, ttl: 100_000 });
  const seen = { restored: 0, kept: 0, done: 0 };
  for (let round = 0; round < sized(80, 1_000); round++) {
    do await world.change();
    while (world.changes.length === 0 || world.random.below(2) === 0);
    const { revision, keys, before, after } = world.pick(world.changes.slice(-4));
    const now = world.state;
    const selected = keys.filter((key) => key.startsWith(PREFIX));
    const open = selected.filter((key) => now[key] !== before[key]);
    const restored = open.filter((key) => now[key] === after[key]);
    const kept = open.filter((key) => now[key] !== after[key]);
    const wanted = { ...now, ...Object.fromEntries(restored.map((key) => [key, before[key]])) };
    const last = node.store.revision + Math.min(restored.length, 1);
    // The second run finds nothing more to write.
    for (const run of [1, 2]) {
      expect(await world.undo(revision), `round ${round}, run ${run}`).toEqual(kept);
      expect([await world.read(), node.store.revision]).toEqual([wanted, last]);
    }
    world.note(restored, wanted);
    seen.restored += restored.length;
    seen.kept += kept.length;
    seen.done += selected.length - open.length;
  }
  expect(Math.min(...Object.values(seen))).toBeGreaterThan(5);
});
