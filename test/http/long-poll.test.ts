/** Long polling of keys and lists. */
import { afterAll, beforeAll, beforeEach, describe, expect, test, vi } from "vitest";
import type { Lab, LabNode } from "../service/lab.ts";
import { errorIn, failureIn, type Reply, Site } from "./site.ts";
import { eventually } from "../support/until.ts";

let site: Site;
let lab: Lab;
let node: LabNode;
let count = 0;
let key: string;

beforeAll(async () => {
  ({ site, lab, node } = await Site.singleNode());
});

beforeEach(() => {
  key = `poll-${++count}`;
});

afterAll(async () => {
  expect(node.service.watches.count).toBe(0);
  await site.close();
  await lab.close();
});

function put(value: string): Promise<Reply> {
  return site.send(`/v1/kv/${key}`, { method: "PUT", body: { value } });
}

/** Runs `then` once the request is waiting, and returns the request's response. */
async function meanwhile(waiting: Promise<Reply>, then: () => Promise<unknown>): Promise<Reply> {
  await eventually(() => expect(node.service.watches.count).toBe(1));
  await then();
  return waiting;
}

describe.each(["/v1/kv/", "/keys/"])("%s<key> with If-None-Match", (prefix) => {
  test("returns 200 when the key changes", async () => {
    const { etag = "" } = (await put("1")).headers;
    const asking = site.send(`${prefix}${key}?wait=30s`, { headers: { "if-none-match": etag } });
    const reply = await meanwhile(asking, () => put("2"));
    expect(reply.status).toBe(200);
    expect(JSON.parse(reply.text)).toMatchObject({ value: "2" });
    expect(reply.headers["etag"]).not.toBe(etag);
  });

  test("returns 304 when the wait ends, and not before", async () => {
    const { etag = "" } = (await put("1")).headers;
    const start = performance.now();
    const reply = await site.send(`${prefix}${key}?wait=200ms`, {
      headers: { "if-none-match": etag },
    });
    expect(reply.status).toBe(304);
    expect(performance.now() - start).toBeGreaterThan(190);
  });

  test("returns at once if the ETag is outdated", async () => {
    await put("1");
    const reply = await site.send(`${prefix}${key}?wait=30s`, {
      headers: { "if-none-match": '"1"' },
    });
    expect(reply.status).toBe(200);
  });
});

test("a delete ends a long poll", async () => {
  const { etag = "" } = (await put("1")).headers;
  const headers = { "if-none-match": etag };
  const waiting = site.send(`/v1/kv/${key}?wait=30s`, { headers });
  const reply = await meanwhile(waiting, () => site.send(`/v1/kv/${key}`, { method: "DELETE" }));
  expect(failureIn(reply)).toMatchObject({ status: 404, code: "KEY_NOT_FOUND" });
});

describe("since", () => {
  test("waits for a key to be created", async () => {
    const since = node.store.revision;
    const waiting = site.send(`/v1/kv/${key}?since=${since}&wait=30s`);
    const reply = await meanwhile(waiting, () => put("1"));
    expect(reply.status).toBe(200);
    expect(JSON.parse(reply.text)).toMatchObject({ value: "1" });
  });

  test("returns 304 if the key is unchanged, and 200 at once if it has changed", async () => {
    const { headers } = await put("1");
    const revision = Number(headers["quorate-revision"]);
    expect((await site.send(`/v1/kv/${key}?since=${revision}`)).status).toBe(304);
    expect((await site.send(`/v1/kv/${key}?since=${revision - 1}&wait=30s`)).status).toBe(200);
  });

  test("counts a delete as a change only if it came after the revision", async () => {
    await put("1");
    const since = node.store.revision;
    await site.send(`/v1/kv/${key}`, { method: "DELETE" });
    expect((await site.send(`/v1/kv/${key}?since=${since}`)).status).toBe(404);
    expect((await site.send(`/v1/kv/${key}?since=${since + 1}&wait=50ms`)).status).toBe(304);
  });

  test.each([
    ["/v1/kv/", ""],
    ["/keys/", "strict&"],
  ])("the 404 of %s<key> reports the revision to resume from", async (prefix, query) => {
    await put("1");
    const since = node.store.revision;
    const waiting = site.send(`${prefix}${key}?${query}since=${since}&wait=30s`);
    const reply = await meanwhile(waiting, () => site.send(`/v1/kv/${key}`, { method: "DELETE" }));
    expect(failureIn(reply)).toMatchObject({ status: 404, code: "KEY_NOT_FOUND" });
    expect(errorIn(reply).details).toEqual({ revision: since + 1 });
    expect(reply.headers).toMatchObject({
      "quorate-version": "0",
      "quorate-store-revision": String(since + 1),
      "quorate-consistency": "linearizable",
    });
    const next = Number(reply.headers["quorate-store-revision"]);
    const again = site.send(`${prefix}${key}?${query}since=${next}&wait=30s`);
    expect((await meanwhile(again, () => put("2"))).status).toBe(200);
  });
});

describe("long polls on a prefix", () => {
  const list = (query: string) => site.send(`/v1/kv?prefix=poll-${count}${query}`);
  const bodyOf = ({ text }: Reply) =>
    JSON.parse(text) as { items: { key: string }[]; revision: number };

  test("do not count the wait against the request timeout", async () => {
    const waiting = list(`&since=${node.store.revision}&wait=30s&timeout=300ms`);
    const reply = await meanwhile(waiting, async () => {
      await new Promise((resolve) => setTimeout(resolve, 350));
      await put("1");
    });
    expect(reply.status).toBe(200);
  });

  test("wait for a change under the prefix, and return the changed keys", async () => {
    await put("1");
    const since = node.store.revision;
    const waiting = list(`&since=${since}&wait=30s`);
    const reply = await meanwhile(waiting, async () => {
      await site.send(`/v1/kv/elsewhere-${count}`, { method: "PUT", body: { value: "x" } });
      await site.send(`/v1/kv/${key}/more`, { method: "PUT", body: { value: "2" } });
    });
    expect(reply.status).toBe(200);
    const { items, revision } = bodyOf(reply);
    expect(items.map((item) => item.key)).toEqual([`${key}/more`]);
    expect(revision).toBe(since + 2);
  });

  test("return an empty list after a delete", async () => {
    await put("1");
    const since = node.store.revision;
    const remove = () => site.send(`/v1/kv/${key}`, { method: "DELETE" });
    const reply = await meanwhile(list(`&since=${since}&wait=30s`), remove);
    expect(reply.status).toBe(200);
    expect(bodyOf(reply)).toMatchObject({ items: [], revision: since + 1 });
  });

  test("return at once if a key has already changed, or 304 if none changes in time", async () => {
    await put("1");
    const since = node.store.revision;
    expect(bodyOf(await list(`&since=${since - 1}&wait=30s`)).items).toHaveLength(1);
    const start = performance.now();
    expect((await list(`&since=${since}&wait=200ms`)).status).toBe(304);
    expect(performance.now() - start).toBeGreaterThan(190);
    const future = failureIn(await list(`&since=${since + 1_000_000}&wait=30s`));
    expect(future).toMatchObject({ status: 400, code: "REVISION_IN_FUTURE" });
  });

  test("miss no change when resumed from the revision of a 304", async () => {
    await put("1");
    const wait = async (since: number) => {
      const reply = await list(`&since=${since}&wait=2ms&keys_only`);
      if (reply.status === 304) return Number(reply.headers["quorate-store-revision"]);
      received.push(...bodyOf(reply).items.map((item) => item.key));
      return bodyOf(reply).revision;
    };
    const received: string[] = [];
    const keys = Array.from({ length: 60 }, (_, at) => `${key}/${at}`);
    let since = node.store.revision;
    const writing = (async () => {
      for (const each of keys)
        await site.send(`/v1/kv/${each}`, { method: "PUT", body: { value: "" } });
    })();
    await eventually(async () => {
      since = await wait(since);
      expect(received).toHaveLength(keys.length);
    });
    await writing;
    expect(received.sort()).toEqual([...keys].sort());
  });

  test("can wait without a prefix", async () => {
    const since = node.store.revision;
    const waiting = site.send(`/v1/kv?since=${since}&wait=30s&keys_only`);
    const reply = await meanwhile(waiting, () => put("1"));
    expect(bodyOf(reply).items.map((item) => item.key)).toEqual([key]);
  });

  test.each(["wait=1s", "wait=1s&since=1&start=a", "wait=1s&since=1&revision=1"])(
    "reject an invalid wait with 400: %s",
    async (query) => {
      const reply = await site.send(`/v1/kv?${query}`);
      expect(failureIn(reply)).toMatchObject({ status: 400, code: "INVALID_PARAM" });
    },
  );
});

test("waiting on a past revision, or for over a minute, fails with 400", async () => {
  await put("1");
  for (const query of ["revision=2&wait=1s", "wait=2m"]) {
    const reply = await site.send(`/v1/kv/${key}?${query}`);
    expect(failureIn(reply)).toMatchObject({ status: 400, code: "INVALID_PARAM" });
  }
});

test("a long poll ends when its client disconnects", async () => {
  const { etag = "" } = (await put("1")).headers;
  const connection = await site.connect();
  const path = `/v1/kv/${key}?wait=60s`;
  const sentAt = performance.now();
  connection.send(`GET ${path} HTTP/1.1\r\nhost: x\r\nif-none-match: ${etag}\r\n\r\n`);
  await eventually(() => expect(node.service.watches.count).toBe(1));
  connection.destroy();
  await eventually(() => expect(node.service.watches.count).toBe(0));
  // After the whole wait, it would have ended even if the node had missed the disconnect.
  expect(performance.now() - sentAt).toBeLessThan(60_000);
});

/** Writes another key three times, and compacts all history. Returns the revision. */
async function compactElsewhere(): Promise<number> {
  for (const body of "123") await site.send("/v1/kv/elsewhere", { method: "PUT", body });
  const { revision } = node.store;
  await site.send("/v1/admin/compact", { method: "POST", body: { revision } });
  return revision;
}

test.each(["/keys/KEY/?", "/keys/KEY/missing/?", "/v1/kv/KEY/missing?", "/v1/kv?prefix=KEY&"])(
  "the 304 of %s names the revision at the end of the wait",
  async (pattern) => {
    await put("1");
    const url = pattern.replace("KEY", key);
    const timers = vi.spyOn(node.service.scheduler.clock, "after");
    const waiting = site.send(`${url}since=${node.store.revision}&wait=50s`);
    const { status, headers } = await meanwhile(waiting, async () => {
      await compactElsewhere();
      // Ends the wait now.
      timers.mock.calls.find(([ms]) => ms > 30_000 && ms <= 50_000)?.[1]();
    });
    timers.mockRestore();
    const since = Number(headers["quorate-store-revision"]);
    expect([status, since]).toEqual([304, node.store.revision]);
    expect((await site.send(`${url}since=${since}&wait=1ms`)).status).toBe(304);
  },
);

test("a compaction during the first read does not fail the poll of a quiet key", async () => {
  await put("1");
  const { reads } = node.service;
  const get = vi.spyOn(reads, "get").mockImplementationOnce(async (...wanted) => {
    await compactElsewhere();
    return reads.get(...wanted);
  });
  const waiting = site.send(`/keys/${key}/?since=${node.store.revision}&wait=30s`);
  expect((await meanwhile(waiting, () => put("2"))).text).toBe('{"value":"2"}');
  get.mockRestore();
});
