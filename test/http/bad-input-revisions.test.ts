/** Compacted and future revisions, and invalid cursors. */
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { must } from "../../src/lib/assert.ts";
import { encodeCursor } from "../../src/http/routes/cursor.ts";
import type { Key } from "../../src/core/kv/mvcc/key.ts";
import { queryForRange } from "../../src/core/kv/mvcc/query.ts";
import { encodeCommand } from "../../src/core/kv/commands/command.ts";
import { Refusals } from "./refusals.ts";
import type { RequestOptions } from "./site.ts";

/** The store's compaction revision and current revision. */
const OLDEST = 4;
const NEWEST = 6;
/** The first revision that is too far ahead to wait for. */
const AHEAD = NEWEST + 100_001;
const FAR = Number.MAX_SAFE_INTEGER;

let refusals: Refusals;
/** Cursors issued before and after the compaction. */
let oldCursor: string;
let cursor: string;

beforeAll(async () => {
  refusals = await Refusals.start();
  for (let at = refusals.node.store.revision; at < OLDEST - 1; at++) await put(`a/${at}`);
  oldCursor = await firstCursor();
  while (refusals.node.store.revision < NEWEST - 1) await put("b");
  refusals.node.node.submit([encodeCommand({ type: "compact", revision: OLDEST })], () => {});
  // Once this write is applied, the compaction has been applied too.
  await put("b");
  cursor = await firstCursor();
  const { compactRevision, revision } = refusals.node.store;
  expect({ compactRevision, revision }).toEqual({ compactRevision: OLDEST, revision: NEWEST });
});

afterAll(() => refusals.close());

async function put(key: string): Promise<void> {
  const reply = await refusals.send(`/v1/kv/${key}`, { method: "PUT", body: { value: "v" } });
  expect(reply.status).toBeLessThan(300);
}

async function firstCursor(): Promise<string> {
  const { text } = await refusals.send("/v1/kv?limit=1");
  const page = JSON.parse(text) as { cursor: string | null };
  return must(page.cursor, "another page");
}

const everything = queryForRange({ key: "" as Key, end: null });
const forged = (revision: number, range = everything) =>
  encodeCursor(range, { revision, position: "a" as Key });
const batch = { method: "POST", body: { keys: ["k"] } } as const;
const events = { headers: { accept: "text/event-stream" } };

describe("REVISION_COMPACTED reports the oldest readable revision", () => {
  test.each<[string, string, RequestOptions?]>([
    ["a key read", `/v1/kv/k?revision=${OLDEST - 1}`],
    ["a key read at revision 0", "/v1/kv/k?revision=0"],
    ["a batch read", `/v1/batch/get?revision=${OLDEST - 1}`, batch],
    ["a list", `/v1/kv?revision=${OLDEST - 1}`],
    ["a stale list", `/v1/kv?revision=1&consistency=stale`],
    ["a count", `/v1/kv?count_only&revision=${OLDEST - 1}`],
    ["a cursor", `/v1/kv?cursor=${forged(OLDEST - 1)}`],
    ["a watch", `/v1/watch?prefix=&since=${OLDEST - 2}`],
    ["a watch from revision 0", "/v1/watch?prefix=&since=0"],
    ["a watch of a key", `/keys/k/?since=${OLDEST - 2}`, events],
    ["a resumed watch", "/v1/watch?prefix=", { headers: { "last-event-id": "1" } }],
    ["a long poll for a missing key", "/v1/kv/none?since=1&wait=5s"],
  ])("%s", async (_name, path, options = {}) => {
    const details = { oldest: OLDEST, current: NEWEST };
    await refusals.expect(path, options, { code: "REVISION_COMPACTED", details });
  });

  test("a cursor issued before the compaction", async () => {
    const details = { oldest: OLDEST, current: NEWEST };
    const path = `/v1/kv?limit=1&cursor=${oldCursor}`;
    await refusals.expect(path, {}, { code: "REVISION_COMPACTED", details });
  });

  test("the oldest revision itself is still readable", async () => {
    for (const path of [`/v1/kv/k?revision=${OLDEST}`, `/v1/kv?revision=${OLDEST}`]) {
      expect((await refusals.send(path)).status).toBe(200);
    }
  });
});

describe("future revisions", () => {
  test.each<[string, RequestOptions?]>([
    [`/v1/kv/k?revision=${NEWEST + 1}`],
    [`/v1/kv/k?revision=${FAR}`],
    [`/v1/kv?revision=${NEWEST + 1}`],
    [`/v1/kv?since=${NEWEST + 1}`],
    [`/v1/kv?count_only&revision=${FAR}`],
    [`/v1/batch/get?revision=${FAR}`, batch],
  ])("REVISION_IN_FUTURE: %s", async (path, options = {}) => {
    await refusals.expect(path, options, { code: "REVISION_IN_FUTURE" });
  });

  test.each<[string, RequestOptions?]>([
    [`/keys/k/?min_revision=${AHEAD}`],
    [`/v1/kv/k?min_revision=${FAR}&consistency=stale`],
    [`/v1/kv?min_revision=${FAR}`],
    [`/v1/batch/get?min_revision=${FAR}`, batch],
    [`/v1/watch?prefix=&min_revision=${FAR}`],
    [`/v1/watch?prefix=&since=${AHEAD}`],
    ["/v1/watch?prefix=", { headers: { "last-event-id": String(NEWEST + 1) } }],
    [`/v1/kv?cursor=${forged(NEWEST + 1)}`],
    ["/v1/watch?prefix=", { headers: { "last-event-id": String(FAR) } }],
    [`/keys/k/?since=${FAR}`, events],
    [`/keys/k/?since=${FAR}&wait=30s`],
    [`/v1/kv/none?since=${AHEAD}&wait=30s`],
    [`/v1/kv?prefix=&since=${FAR}&wait=30s`],
    [`/v1/kv?cursor=${forged(FAR)}`],
  ])(
    "REVISION_IN_FUTURE without waiting, for a revision from another cluster: %s",
    async (path, options = {}) => {
      await refusals.expect(path, options, { code: "REVISION_IN_FUTURE", message: /was never at/ });
    },
  );
});

describe("cursors", () => {
  test.each(["prefix=k", "start=a", "end=z", "reverse", "delimiter=/", "since=5"])(
    "INVALID_PARAM: a cursor reused with the different query %s",
    async (query) => {
      const path = `/v1/kv?${query}&cursor=${cursor}`;
      await refusals.expect(path, {}, { code: "INVALID_PARAM", message: /another list/ });
    },
  );

  test("INVALID_PARAM: a cursor for another revision", async () => {
    const path = `/v1/kv?revision=${OLDEST}&cursor=${cursor}`;
    await refusals.expect(path, {}, { code: "INVALID_PARAM", message: /revision/ });
  });

  test("INVALID_PARAM: a truncated or extended cursor", async () => {
    for (let length = 0; length < cursor.length; length++) {
      const path = `/v1/kv?cursor=${cursor.slice(0, length)}`;
      await refusals.expect(path, {}, { code: "INVALID_PARAM" });
    }
    for (const more of ["A", "AAAA", "%3D", "%20", "%00"]) {
      const path = `/v1/kv?cursor=${cursor}${more}`;
      await refusals.expect(path, {}, { code: "INVALID_PARAM" });
    }
  });

  test("INVALID_PARAM: a cursor with any character changed", async () => {
    for (let at = 0; at < cursor.length; at++) {
      const other = cursor[at] === "A" ? "B" : "A";
      const path = `/v1/kv?cursor=${cursor.slice(0, at)}${other}${cursor.slice(at + 1)}`;
      await refusals.expect(path, {}, { code: "INVALID_PARAM" });
    }
  });

  test("INVALID_PARAM: a forged cursor that points outside its range", async () => {
    const range = { ...everything, key: "b" as Key, end: "c" as Key };
    for (const each of ["a", "cc"]) {
      const made = encodeCursor(range, { revision: NEWEST, position: each as Key });
      const path = `/v1/kv?prefix=b&cursor=${made}`;
      await refusals.expect(path, {}, { code: "INVALID_PARAM", message: /another list/ });
    }
  });
});
