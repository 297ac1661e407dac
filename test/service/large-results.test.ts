/** Results that exceed the memory budget of a small node. */
import { expect, onTestFinished, test } from "vitest";
import { queryForRange } from "../../src/core/kv/mvcc/query.ts";
import { toReadCall } from "../../src/net/request/call.ts";
import { key, put } from "../core/kv/fixtures.ts";
import { openRequest, testLayer } from "../net/request/layer.ts";
import { Lab, within } from "./lab.ts";

const ALL = queryForRange({ key: key("k"), end: null });
const STALE = { consistency: "stale", maxStaleMs: null, minRevision: null } as const;

function callWith(isFree: boolean) {
  const { scope } = openRequest(testLayer({ bytesMax: 1e6, isFree: () => isFree }));
  onTestFinished(() => scope.close());
  return toReadCall({ ...within(), scope }, STALE);
}

test("a range or transaction of 20 MB is served only if the process has free memory", async () => {
  const lab = await Lab.start(["n1"]);
  onTestFinished(() => lab.close());
  const { service } = await lab.leader();
  const puts = Array.from({ length: 1_000 }, (_, at) => put(`k${at}`, "v".repeat(20_000)));
  await Promise.all(puts.map((each) => service.write(each, within())));
  const txn = { compares: [], success: [{ type: "get", ...ALL }], failure: [] };
  const refused = { code: "OVERLOADED" };
  await expect(service.reads.query(ALL, 1e9, callWith(false)).then(Boolean)).rejects.toMatchObject(
    refused,
  );
  await expect(service.txn(txn, callWith(false)).then(Boolean)).rejects.toMatchObject(refused);
  expect((await service.reads.query(ALL, 1e9, callWith(true))).found.count).toBe(1_000);
  expect((await service.txn(txn, callWith(true))).ok).toBe(true);
});
