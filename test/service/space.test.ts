/** Usage, prefix quotas and traffic on a cluster: permissions, missing members and the warning. */
import { afterEach, expect, test, vi } from "vitest";
import { prefixRange } from "../../src/core/kv/mvcc/query.ts";
import { watchSpace } from "../../src/server/monitoring/space-monitor.ts";
import { eventually } from "../support/until.ts";
import { Lab, linearizable, putOf, within } from "./lab.ts";

let lab: Lab;
afterEach(async () => {
  vi.restoreAllMocks();
  await lab.close();
});

async function start(names = ["n1"], options = {}) {
  lab = await Lab.start(names, options);
  return lab.leader();
}

const quota = (prefix, limits) => {
  const change = { type: "set", prefix, isPerChild: true, bytesMax: null, keysMax: 1, ...limits };
  return { type: "prefixQuota", change };
};

test("a prefix quota error from a follower names the prefix, and raises no alarm", async () => {
  const leader = await start(["n1", "n2", "n3"]);
  await leader.service.write(quota("t/"), within());
  const { service } = await lab.follower();
  await service.write(putOf("t/\u001b\n/1", "v"), within());
  await expect(service.write(putOf("t/\u001b\n/2", "v"), within())).rejects.toMatchObject({
    code: "NO_SPACE",
    outcome: "not_applied",
    message: expect.stringContaining('quota of 1 keys for the prefix "t/\\u001b\\n/"'),
    details: { prefix: "t/\u001b\n/" },
  });
  expect(await service.alarms.list(within())).toEqual([]);
  expect(service.space.fullestQuotaShare()).toBe(1);
});

test("a full prefix quota blocks acquiring a lock, but not renewing one", async () => {
  const { service } = await start();
  const request = { owner: "me", ttlMs: 60_000, waitMs: 0 };
  const { token } = await service.locks.acquire({ ...request, name: "a" }, within());
  await service.write(quota("locks/", { isPerChild: false, bytesMax: 1 }), within());
  const second = service.locks.acquire({ ...request, name: "b" }, within());
  await expect(second).rejects.toMatchObject({ code: "NO_SPACE" });
  expect(await service.locks.renew({ name: "a", token }, 60_000, within())).toMatchObject({
    token,
  });
});

test("top sums the traffic of all members, and lists the unreachable ones", async () => {
  const leader = await start(["n1", "n2", "n3"]);
  for (const { service } of lab.nodes) await service.write(putOf("a/b/c", "v"), within());
  const [down] = lab.nodes.filter(({ id }) => id !== leader.id);
  lab.cut(down.id);
  const { rows, missing } = await leader.service.top.read("prefix", within());
  expect(rows).toContainEqual({
    name: "a/b/",
    reads: 0,
    writes: 2,
    readBytes: 0,
    writtenBytes: 12,
  });
  expect(missing).toEqual([down.id]);
});

test("usage reports hide key and user names that the operator may not read", async () => {
  const { service, store } = await start();
  for (const key of ["t/open/1", "u/secret/1"]) await service.write(putOf(key, "v"), within());
  await service.users.change({ type: "enable", passwordHash: "" }, within());
  const as = (user) => {
    const author = { user, authRevision: store.users.revision };
    return { ...linearizable(), client: "10.0.0.1", author };
  };
  const permissions = [{ right: "read", ...prefixRange("t/") }];
  for (const change of [
    { type: "putRole", role: "r", isOperator: true, permissions },
    { type: "putUser", user: "eve", passwordHash: null, newRoles: ["r"] },
  ])
    await service.users.change(change, as("root"));
  for (const prefix of ["t/", "u/"]) await service.write(quota(prefix), as("eve"));

  const fullest = (await service.space.quotas(as("eve"))).map((each) => each.fullest?.prefix);
  expect(fullest).toEqual(["t/open/", undefined]);
  const clients = async (user) => (await service.top.read("client", as(user))).rows;
  expect((await clients("eve")).map(({ name }) => name).sort()).toEqual(["", "10.0.0.1"]);
  expect((await clients("root")).map(({ name }) => name)).toContain("10.0.0.1 eve");
  const denied = { code: "PERMISSION_DENIED" };
  await expect(service.top.read("prefix", as("eve"))).rejects.toMatchObject(denied);
  const usage = (prefix) => service.reads.usage({ prefix, depth: 1, limit: 9 }, as("eve"));
  await expect(usage("")).rejects.toMatchObject(denied);
  expect((await usage("t/")).found.keys).toBe(1);
});

test("the quota warning logs the largest prefixes, but the health check hides them", async () => {
  const { service, store } = await start();
  await service.write(putOf("compact_rev_key", "1"), within());
  for (const [kind, bytes] of Object.entries({ a: 2_000, b: 9_000, c: 1_000, d: 3_000 })) {
    await service.write(putOf(`/registry/${kind}/ns/1`, "x".repeat(bytes)), within());
  }
  vi.spyOn(store, "quota", "get").mockReturnValue({ bytes: 16_000, isDiskLow: false });
  const lines = [];
  const log = { warn: (line) => lines.push(line) };
  const jobs = { every: (_name, _ms, step) => step() };
  const headroom = { isLow: false, check() {} };
  watchSpace({ opened: { headroom }, service }, { log, jobs, monitoring: {} });
  await eventually(() => expect(lines).toHaveLength(1));
  expect(lines[0].match(/"[^"]+"/g)).toEqual([
    '"/registry/b/"',
    '"/registry/d/"',
    '"/registry/a/"',
  ]);
  expect(service.checks().at(-1).why).toMatch(/^\d+ % of the quota[^"]*$/);
});
