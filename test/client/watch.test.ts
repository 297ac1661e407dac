/** Failures around the start of a watch, against a scripted cluster. */
import { expect, onTestFinished, test, vi } from "vitest";
import type { Caller } from "../../src/client/transport/caller.ts";
import { QuorateError } from "../../src/client/error.ts";
import { followPrefix } from "../../src/client/watch/follow.ts";
import { watch } from "../../src/client/watch/watch.ts";

const TIMEOUT_MS = 5_000;

const failure = (code, status) =>
  new QuorateError(code, { code, status, outcome: "not_applied", retryable: false });
const TIMED_OUT = failure("NO_ANSWER", 0);
const COMPACTED = failure("REVISION_COMPACTED", 410);

/**
 * A fake cluster that returns one key per page. `script` maps a request number, from 1, to a hook
 * that runs before it. Listing takes one request for the cluster ID, one for the revision, and one
 * per page.
 */
function scripted(keys, script) {
  let now = 0;
  const clock = vi.spyOn(performance, "now").mockImplementation(() => now);
  const random = vi.spyOn(Math, "random").mockReturnValue(0);
  onTestFinished(() => {
    clock.mockRestore();
    random.mockRestore();
  });
  const cluster = { id: "old", keys, pause: () => (now += 10 * TIMEOUT_MS) };
  let requests = 0;
  const receive = () => script[++requests]?.(cluster);
  const caller = {
    timeoutMs: TIMEOUT_MS,
    endpoints: ["http://node"],
    async call({ path }) {
      receive();
      if (path === "/v1/cluster") return { cluster_id: cluster.id };
      const at = Number(new URLSearchParams(path.split("?")[1]).get("cursor"));
      const items = cluster.keys.slice(at, at + 1).map((key) => ({ key, value: "v" }));
      const cursor = at + 1 < cluster.keys.length ? String(at + 1) : null;
      return { items, prefixes: [], cursor, revision: 7 };
    },
    async open() {
      receive();
      const chunks = [Buffer.from('id: 8\nevent: progress\ndata: {"revision":8}\n\n')];
      return { headers: { "quorate-cluster-id": cluster.id }, chunks };
    },
  };
  return caller as unknown as Caller;
}

const fails = (error) => () => {
  throw error;
};

/** Returns a hook that advances the clock past the timeout, and then fails the request. */
const failsLate = (error) => (cluster) => {
  cluster.pause();
  throw error;
};

/** Returns the keys, and the types of other events, up to the first `progress` event. */
async function seen(caller, options = { initial: true }) {
  const found = [];
  for await (const event of watch(caller, { prefix: "", ...options })) {
    if (event.type === "progress") break;
    found.push(event.key ?? event.type);
  }
  return found;
}

test("a watch survives an outage between its initial listing and its stream", async () => {
  const caller = scripted(["a"], {
    4: failsLate(TIMED_OUT),
    5: (cluster) => Object.assign(cluster, { id: "new", keys: ["b"] }),
  });
  expect(await seen(caller)).toEqual(["a", "synced", "reset", "b", "synced"]);
});

test.each([TIMED_OUT, COMPACTED])(
  "$code between two pages of initial keys restarts the listing",
  async (error) => {
    const caller = scripted(["a", "b"], { 4: failsLate(error) });
    expect(await seen(caller)).toEqual(["a", "reset", "a", "b", "synced"]);
  },
);

test("a compaction before the first initial key causes no reset event", async () => {
  expect(await seen(scripted(["a"], { 3: failsLate(COMPACTED) }))).toEqual(["a", "synced"]);
});

test("a watch without `since` survives the compaction of its start revision", async () => {
  const caller = scripted(["a"], { 3: failsLate(COMPACTED), 7: fails(TIMED_OUT) });
  expect(await seen(caller, {})).toEqual(["reset", "a", "synced"]);
});

test.each([failure("PERMISSION_DENIED", 403), failure("CLOSED", 0)])(
  "$code during a reset ends the watch",
  async (error) => {
    const caller = scripted(["a"], { 4: fails(COMPACTED), 6: fails(error) });
    await expect(seen(caller)).rejects.toBe(error);
  },
);

test.each([
  [{ initial: true }, { 1: fails(TIMED_OUT) }],
  [{ initial: true }, { 3: fails(TIMED_OUT) }],
  [{}, { 3: failsLate(TIMED_OUT) }],
  [{ since: 3 }, { 1: failsLate(TIMED_OUT) }],
])("a watch with the options %j rejects if its start times out", async (options, script) => {
  await expect(seen(scripted(["a"], script), options)).rejects.toBe(TIMED_OUT);
});

test.each([TIMED_OUT, COMPACTED])(
  "follow rejects on $code before its first value",
  async (error) => {
    const caller = scripted(["a", "b"], { 4: fails(error) });
    await expect(followPrefix(caller, "")).rejects.toBe(error);
  },
);

test("follow survives an outage right after its first value", async () => {
  const caller = scripted(["a"], {
    4: failsLate(TIMED_OUT),
    5: (cluster) => Object.assign(cluster, { id: "new", keys: ["b"] }),
  });
  const followed = await followPrefix(caller, "");
  onTestFinished(() => followed.close());
  for await (const entries of followed) if (entries.has("b")) break;
  expect([...followed.value.keys()]).toEqual(["b"]);
});
