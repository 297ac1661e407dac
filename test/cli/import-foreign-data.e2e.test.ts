/** States what `quorate import etcd` may touch in a cluster that already serves other teams. */
import { setTimeout as sleep } from "node:timers/promises";
import { expect, onTestFinished, test } from "vitest";
import { clientOf, LONG_TIMEOUT } from "../client/fixtures.ts";
import { type Fault, faultyLink } from "../support/faulty-link.ts";
import { changesBetween, factsOf, runAll } from "./cluster-facts.ts";
import { CliFixture } from "./fixture.ts";

const PREFIX = ["--prefix", "shop/"];
const WITH_USERS = [...PREFIX, "--with-users"];
const SHOP_USERS = ["role set app --read-write shop/", "user set web --role app"];

/** A Quorate node stands in for an etcd that has compacted its history. */
async function twoClusters({ theirs = [], ours = [] }: { theirs?: string[]; ours?: string[] }) {
  const [source, target] = await Promise.all([CliFixture.start(), CliFixture.start()]);
  for (const cli of [source, target]) onTestFinished(() => cli.end());
  const writes = Array.from({ length: 10 }, (_, at) => `put shop/color ${at}`);
  await runAll(source, ...writes, "compact 10", ...theirs);
  await runAll(target, ...ours);
  const client = clientOf({ endpoints: [target.endpoints], ...LONG_TIMEOUT });
  const command = ["import", "etcd", "--from", source.endpoints];
  const copy = async (...flags: string[]) => {
    const before = await factsOf(client);
    const result = await target.call([...command, ...flags]);
    return { ...result, touched: changesBetween(before, await factsOf(client)) };
  };
  return { source, target, client, command, copy };
}

function refusal(pattern: RegExp) {
  return { code: 3, stderr: expect.stringMatching(pattern), touched: [] };
}

test("an import of a prefix touches only its keys and their leases", async () => {
  const { copy } = await twoClusters({
    theirs: [
      ...SHOP_USERS,
      "user set admin --role root",
      "put payroll/a theirs",
      "lease grant 2h",
      "lease grant 2h",
      "put shop/leased 1 --lease 2",
    ],
    ours: [
      "lease grant 1h",
      "put payroll/a 1 --lease 1",
      "put shop 1",
      "put shop/extra 1",
      "role set app --read-write payroll/",
      "quota set payroll/ --keys 5",
    ],
  });
  expect(await copy(...PREFIX, "--delete-extra")).toMatchObject({
    code: 0,
    stderr: expect.stringMatching(/--with-users[^]*list their keys again/),
    touched: ["key shop/color", "key shop/extra", "key shop/leased", "lease 2"],
  });
});

test.for<[title: string, ours: string[], flags: string[]]>([
  ["deleted keys outside the prefix", ["put payroll/a 1", "del payroll/a"], PREFIX],
  ["keys that --delete-extra deletes", ["put payroll/a 1"], ["--delete-extra"]],
])("an import keeps the history of %s", async ([, ours, flags]) => {
  const { target, client, copy } = await twoClusters({ ours });
  expect((await copy(...flags)).code).toBe(0);
  await runAll(target, "undo payroll/ --to 2 --yes");
  expect((await client.get("payroll/a"))?.value).toBe("1");
});

test.for([[[]], [PREFIX]])("an import %j compacts a new cluster as etcd", async ([flags]) => {
  const { copy } = await twoClusters({});
  const touched = ["history", "key shop/color"];
  expect(await copy(...flags)).toMatchObject({ code: 0, stderr: "", touched });
});

test("--with-users adds the missing users and roles, and can be repeated", async () => {
  const { copy } = await twoClusters({ theirs: SHOP_USERS, ours: ["put payroll/a 1"] });
  const touched = ["key shop/color", "role app", "user web"];
  expect(await copy(...WITH_USERS)).toMatchObject({ code: 0, touched });
  expect(await copy(...WITH_USERS)).toMatchObject({ code: 0, touched: [] });
});

test("--with-users reports a user that this cluster has with other roles", async () => {
  const { copy } = await twoClusters({ theirs: SHOP_USERS, ours: ["put a 1", "user set web"] });
  expect(await copy(...WITH_USERS)).toMatchObject({
    code: 6,
    stderr: expect.stringContaining("user web"),
    touched: ["key shop/color", "role app"],
  });
});

test.for<[title: string, ours: string[], flags: string[]]>([
  ["other permissions", ["role set app --read payroll/"], WITH_USERS],
  ["operator rights", ["role set app --read-write shop/ --operator"], WITH_USERS],
  ["operator rights", ["role set app --read-write shop/ --operator"], []],
  ["other users", ["role set app --read payroll/", "user set ann --role app"], []],
])("a role with %s is not merged: %j, %j", async ([, ours, flags]) => {
  const { copy } = await twoClusters({ theirs: SHOP_USERS, ours });
  expect(await copy(...flags)).toMatchObject(refusal(/role app.*rename/));
});

test("a second full import copies the changes of a role", async () => {
  const { source, copy } = await twoClusters({ theirs: SHOP_USERS });
  expect((await copy()).code).toBe(0);
  await runAll(source, "role grant app read shared/");
  expect(await copy()).toMatchObject({ code: 0, touched: ["role app"] });
});

test("--follow updates its own roles, and leaves out one that would be merged", async () => {
  const { source, target, client, command } = await twoClusters({
    theirs: SHOP_USERS,
    ours: ["put payroll/a 1", "role set late --read payroll/"],
  });
  const running = target.start([...command, ...WITH_USERS, "--follow"]);
  await running.printed('"copied"');
  const before = await factsOf(client);
  await runAll(source, "role set app --read shop/", "role set late --read shop/");
  await runAll(source, "user grant web late");
  running.signal("SIGINT");
  const stderr = expect.stringContaining("role late");
  expect(await running.ended).toMatchObject({ code: 6, stderr });
  expect(changesBetween(before, await factsOf(client))).toEqual(["role app"]);
});

test("an import does not take over another team's lease with the same ID", async () => {
  const { copy } = await twoClusters({
    theirs: ["lease grant 1h", "put shop/leased 1 --lease 1"],
    ours: ["lease grant 1h", "put payroll/a 1 --lease 1"],
  });
  expect(await copy(...PREFIX)).toMatchObject(refusal(/lease 1 .*"payroll\/a"/));
});

test("--follow stops at a new lease that has the ID of another team's", async () => {
  const { source, target, client, command } = await twoClusters({
    ours: ["lease grant 1h", "put payroll/a 1 --lease 1"],
  });
  const running = target.start([...command, ...PREFIX, "--follow"]);
  await running.printed('"copied"');
  await runAll(source, "lease grant 1m", "put shop/leased 1 --lease 1");
  const stderr = expect.stringContaining("lease 1 of etcd");
  expect(await running.ended).toMatchObject({ code: 3, stderr });
  expect(await (await client.leases.find(1)).get()).toMatchObject({ keys: ["payroll/a"] });
});

test("two prefixes that share a lease can be imported one after the other", async () => {
  const { copy } = await twoClusters({
    theirs: ["lease grant 1h", "put shop/leased 1 --lease 1", "put web/leased 1 --lease 1"],
  });
  expect((await copy(...PREFIX)).code).toBe(0);
  expect(await copy("--prefix", "web/")).toMatchObject({ code: 0, touched: ["key web/leased"] });
});

test("an import can be repeated after etcd has deleted another key of a shared lease", async () => {
  const { source, copy } = await twoClusters({
    theirs: ["lease grant 1h", "put shop/leased 1 --lease 1", "put web/leased 1 --lease 1"],
  });
  for (const prefix of ["web/", "shop/"]) expect((await copy("--prefix", prefix)).code).toBe(0);
  await runAll(source, "del web/leased", "put shop/color new");
  expect(await copy(...PREFIX)).toMatchObject({ code: 0, touched: ["key shop/color"] });
});

/** Follows the prefix through a link that calls `onLeaseRead` for each read of a lease. */
async function followThrough(onLeaseRead: () => Fault | Promise<Fault>) {
  const { source, target, client, command } = await twoClusters({ ours: ["put payroll/a 1"] });
  const link = await faultyLink(target.endpoints, ({ url = "" }) =>
    url.includes("/lease") ? onLeaseRead() : undefined,
  );
  const running = target.start([...command, ...PREFIX, "--follow", "-e", link.url]);
  await running.printed('"copied"');
  const addLeases = async (count: number) => {
    for (let id = 1; id <= count; id++) {
      await runAll(source, "lease grant 1h", `put shop/leased/${id} 1 --lease ${id}`);
    }
  };
  const finish = async () => {
    running.signal("SIGINT");
    return await running.ended;
  };
  return { client, addLeases, finish };
}

test("--follow outlasts an outage of the target at a new lease", async () => {
  let reads = 0;
  const { client, addLeases, finish } = await followThrough(() =>
    ++reads <= 20 ? "refuse" : undefined,
  );
  await addLeases(1);
  expect((await finish()).code).toBe(0);
  expect(await client.get("shop/leased/1")).not.toBeNull();
});

test("--follow checks a burst of new leases together", async () => {
  const written = Promise.withResolvers<void>();
  const reads = { open: 0, peak: 0 };
  const { addLeases, finish } = await followThrough(async () => {
    reads.peak = Math.max(reads.peak, ++reads.open);
    await written.promise;
    await sleep(200);
    reads.open--;
  });
  await addLeases(10);
  written.resolve();
  expect((await finish()).code).toBe(0);
  expect(reads.peak).toBeGreaterThan(1);
});

test("a copy through the gateway refuses only the leases of another team", async () => {
  const { source, target, client } = await twoClusters({
    theirs: [
      "lease grant 1h",
      "put shop/leased 1 --lease 1",
      "lease grant 1h",
      "put web/leased 1 --lease 2",
      "put api/leased 1 --lease 2",
    ],
    ours: ["lease grant 1h", "put payroll/a 1 --lease 1"],
  });
  // This proxy has no HTTP/2.
  const { url } = await faultyLink(source.endpoints, () => undefined);
  const copy = (prefix: string) => {
    return target.call(["import", "etcd", "--from", url, "--prefix", prefix, "--timeout", "2s"]);
  };
  const before = await factsOf(client);
  const result = await copy("shop/");
  const touched = changesBetween(before, await factsOf(client));
  expect({ ...result, touched }).toMatchObject(refusal(/lease 1 .*"payroll\/a"/));
  for (const prefix of ["web/", "api/"]) expect((await copy(prefix)).code).toBe(6);
});
