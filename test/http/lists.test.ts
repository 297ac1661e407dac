/** Key lists at `GET /v1/kv`, and HEAD requests. */
import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import { queryForRange } from "../../src/core/kv/mvcc/query.ts";
import { encodeCursor } from "../../src/http/routes/cursor.ts";
import { LIST_BYTES_MAX } from "../../src/http/limits.ts";
import { encodeCommand } from "../../src/core/kv/commands/command.ts";
import { type Key, keyFromBytes } from "../../src/core/kv/mvcc/key.ts";
import { bytes, keyFor, Lab, type LabNode, stale, within } from "../service/lab.ts";
import { sized } from "../support/sized.ts";
import { errorIn, failureIn, type Reply, Site } from "./site.ts";
import { eventually } from "../support/until.ts";

interface Body {
  readonly items: readonly (Readonly<Record<string, unknown>> & { readonly key: string })[];
  readonly prefixes: readonly unknown[];
  readonly cursor: string | null;
  readonly revision: number;
  readonly count: number | null;
}

const KEYS = ["a", "b", "dir/1", "dir/2", "dir/sub/1", "dir/sub/2", "dir2/1", "é", "中"];
const IN_ORDER = ["a", "b", "dir/1", "dir/2", "dir/sub/1", "dir/sub/2", "dir2/1", "é", "中"];

let site: Site;
let lab: Lab;
let node: LabNode;
/** The revision at which the store held exactly KEYS. */
let full: number;

beforeAll(async () => {
  ({ site, lab, node } = await Site.singleNode());
  for (const each of KEYS.toReversed()) await write(each, `of ${each}`);
  full = node.store.revision;
});

afterEach(async () => {
  for (const { key } of (await listed("prefix=x/&limit=1000")).items) await remove(key);
});

afterAll(async () => {
  await site.close();
  await lab.close();
});

function write(key: string, value: string): Promise<Reply> {
  return site.send(`/v1/kv/${encodeURIComponent(key)}`, { method: "PUT", body: { value } });
}

function remove(key: string): Promise<Reply> {
  return site.send(`/v1/kv/${encodeURIComponent(key)}`, { method: "DELETE" });
}

function ask(query: string): Promise<Reply> {
  return site.send(`/v1/kv?${query}`);
}

async function listed(query: string): Promise<Body> {
  const reply = await ask(query);
  expect(reply.status, reply.text).toBe(200);
  return JSON.parse(reply.text) as Body;
}

async function keysOf(query: string): Promise<readonly string[]> {
  return (await listed(query)).items.map(({ key }) => key);
}

/** All pages of a list, to the last. */
async function pages(query: string): Promise<readonly Body[]> {
  const all = [await listed(query)];
  for (let left = 100; left > 0; left--) {
    const cursor = all.at(-1)?.cursor ?? null;
    if (cursor === null) return all;
    expect(cursor).toMatch(/^[\w-]+$/);
    all.push(await listed(`${query}&cursor=${cursor}`));
  }
  throw new Error("the list does not end");
}

describe("a list", () => {
  test("returns all keys in bytewise order, with their metadata", async () => {
    const body = await listed("");
    expect(body.items.map(({ key }) => key)).toEqual(IN_ORDER);
    expect(body).toMatchObject({ prefixes: [], cursor: null, revision: full, count: 9 });
    const [single] = [JSON.parse((await site.send("/v1/kv/a")).text) as unknown];
    expect(body.items[0]).toEqual(single);
  });

  test("has revision and consistency headers, but no ETag", async () => {
    const { headers } = await ask("prefix=dir/");
    expect(headers).toMatchObject({
      "quorate-store-revision": String(full),
      "quorate-consistency": "linearizable",
    });
    expect(headers).not.toHaveProperty("etag");
  });

  test.each([
    ["prefix=dir/", ["dir/1", "dir/2", "dir/sub/1", "dir/sub/2"]],
    ["prefix=", IN_ORDER],
    ["prefix=%C3%A9", ["é"]],
    ["prefix=none", []],
    ["start=dir/2", IN_ORDER.slice(3)],
    ["end=b", ["a"]],
    ["start=b&end=dir/2", ["b", "dir/1"]],
    ["start=c&end=b", []],
    ["prefix=dir/&reverse", ["dir/sub/2", "dir/sub/1", "dir/2", "dir/1"]],
    ["reverse=true&limit=2", ["中", "é"]],
    ["limit=2", ["a", "b"]],
  ])("?%s has the keys %j", async (query, keys) => {
    expect(await keysOf(query)).toEqual(keys);
  });

  test("keys_only leaves the values out", async () => {
    const { items } = await listed("start=b&end=c&keys_only");
    expect(items).toEqual([
      {
        key: "b",
        version: 1,
        create_revision: expect.any(Number) as number,
        mod_revision: expect.any(Number) as number,
      },
    ]);
  });

  test("returns binary keys and values as base64", async () => {
    const name = keyFromBytes(Uint8Array.of(0x78, 0x2f, 0xff, 0x2f, 0x01));
    const value = Uint8Array.of(0xfe);
    const put = { type: "put", key: name, value, conditions: [], returnPrevious: false } as const;
    await committed(encodeCommand(put));
    const { items } = await listed("prefix=x/");
    expect(items).toMatchObject([
      { key: "eC//LwE=", key_encoding: "base64", value: "/g==", encoding: "base64" },
    ]);
    const { prefixes } = await listed("prefix=x/&delimiter=/");
    expect(prefixes).toEqual([{ key: "eC//Lw==", encoding: "base64" }]);
    await committed(
      encodeCommand({ type: "delete", key: name, conditions: [], returnPrevious: false }),
    );
  });
});

/** Submits a command directly, for keys that a path cannot express. */
async function committed(command: Uint8Array): Promise<void> {
  const { revision } = node.store;
  node.node.submit([command], () => {});
  await eventually(() => expect(node.store.revision).toBe(revision + 1));
}

describe("delimiter", () => {
  test("groups keys into common prefixes, like S3", async () => {
    const body = await listed("delimiter=/");
    expect(body.items.map(({ key }) => key)).toEqual(["a", "b", "é", "中"]);
    expect(body).toMatchObject({ prefixes: ["dir/", "dir2/"], count: 6 });
    const below = await listed("prefix=dir/&delimiter=/");
    expect(below.items.map(({ key }) => key)).toEqual(["dir/1", "dir/2"]);
    expect(below).toMatchObject({ prefixes: ["dir/sub/"], count: 3 });
  });

  test.each(["", "&reverse"])("counts each prefix once towards the limit%s", async (reverse) => {
    const all = await pages(`delimiter=/&limit=1${reverse}`);
    const entries = all.flatMap(({ items, prefixes }) => [
      ...items.map(({ key }) => key),
      ...prefixes,
    ]);
    const want = ["a", "b", "dir/", "dir2/", "é", "中"];
    expect(entries).toEqual(reverse === "" ? want : want.reverse());
  });

  test("may have several characters, and matches only after the prefix", async () => {
    expect((await listed("delimiter=sub/")).prefixes).toEqual(["dir/sub/"]);
    expect((await listed("prefix=dir/sub/&delimiter=dir")).items).toHaveLength(2);
  });
});

describe("since, revision and count_only", () => {
  test("since returns only keys modified after that revision", async () => {
    const { headers } = await write("x/1", "v");
    await write("x/2", "v");
    const before = Number(headers["quorate-revision"]);
    expect(await keysOf(`since=${before}`)).toEqual(["x/2"]);
    expect(await keysOf(`since=${before - 1}&prefix=x/`)).toEqual(["x/1", "x/2"]);
    expect(await listed(`since=${before + 1}`)).toMatchObject({ items: [], count: 0 });
  });

  test("revision lists a past state", async () => {
    await write("x/1", "first");
    const { headers } = await write("x/1", "second");
    const revision = Number(headers["quorate-revision"]);
    await remove("x/1");
    expect(await listed(`prefix=x/&revision=${revision - 1}`)).toMatchObject({
      items: [{ key: "x/1", value: "first" }],
      revision: revision - 1,
    });
    expect(await keysOf(`prefix=x/&revision=${revision}`)).toEqual(["x/1"]);
    expect(await keysOf("prefix=x/")).toEqual([]);
    expect(await keysOf(`revision=${full}`)).toEqual(IN_ORDER);
  });

  test("count_only returns the count and no keys", async () => {
    const rest = { items: [], prefixes: [], cursor: null };
    const { revision } = node.store;
    expect(await listed("count_only")).toEqual({ ...rest, revision, count: 9 });
    expect(await listed("count_only&prefix=dir/&delimiter=/")).toMatchObject({ count: 3 });
    expect(await listed(`count_only&since=${full - 2}`)).toMatchObject({ count: 2 });
  });

  test("count is null if the list has several pages", async () => {
    const [first, ...more] = await pages("limit=5");
    expect(first?.count).toBeNull();
    expect(more.map(({ count }) => count)).toEqual([null]);
  });

  test.each(["revision", "since"])("a future %s fails with 400", async (name) => {
    const reply = await ask(`${name}=${node.store.revision + 1}`);
    expect(failureIn(reply)).toMatchObject({ status: 400, code: "REVISION_IN_FUTURE" });
  });
});

describe("a cursor", () => {
  test.each(["", "&reverse", "&prefix=dir", "&keys_only"])(
    "pages through the whole list%s",
    async (more) => {
      const whole = await keysOf(more.slice(1));
      for (const limit of [1, 2, 3, 4]) {
        const all = await pages(`limit=${limit}${more}`);
        expect(all.flatMap(({ items }) => items.map(({ key }) => key))).toEqual(whole);
        expect(all).toHaveLength(Math.ceil(whole.length / limit));
      }
    },
  );

  test("pins the revision of the first page", async () => {
    const first = await listed("limit=2&prefix=dir/");
    await write("dir/2", "changed");
    await write("dir/3", "new");
    await remove("dir/sub/1");
    const second = await listed(`prefix=dir/&cursor=${first.cursor}`);
    expect(second.revision).toBe(first.revision);
    expect(second.items.map(({ key }) => key)).toEqual(["dir/sub/1", "dir/sub/2"]);
    await remove("dir/3");
    await write("dir/sub/1", "of dir/sub/1");
  });

  test("accepts a different limit, but not a different revision", async () => {
    const { cursor, revision } = await listed("limit=2");
    expect(await keysOf(`limit=1&cursor=${cursor}&revision=${revision}`)).toEqual(["dir/1"]);
    const reply = await ask(`cursor=${cursor}&revision=${revision - 1}`);
    expect(failureIn(reply)).toMatchObject({ status: 400, code: "INVALID_PARAM" });
  });

  test.each(["prefix=d", "start=a", "end=z", "reverse", "delimiter=/", "since=1"])(
    "fails with 400 if reused with the different query %s",
    async (other) => {
      const { cursor } = await listed("limit=1");
      const error = errorIn(await ask(`${other}&cursor=${cursor}`));
      expect(error).toMatchObject({ code: "INVALID_PARAM" });
      expect(error.error).toMatch(/another list/);
    },
  );

  test("fails with 400 if any character is changed, removed or added", async () => {
    const cursor = (await listed("limit=1")).cursor ?? "";
    const changed = cursor
      .split("")
      .flatMap((letter, at) => [
        cursor.slice(0, at) + cursor.slice(at + 1),
        cursor.slice(0, at) + (letter === "A" ? "B" : "A") + cursor.slice(at + 1),
      ]);
    for (const each of ["", "x", `${cursor}A`, `${cursor}=`, `${cursor}%20`, ...changed]) {
      expect(failureIn(await ask(`cursor=${each}`)), each).toMatchObject({
        status: 400,
        code: "INVALID_PARAM",
      });
    }
  });
});

describe("the size limit of a page", () => {
  test("splits a list, and the cursor resumes after the split", async () => {
    const size = LIST_BYTES_MAX / 4;
    for (let i = 0; i < 6; i++) await write(`x/${i}`, "v".repeat(size));
    const all = await pages("prefix=x/");
    expect(all.map(({ items }) => items.length)).toEqual([3, 3]);
    expect(await keysOf("prefix=x/&keys_only")).toHaveLength(6);
  });
});

describe("invalid requests fail with 400 and an explanation", () => {
  test.each([
    ["limit=0", /from 1 to 1000/],
    ["limit=1001", /from 1 to 1000/],
    ["limit=-1", /from 1 to 1000/],
    ["limit=1&limit=2", /given twice/],
    ["limits=1", /unknown parameter "limits"/],
    ["prefix=a&start=b", /"prefix" and "start" cannot be used together/],
    ["prefix=a&end=b", /"prefix" and "end" cannot be used together/],
    ["count_only&limit=5", /"count_only" and "limit"/],
    ["count_only&reverse", /"count_only" and "reverse"/],
    ["count_only&keys_only", /"count_only" and "keys_only"/],
    ["count_only&cursor=x", /"count_only" and "cursor"/],
    ["delimiter=", /"delimiter" is invalid: it must not be empty/],
    ["end=", /"end" is invalid: it must not be empty/],
    ["since=5&revision=4", /"since" must not be greater/],
    ["since=x", /whole number/],
    ["reverse=maybe", /true or false/],
    ["prefix=%ff", /percent-encoding/],
    ["consistency=quick", /linearizable, lease or stale/],
    ["max_stale=1s", /consistency=stale/],
  ])("%s", async (query, text) => {
    const reply = await ask(query);
    expect(failureIn(reply)).toMatchObject({ status: 400, code: "INVALID_PARAM" });
    expect(errorIn(reply).error).toMatch(text);
  });

  test.each(["if-match", "if-none-match"])("%s, as lists have no ETag", async (name) => {
    const reply = await site.send("/v1/kv", { headers: { [name]: "*" } });
    expect(failureIn(reply)).toMatchObject({ status: 400, code: "INVALID_PARAM" });
  });
});

describe("HEAD", () => {
  test("of a key returns the headers of GET, without the body", async () => {
    const [get, head] = [
      await site.send("/v1/kv/a"),
      await site.send("/v1/kv/a", { method: "HEAD" }),
    ];
    expect(head).toMatchObject({ status: 200, text: "" });
    for (const name of ["etag", "quorate-version", "quorate-revision", "content-length"]) {
      expect(head.headers[name], name).toBe(get.headers[name]);
    }
    expect(await site.send("/keys/a/", { method: "HEAD" })).toMatchObject({
      status: 200,
      text: "",
    });
  });

  test("of a list has no body", async () => {
    const reply = await site.send("/v1/kv?count_only", { method: "HEAD" });
    expect(reply).toMatchObject({ status: 200, text: "" });
  });
});

describe("consistency", () => {
  test("a follower accepts the leader's cursor, and serves stale lists when cut off", async () => {
    const trio = await Lab.start(["n1", "n2", "n3"]);
    const [leader, follower] = [await trio.leader(), await trio.follower()];
    const sites = [leader, follower].map(({ id, service }) => {
      const front = new Site(id);
      front.gate.serve(service);
      return front;
    });
    const [first, second] = sites as [Site, Site];
    for (const each of ["a", "b", "c"]) {
      await first.send(`/v1/kv/${each}`, { method: "PUT", body: { value: each } });
    }
    const page = JSON.parse((await first.send("/v1/kv?limit=1")).text) as Body;
    const url = `/v1/kv?consistency=stale&cursor=${page.cursor}`;
    const rest = JSON.parse((await second.send(url)).text) as Body;
    expect(rest.items.map(({ key }) => key)).toEqual(["b", "c"]);
    const away = await second.send("/v1/kv", { headers: { "quorate-forward": "never" } });
    expect(away.status).toBe(307);
    trio.cut(follower.id);
    const cut = await second.send("/v1/kv?timeout=50ms");
    expect(cut.status).toBeGreaterThanOrEqual(503);
    expect((await second.send("/v1/kv?consistency=stale")).status).toBe(200);
    for (const each of sites) await each.close();
    await trio.close();
  });
});

describe("a compacted revision", () => {
  test("fails with 410, also through a cursor", async () => {
    const other = await Site.singleNode();
    const { store, node: raft } = other.node;
    for (const each of ["a", "b"]) {
      await other.site.send(`/v1/kv/${each}`, { method: "PUT", body: { value: each } });
    }
    const page = JSON.parse((await other.site.send("/v1/kv?limit=1")).text) as Body;
    await other.site.send("/v1/kv/c", { method: "PUT", body: { value: "c" } });
    const { revision } = store;
    raft.submit([encodeCommand({ type: "compact", revision })], () => {});
    await other.site.send("/v1/kv/d", { method: "PUT", body: { value: "d" } });
    for (const query of [`cursor=${page.cursor}`, `revision=${revision - 1}`]) {
      const reply = await other.site.send(`/v1/kv?${query}`);
      expect(failureIn(reply)).toMatchObject({ status: 410, code: "REVISION_COMPACTED" });
      expect(errorIn(reply).details).toEqual({ oldest: revision, current: revision + 1 });
    }
    await other.site.close();
    await other.lab.close();
  });
});

describe("a slow range read", () => {
  test("is aborted at its deadline, and later reads still work", async () => {
    const { service, store } = node;
    const range = queryForRange({ key: "" as Key, end: null });
    for (let i = 0; i < sized(8_000, 20_000); i++) {
      const put = { type: "put", key: keyFor(`x/${i}`), value: bytes("v") } as const;
      node.node.submit(
        [encodeCommand({ ...put, conditions: [], returnPrevious: false })],
        () => {},
      );
    }
    await listed(`min_revision=${store.revision}&limit=1`);
    const counts = Array.from({ length: 500 }, () =>
      service.reads.count(range, { ...stale(), ...within(5) }).then(
        () => "counted",
        (error: { readonly code: string }) => error.code,
      ),
    );
    expect(new Set(await Promise.all(counts))).toContain("READ_TIMEOUT");
    expect((await listed("limit=1")).items).toHaveLength(1);
  });
});

test("a cursor fits into a URL, even for the longest key", () => {
  const position = "k".repeat(4_097) as Key;
  const range = queryForRange({ key: "" as Key, end: null });
  expect(encodeCursor(range, { revision: Number.MAX_SAFE_INTEGER, position }).length).toBeLessThan(
    6_000,
  );
});
