/** Results that exceed the memory budget of a small node. */
import { expect, onTestFinished, test } from "vitest";
import { queryForRange } from "../../src/core/kv/mvcc/query.ts";
import { toReadCall } from "../../src/net/request/call.ts";
import { key, put } from "../core/kv/fixtures.ts";
import { openRequest, testLayer } from "../net/request/layer.ts";
import { Lab, within } from "./lab.ts";

const ALL = queryForRange({ key: key("k"), end: null });
const STALE = { consistency: "stale", maxStaleMs: null, minRevision: null } as const;

/** The memory is free for the first `checks` checks. */
function callWith(checks: number) {
  let left = checks;
  const { scope } = openRequest(testLayer({ bytesMax: 1e6, isFree: () => left-- > 0 }));
  onTestFinished(() => scope.close());
  return toReadCall({ ...within(), scope }, STALE);
}

test.for([
  ["before", 0],
  ["during", 1],
])("a range or transaction of 20 MB fails if memory runs out %s it", async ([, checks]) => {
  const lab = await Lab.start(["n1"]);
  onTestFinished(() => lab.close());
  const { service } = await lab.leader();
  const puts = Array.from({ length: 5_000 }, (_, at) => put(`k${at}`, "v".repeat(4_000)));
  await Promise.all(puts.map((each) => service.write(each, within())));
  const txn = { compares: [], success: [{ type: "get", ...ALL }], failure: [] };
  const refused = { code: "OVERLOADED" };
  await expect(service.reads.query(ALL, 1e9, callWith(checks)).then(Boolean)).rejects.toMatchObject(
    refused,
  );
  await expect(service.txn(txn, callWith(checks)).then(Boolean)).rejects.toMatchObject(refused);
  expect((await service.reads.query(ALL, 1e9, callWith(Infinity))).found.count).toBe(5_000);
  expect((await service.txn(txn, callWith(Infinity))).ok).toBe(true);
});
