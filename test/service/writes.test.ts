/** Writes through any node, and the outcomes reported for failed writes. */
import { ABSENT } from "../../src/core/kv/commands/compare.ts";
import { afterEach, describe, expect, test } from "vitest";
import { must } from "../../src/lib/assert.ts";
import type { PlainCommand } from "../../src/core/kv/commands/command.ts";
import type { ServiceError } from "../../src/net/request/errors.ts";
import {
  bytes,
  failure,
  keyFor,
  Lab,
  type LabNode,
  type LabOptions,
  linearizable,
  putOf,
  within,
} from "./lab.ts";
import { eventually } from "../support/until.ts";

const CLUSTER = ["n1", "n2", "n3"];
let lab: Lab;

async function start(names = CLUSTER, options?: LabOptions): Promise<void> {
  lab = await Lab.start(names, options);
}

afterEach(async () => {
  await lab.close();
});

async function valueAt(node: LabNode, key: string): Promise<string | null> {
  const { found } = await node.service.reads.get(keyFor(key), null, linearizable());
  return found === null ? null : Buffer.from(found.value).toString();
}

/** The outcome of a write that fails as a ServiceError. */
async function outcomeOf(write: Promise<unknown>) {
  const { code, outcome } = (await failure(write)) as ServiceError;
  return { code, outcome };
}

describe("in a healthy cluster", () => {
  test("a write through each node is applied once, and is immediately visible there", async () => {
    await start();
    await lab.leader();
    for (const [at, { service, store, id }] of lab.nodes.entries()) {
      const result = await service.write(putOf("k", id), within());
      expect(result).toMatchObject({ ok: true, revision: at + 2, current: { version: at + 1 } });
      expect(store.get(keyFor("k"))?.value).toEqual(bytes(id));
    }
    const key = keyFor("k");
    const last = must(lab.nodes[1], "n2");
    const gone = await last.service.write(
      { type: "delete", key, conditions: [], returnPrevious: true },
      within(),
    );
    expect(gone).toMatchObject({ ok: true, deleted: 1, previous: { version: 3 } });
    expect(last.store.get(key)).toBeNull();
  });

  test("every node rejects a write over the quota without appending it", async () => {
    await start();
    const { service, store } = await lab.leader();
    await service.write({ type: "quota", bytes: 0, isDiskLow: false }, within());
    await eventually(() => {
      for (const node of lab.nodes) expect(node.store.quota.bytes).toBe(0);
    });
    const { commands } = store;
    for (const node of lab.nodes) {
      const refused = { code: "NO_SPACE", outcome: "not_applied" };
      expect(await outcomeOf(node.service.write(putOf("k", "v"), within()))).toEqual(refused);
    }
    const removal = { type: "delete", key: keyFor("k"), conditions: [], returnPrevious: false };
    await service.write(removal as PlainCommand, within());
    // The first refusal has raised the alarm.
    expect(store.commands).toBe(commands + 2);
  });

  test("a lagging node does not reject a write because of an outdated quota", async () => {
    await start();
    const { service } = await lab.leader();
    const follower = await lab.follower();
    const quota = { type: "quota", isDiskLow: false } as const;
    await service.write({ ...quota, bytes: 0 }, within());
    await eventually(() => expect(follower.store.quota.bytes).toBe(0));
    lab.isLost = ({ to }) => to === follower.id;
    await service.write({ ...quota, bytes: 100_000_000 }, within());
    const command = putOf("k", "v");
    const once = () => ({ ...within(), idempotencyKey: "try" });
    expect(await service.write(command, once())).toMatchObject({ ok: true });
    const retried = follower.service.write(command, once());
    lab.isLost = () => false;
    expect(await retried).toMatchObject({ ok: true, isReplay: true });
  });

  test("forwarded writes are batched", async () => {
    await start();
    const { service } = await lab.follower();
    lab.calls.length = 0;
    const writes = Array.from({ length: 500 }, (_, at) =>
      service.write(putOf(`k${at}`, "v"), within()),
    );
    const results = await Promise.all(writes);
    const revisions = results.map(({ revision }) => revision);
    expect(new Set(revisions).size).toBe(500);
    expect(lab.calls.map(({ type }) => type)).toEqual(lab.calls.map(() => "forward"));
    expect(lab.calls.length).toBeLessThan(5);
    expect(lab.calls.reduce((sum, { proposals }) => sum + proposals, 0)).toBe(500);
  });

  test("exactly one of ten concurrent conditional creates succeeds", async () => {
    await start();
    await lab.leader();
    const conditions = [ABSENT];
    const writes = Array.from({ length: 10 }, (_, at) => {
      const { service } = must(lab.nodes[at % 3], "a node");
      return service.write({ ...putOf("one", String(at)), conditions }, within());
    });
    const codeOf = ({ code }: ServiceError) => code;
    const results = await Promise.all(writes.map((write) => write.then(({ ok }) => ok, codeOf)));
    expect(results.filter((result) => result === true)).toHaveLength(1);
    expect(results.filter((result) => result === "PRECONDITION_FAILED")).toHaveLength(9);
  });
});

describe("without a leader", () => {
  test("a write waits for a leader, and then is applied", async () => {
    await start();
    const [first] = lab.nodes; // No leader is elected yet.
    const { service } = must(first, "n1");
    expect(service.leadership.leader).toBeNull();
    await expect(service.write(putOf("k", "v"), within())).resolves.toMatchObject({ ok: true });
  });

  test("a write that times out is not applied, then or later", async () => {
    await start();
    const leader = await lab.leader();
    const follower = await lab.follower();
    for (const { id } of lab.nodes) lab.cut(id);
    await eventually(() => expect(follower.service.leadership.leader).toBeNull());
    await eventually(() => expect(leader.service.leadership.leader).toBeNull());
    for (const { service } of [leader, follower]) {
      expect(await outcomeOf(service.write(putOf("k", "v"), within(200)))).toEqual({
        code: "NO_LEADER",
        outcome: "not_applied",
      });
    }
    lab.heal();
    expect(await valueAt(await lab.leader(), "k")).toBeNull();
  });
});

describe("when the leader is lost", () => {
  test("an unreplicated write times out with outcome unknown", async () => {
    await start();
    const leader = await lab.leader();
    lab.cut(leader.id);
    expect(await outcomeOf(leader.service.write(putOf("k", "v"), within(400)))).toEqual({
      code: "COMMIT_TIMEOUT",
      outcome: "unknown",
    });
  });

  test("an unreplicated write is retried once its entry is overwritten", async () => {
    await start();
    const leader = await lab.leader();
    lab.cut(leader.id);
    const write = leader.service.write(putOf("k", "old"), within(10_000));
    const next = await lab.leader();
    await next.service.write(putOf("k", "new"), within());
    lab.heal();
    // The first entry was never applied, so the write is applied once, after the other write.
    await expect(write).resolves.toMatchObject({ ok: true, current: { version: 2 } });
    expect(await valueAt(await lab.leader(), "k")).toBe("old");
  });

  test.each(["leader", "follower"] as const)(
    "a replicated write through the %s succeeds under the next leader",
    async (where) => {
      await start();
      const leader = await lab.leader();
      const { service } = await lab[where]();
      const index = leader.node.status().lastIndex + 1;
      lab.isLost = ({ type }) => type === "appended"; // The leader cannot commit anything.
      const write = service.write(putOf("k", "v"), within(10_000));
      await eventually(() => {
        for (const { node } of lab.nodes) expect(node.status().lastIndex).toBe(index);
      });
      lab.cut(leader.id);
      lab.isLost = () => false;
      await lab.leader();
      lab.heal();
      await expect(write).resolves.toMatchObject({ ok: true, current: { version: 1 } });
      expect(await valueAt(await lab.leader(), "k")).toBe("v");
    },
  );

  test("a forwarded write without a reply has outcome unknown", async () => {
    await start();
    const leader = await lab.leader();
    const follower = await lab.follower();
    lab.onForwarded = () => {
      lab.cut(leader.id);
      return Promise.resolve();
    };
    expect(await outcomeOf(follower.service.write(putOf("k", "v"), within()))).toEqual({
      code: "FORWARD_FAILED",
      outcome: "unknown",
    });
  });

  test("a write that was not forwarded yet goes to the next leader", async () => {
    await start();
    const leader = await lab.leader();
    const follower = await lab.follower();
    lab.cut(leader.id);
    expect(follower.service.leadership.leader).toBe(leader.id);
    await expect(follower.service.write(putOf("k", "v"), within())).resolves.toMatchObject({
      ok: true,
      current: { version: 1 },
    });
  });

  test("a forwarded write that times out has outcome unknown", async () => {
    await start();
    const follower = await lab.follower();
    let release = () => {};
    lab.onCall = () =>
      new Promise((resolve) => {
        release = resolve;
      });
    const write = follower.service.write(putOf("k", "v"), within(100));
    expect(await outcomeOf(write)).toEqual({ code: "COMMIT_TIMEOUT", outcome: "unknown" });
    release();
    await eventually(() => expect(follower.store.get(keyFor("k"))).not.toBeNull());
  });

  test("a write that is not sent by its deadline is not applied, nor sent later", async () => {
    await start();
    const follower = await lab.follower();
    const releases: (() => void)[] = [];
    lab.onCall = () =>
      new Promise((resolve) => {
        releases.push(resolve);
      });
    const sent: Promise<unknown>[] = [];
    // These writes occupy all calls that may be in flight.
    for (const name of "abcdefgh") {
      sent.push(follower.service.write(putOf(name, "v"), within()));
      await eventually(() => expect(releases).toHaveLength(sent.length));
    }
    const late = follower.service.write(putOf("late", "v"), within(100));
    expect(await outcomeOf(late)).toEqual({ code: "NO_LEADER", outcome: "not_applied" });
    lab.onCall = () => Promise.resolve();
    for (const release of releases) release();
    await Promise.all(sent);
    await follower.service.write(putOf("after", "v"), within());
    expect(await valueAt(follower, "late")).toBeNull();
  });
});

test("the outcome is unknown if the node skips the write's entry through a snapshot", async () => {
  await start(CLUSTER, { snapshotEntries: 20 });
  const leader = await lab.leader();
  const follower = await lab.follower();
  lab.isLost = ({ to, type }) => to === follower.id && type === "append";
  const write = outcomeOf(follower.service.write(putOf("k", "v"), within(10_000)));
  await eventually(() => expect(leader.store.get(keyFor("k"))).not.toBeNull());
  for (let at = 0; at < 50; at++) await leader.service.write(putOf("other", "v"), within());
  await eventually(() => expect(leader.node.status().firstIndex).toBeGreaterThan(10));
  lab.isLost = () => false;
  expect(await write).toEqual({ code: "COMMIT_TIMEOUT", outcome: "unknown" });
  expect(await valueAt(follower, "k")).toBe("v");
});

describe("under overload", () => {
  test("writes that a busy leader rejects are retried until they succeed", async () => {
    await start(CLUSTER, { unappliedEntriesMax: 3 });
    const { service } = await lab.leader();
    const writes = Array.from({ length: 6 }, (_, at) =>
      service.write(putOf(`k${at}`, "v"), within()),
    );
    expect((await Promise.all(writes)).filter(({ ok }) => ok)).toHaveLength(6);
  });

  test("writes that a busy leader keeps rejecting fail as not applied", async () => {
    await start(["n1", "n2", "n3"], { unappliedEntriesMax: 3 });
    const leader = await lab.leader();
    lab.cut(leader.id);
    const writes = Array.from({ length: 20 }, (_, at) =>
      outcomeOf(leader.service.write(putOf(`k${at}`, "v"), within(200))),
    );
    const outcomes = await Promise.all(writes);
    const refused = outcomes.filter(({ code }) => code === "OVERLOADED");
    expect(refused.length).toBeGreaterThan(10);
    expect(refused.map(({ outcome }) => outcome)).toEqual(refused.map(() => "not_applied"));
    const others = outcomes.filter(({ code }) => code !== "OVERLOADED");
    expect(others.map(({ outcome }) => outcome)).toEqual(others.map(() => "unknown"));
  });

  test("a node limits the number and size of in-flight writes", async () => {
    await start(CLUSTER, {
      limits: { writes: { writesMax: 4, bytesMax: 1_000, windowBytesMin: 1_000 } },
    });
    const { service } = await lab.leader();
    const large = service.write(putOf("large", "v".repeat(1_000)), within());
    const next = service.write(putOf("k", "v"), within());
    expect(await outcomeOf(next)).toEqual({ code: "OVERLOADED", outcome: "not_applied" });
    await expect(large).resolves.toMatchObject({ ok: true });
    const writes = Array.from({ length: 5 }, () => service.write(putOf("k", "v"), within()));
    expect(await outcomeOf(must(writes[4], "the fifth write"))).toMatchObject({
      code: "OVERLOADED",
    });
    await Promise.all(writes.slice(0, 4));
    await expect(service.write(putOf("k", "v"), within())).resolves.toMatchObject({ ok: true });
  });
});
