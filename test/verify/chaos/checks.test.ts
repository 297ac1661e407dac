/** Tests that the checks against the log detect false outcomes and ordering violations. */
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { KvStore } from "../../../src/core/kv/store.ts";
import { restore } from "../../../src/server/offline/restore.ts";
import * as commands from "../../core/kv/fixtures.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { backupIn } from "../../server/bootstrap/data-dirs.ts";
import type { StoredHistory } from "./audit.ts";
import { divergences, falseOutcomes, readStoredHistory, recover } from "./audit.ts";
import { RequestSplitter } from "./request-splitter.ts";
import type { Operation } from "../checker/history.ts";
import { orderViolations } from "./serializability-checks.ts";

/** The log: `a` was put at 2 and 4, and deleted at 5; `b` was put at 3. */
const storedHistory: StoredHistory = {
  since: 0,
  changes: new Map([
    [
      "a",
      [
        { revision: 2, value: "v1", version: 1 },
        { revision: 4, value: "v3", version: 2 },
        { revision: 5, value: null, version: 0 },
      ],
    ],
    ["b", [{ revision: 3, value: "v2", version: 1 }]],
  ]),
};

test("reads the history of a real store", () => {
  const store = new KvStore();
  const writes = [commands.put("b", "v2"), commands.put("a", "v3"), commands.del("a")];
  commands.apply(store, commands.put("a", "v1"), ...writes);
  expect(readStoredHistory(store, ["a", "b"])).toEqual(storedHistory);
});

test("recovers a node whose snapshot is later than the requested index", async () => {
  const folder = temporaryFolder();
  const { file, store } = await backupIn(folder);
  const dataDir = join(folder, "n1");
  const config = { name: "n1", dataDir, peerUrl: "http://127.0.0.1:1", initialCluster: null };
  await restore(file, config, { keepRevisions: true });
  const recovered = await recover(dataDir, 0);
  expect(recovered.index).toBeGreaterThan(0);
  expect(recovered.store.revision).toBe(store.revision);
});

test("reports different digests only at the same index", () => {
  const at = (index: number, digest: string) => ({ index, store: { digest } });
  expect(divergences([at(7, "a"), at(9, "b"), at(7, "a")])).toEqual([]);
  expect(divergences([at(7, "a"), at(9, "b"), at(7, "c")])).toEqual(["states differ at 7: a; c"]);
});

let clients = 0;

function operation(about: Partial<Operation> & Pick<Operation, "op">): Operation {
  clients += 1;
  return {
    client: String(clients),
    key: "a",
    in: {},
    call: 0,
    return: 1_000,
    outcome: "ok",
    ...about,
  };
}

function put(value: string, revision: number, about: Partial<Operation> = {}): Operation {
  const change = [...storedHistory.changes.values()]
    .flat()
    .find((each) => each.revision === revision);
  const out = { version: change?.version ?? 1, revision, storeRevision: revision, deleted: 0 };
  return operation({ op: "put", in: { value }, out, ...about });
}

function get(value: string | null, version: number, storeRevision: number): Operation {
  return operation({ op: "get", out: { version, storeRevision, value, deleted: 0 } });
}

const good: readonly Operation[] = [
  put("v1", 2, { call: 0, return: 10 }),
  put("v2", 3, { key: "b", call: 5, return: 20 }),
  { ...get("v1", 1, 3), call: 15, return: 30 },
  put("v3", 4, { call: 25, return: 40, in: { value: "v3", ifVersion: 1 } }),
  operation({
    op: "delete",
    call: 41,
    return: 50,
    out: { version: 0, revision: 5, storeRevision: 5, deleted: 1 },
  }),
  { ...get(null, 0, 5), call: 51, return: 60 },
  operation({
    op: "put",
    in: { value: "v4", ifVersion: 7 },
    outcome: "refused",
    call: 61,
    return: 70,
    out: { version: 0, storeRevision: 5 },
  }),
  operation({ op: "put", in: { value: "v5" }, outcome: "failed" }),
  operation({ op: "put", in: { value: "v6" }, outcome: "unknown", return: null }),
];

test("a valid history passes the write outcome check and the operation order check", () => {
  expect(falseOutcomes(good, storedHistory)).toEqual([]);
  expect(orderViolations(good, storedHistory)).toEqual([]);
});

describe("the check of reported write outcomes against the log", () => {
  test.each<[string, Operation]>([
    ["a lost acknowledged write", put("v9", 4)],
    ["a write that was acknowledged at another revision", put("v3", 3)],
    ["an applied write reported as not applied", put("v1", 2, { outcome: "failed" })],
    ["a refused write that was applied", put("v1", 2, { outcome: "refused" })],
  ])("detects %s", (_name, falseOutcome) => {
    expect(falseOutcomes([...good, falseOutcome], storedHistory)).toHaveLength(1);
  });

  test("detects a write that was applied twice", () => {
    const twice = [{ revision: 6, value: "v2", version: 2 }];
    const changes = new Map([...storedHistory.changes, ["c", twice]]);
    expect(falseOutcomes(good, { since: 0, changes })).toEqual([
      expect.stringContaining("2 times: at 3, 6"),
    ]);
  });

  test("ignores writes in the compacted history", () => {
    expect(falseOutcomes([put("v0", 1)], { ...storedHistory, since: 2 })).toEqual([]);
  });
});

describe("the check of operation order against the log", () => {
  test.each<[string, Operation]>([
    ["a stale read", { ...get("v1", 1, 3), call: 45, return: 55 }],
    ["a read of a value that was never written", get("v9", 1, 3)],
    ["a read of a deleted value", get("v3", 2, 5)],
    ["a read with the wrong version", get("v1", 2, 3)],
    [
      "a write ordered before an operation that had already returned",
      put("v2", 3, { key: "b", call: 45, return: 46 }),
    ],
    [
      "a write applied although its condition failed",
      put("v3", 4, { in: { value: "v3", ifVersion: 2 } }),
    ],
    [
      "a conditional write that was refused although its condition held",
      operation({
        op: "put",
        in: { value: "v7", ifVersion: 1 },
        outcome: "refused",
        out: { version: 1, storeRevision: 3 },
      }),
    ],
  ])("detects %s", (_name, violation) => {
    expect(orderViolations([...good, violation], storedHistory)).not.toEqual([]);
  });
});

test("RequestSplitter reassembles requests from chunks of any size", () => {
  const one = "POST /a HTTP/1.1\r\nquorate-from: n1\r\ncontent-length: 3\r\n\r\n\r\n\r";
  const two = "POST /b HTTP/1.1\r\nQuorate-From: n2\r\ncontent-length: 0\r\n\r\n";
  const bytes = Buffer.from(one + two);
  for (let size = 1; size <= bytes.length; size++) {
    const found: string[] = [];
    const splitter = new RequestSplitter(({ path, from, bytes: raw }) =>
      found.push(`${path} ${from} ${raw.length}`),
    );
    for (let at = 0; at < bytes.length; at += size) splitter.push(bytes.subarray(at, at + size));
    expect(found).toEqual([`/a n1 ${one.length}`, `/b n2 ${two.length}`]);
  }
});
