/** Random transactions are repeated on real nodes, after a snapshot, a restart and a compaction. */
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { call } from "../support/client.ts";
import { Cluster } from "../support/cluster.ts";
import { until } from "../support/until.ts";

const key = fc.constantFrom("a", "a/1", "a/2", "b", "b/1");
const prefix = fc.constantFrom("a", "a/", "b");
const prev = fc.constant(true);
const operation = fc.oneof(
  { weight: 3, arbitrary: fc.record({ put: fc.record({ key, value: fc.string(), prev }) }) },
  fc.record({ delete: fc.record({ key, prev }) }),
  fc.record({ delete_prefix: fc.record({ prefix, prev }) }),
  fc.record({ get: fc.record({ key }) }),
  fc.record({ get: fc.record({ prefix, limit: fc.integer({ min: 1, max: 3 }) }) }),
);
const count = { increment: { key: "count" } };
const branch = fc.array(operation, { maxLength: 4 }).map((operations) => [...operations, count]);
const compare = fc.array(fc.record({ key, exists: fc.boolean() }), { maxLength: 1 });
const transactions = await fc.sample(fc.record({ compare, success: branch, failure: branch }), {
  seed: 1,
  numRuns: 120,
});

test("each repeat equals the first response, or says that its values are omitted", async () => {
  await using cluster = await Cluster.start();
  const { members } = cluster;
  const send = (at, member) =>
    until("the node responds", async () => {
      const headers = { "idempotency-key": `txn-${at}` };
      const request = { method: "POST", headers, body: transactions[at] };
      const { status, body } = await call(`${member.url}/v1/txn`, request);
      return status < 500 ? { status, body } : null;
    });
  const firsts = [];
  for (const at of transactions.keys()) {
    firsts.push(await send(at, members[at % 3]));
    // The earlier half is restored from a snapshot, and the later half from the log.
    if (at !== transactions.length / 2) continue;
    for (const { url } of members) await call(`${url}/v1/admin/snapshot`, { method: "POST" });
  }
  // A transaction that writes a key twice is invalid.
  const applied = [...firsts.keys()].filter((at) => firsts[at].status === 200);
  expect(applied.length).toBeGreaterThan(50);

  await Promise.all(members.map((member) => member.kill()));
  for (const member of members) member.start();
  await cluster.ready();
  for (const at of applied) expect(await send(at, members[(at + 1) % 3])).toEqual(firsts[at]);

  const { revision } = firsts[applied[applied.length >> 1]].body;
  await call(`${members[0].url}/v1/admin/compact`, { method: "POST", body: { revision } });
  let omitted = 0;
  for (const at of applied) {
    const again = await send(at, members[(at + 2) % 3]);
    if (again.body["values_omitted"] !== true) {
      expect(again).toEqual(firsts[at]);
      continue;
    }
    omitted += 1;
    expect(again.body["revision"]).toBe(firsts[at].body["revision"]);
    expect(again.body["revision"]).toBeLessThanOrEqual(revision);
  }
  expect(omitted).toBeGreaterThan(5);
});
