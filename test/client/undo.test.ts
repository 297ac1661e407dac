/** The steps of an undo, against a real node, while other clients interfere. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { keysAt, stepsBetween } from "../../src/client/undo/undo.ts";
import { exceedsBatch, transactionOf } from "../../src/client/undo/undo-transactions.ts";
import { applySteps } from "../../src/client/undo/undo-writes.ts";
import { LONG_TXN_LENGTH_MAX } from "../../src/core/kv/commands/operation.ts";
import { JSON_BODY_BYTES_MAX } from "../../src/http/limits.ts";
import { Prng } from "../../src/lib/random.ts";
import { Site } from "../http/site.ts";

let started: Awaited<ReturnType<typeof Site.singleNode>>;

beforeAll(async () => {
  started = await Site.singleNode();
});

afterAll(async () => {
  await started.site.close();
  await started.lab.close();
});

async function send(method, path: string, body?: object) {
  const { status, text } = await started.site.send(path, { method, ...(body && { body }) });
  const json = JSON.parse(text);
  if (status >= 300) throw Object.assign(new Error(json.error), { code: json.code, status });
  return json;
}

const now = () => started.node.store.revision;
const put = (key: string, value: string, more = {}) =>
  send("PUT", `/v1/kv/${key}`, { value, ...more });
const named = (key: string) => ({ key: btoa(key), key_encoding: "base64" });

function plan(prefix: string, revision: number) {
  const at = (each: number) => keysAt(send, { prefix, revision: each });
  return Array.fromAsync(stepsBetween(at(revision), at(now())));
}

async function apply(steps) {
  const outcomes = await Array.fromAsync(applySteps({ send }, () => steps));
  return outcomes.map(({ step, result }) => `${step.key} ${result}`);
}

async function contents(prefix: string, revision = now()) {
  const keys = await Array.fromAsync(keysAt(send, { prefix, revision }));
  return keys.map(({ key, value, lease }) => ({ key, value, lease: lease?.id ?? null }));
}

async function fill(prefix: string, count: number): Promise<void> {
  for (let from = 0; from < count; from += 100) {
    const keys = Array.from({ length: 100 }, (_, at) => `${prefix}${from + at}`);
    await send("POST", "/v1/txn", { success: keys.map((key) => ({ put: { key, value: key } })) });
  }
}

test("a long text outside ASCII is read as its exact bytes", async () => {
  const text = "\ufeffпривет, 👍 ".repeat(5_000);
  await put("text/long", text);
  expect(await contents("text/")).toMatchObject([{ value: Buffer.from(text).toString("latin1") }]);
});

test("undo restores any earlier revision, with binary data and after earlier undos", async () => {
  const random = new Prng("undo");
  const pick = (items) => items[random.below(items.length)];
  const parts = ["", "a", "/", "\0", "\xff", "\xc3\xa9", "\xf0\x9f\x98\x80", "\xef\xbb\xbf", "+"];
  const text = () => pick(parts) + pick(parts);
  const revisions = [now()];
  for (let round = 0; round < 60; round++) {
    const key = named(`r\xfe${text()}`);
    const written = { put: { ...key, value: btoa(text()), encoding: "base64" } };
    await send("POST", "/v1/txn", { success: [pick([written, written, { delete: key }])] });
    revisions.push(now());
    if (round % 5 !== 4) continue;
    const target = pick(revisions);
    await apply(await plan("r\xfe", target));
    expect(await contents("r\xfe")).toEqual(await contents("r\xfe", target));
    expect(await plan("r\xfe", target)).toEqual([]);
  }
});

test("keys modified after planning are skipped and reported, and the rest restored", async () => {
  await fill("c/", 200);
  const good = now();
  await send("DELETE", "/v1/kv?prefix=c/1");
  await put("c/2", "wrong");
  await put("c/new", "wrong");
  const steps = await plan("c/", good);
  for (const key of ["c/150", "c/2", "c/new"]) await put(key, "newer");
  const before = now();
  const outcomes = await apply(steps);
  expect(now()).toBe(before + 1);
  const notDone = outcomes.filter((line) => !line.endsWith("done"));
  expect(notDone.toSorted()).toEqual(["c/150 changed", "c/2 changed", "c/new changed"]);
  const newer = (await contents("c/")).filter(({ key, value }) => key !== value);
  expect(newer.map(({ value }) => value)).toEqual(["newer", "newer", "newer"]);
  expect(await contents("c/")).toHaveLength(201);
});

test("an undo beside constant writes to its keys ends in batches", async () => {
  await fill("busy/", 1_000);
  const good = now();
  await send("DELETE", "/v1/kv?prefix=busy/");
  let conflicts = 0;
  // A colleague writes during each transaction that is longer than a batch.
  const racing = async (method, path, body) => {
    if (body.compare?.length > 128) await put(`busy/${conflicts++}`, "theirs");
    return send(method, path, body);
  };
  const steps = await plan("busy/", good);
  const outcomes = await Array.fromAsync(applySteps({ send: racing }, () => steps));
  expect(conflicts).toBeLessThan(10);
  expect(outcomes.filter(({ result }) => result === "done")).toHaveLength(1_000 - conflicts);
});

test("after a failure between two batches, the next run writes only what remains", async () => {
  await fill("i/", 1_100);
  const good = now();
  await send("DELETE", "/v1/kv?prefix=i/");
  const lossy = (...request) => send(...request).then(() => Promise.reject(new Error("lost")));
  const steps = await plan("i/", good);
  const outcomes = applySteps({ send: lossy }, () => steps, { isAtomic: false });
  await expect(Array.fromAsync(outcomes)).rejects.toThrow("lost");
  expect(await apply(await plan("i/", good))).toHaveLength(1_100 - 128);
  expect(await contents("i/")).toEqual(await contents("i/", good));
});

test("undo reattaches keys to live leases, and skips keys whose lease has ended", async () => {
  const ids = { alive: "18446744073709551000", before: 2, during: 3 };
  for (const [name, id] of Object.entries(ids)) {
    await send("POST", "/v1/leases", { id, ttl: 600 });
    await put(`l/${name}`, "v", { lease: id });
  }
  for (const key of ["l/ttl-deleted", "l/ttl-kept"]) await put(key, "v", { ttl: 600 });
  await put("l/plain", "v");
  const good = now();
  for (const name of ["alive", "during", "ttl-deleted"]) await send("DELETE", `/v1/kv/l/${name}`);
  await send("DELETE", "/v1/leases/2");
  await put("l/ttl-kept", "wrong", { ttl: "keep" });
  await put("l/plain", "v", { ttl: 600 });
  const steps = await plan("l/", good);
  await send("DELETE", "/v1/leases/3");
  const before = now();
  const skipped = (await apply(steps)).filter((line) => !line.endsWith("done")).toSorted();
  expect(skipped).toEqual(["before", "during"].map((n) => `l/${n} lease_ended`));
  expect(now()).toBe(before + 1);
  expect(await contents("l/")).toEqual([
    { key: "l/alive", value: "v", lease: ids.alive },
    { key: "l/plain", value: "v", lease: null },
    { key: "l/ttl-deleted", value: "v", lease: expect.any(Number) },
    { key: "l/ttl-kept", value: "v", lease: expect.any(Number) },
  ]);
});

test("a TTL keeps running while its key is deleted", async () => {
  await put("e/long", "v", { ttl: 600 });
  const good = now() + 1;
  await put("e/short", "v", { ttl: 0.3 });
  await send("DELETE", "/v1/kv?prefix=e/");
  const past = () => send("GET", `/v1/kv/e/long?revision=${good}`);
  const { lease_ended, ttl_ms } = await past();
  expect(lease_ended).toBe(true);
  // TTLs run on cluster time, which stops while the process is paused.
  await expect.poll(async () => (await past()).ttl_ms).toBeLessThan(ttl_ms - 400);
  expect(await apply(await plan("e/", good))).toEqual(["e/short lease_ended", "e/long done"]);
  expect((await send("GET", "/v1/kv/e/long")).ttl_ms).toBeGreaterThan(500_000);
});

test("the quotas on a key or prefix are those that can refuse a write to it", async () => {
  for (const prefix of ["p/a/x/", "p/b/"]) await send("PUT", "/v1/quotas", { prefix, max_keys: 5 });
  await send("PUT", "/v1/quotas", { prefix: "p/", each_child: true, max_keys: 9 });
  for (const key of ["p/a/1", "p/b/1", "p/b/2"]) await put(key, "v");
  const listed = async (query: string) => {
    const { quotas } = await send("GET", `/v1/quotas?${query}`);
    return quotas.map((each) => `${each.prefix} ${each.each_child} ${each.keys}`);
  };
  expect(await listed("prefix=p/a/")).toEqual(["p/a/ false 1", "p/a/x/ false 0"]);
  expect(await listed("key=p/a/")).toEqual(["p/a/ false 1"]);
  expect(await listed("prefix=p/b")).toEqual(["p/ true 2", "p/b/ false 2"]);
});

test("a value above the node's limit is reported, and does not stop the others", async () => {
  const step = { action: "create", modRevision: 0, lease: null, bytes: 1, currentBytes: 0 };
  const steps = [
    { ...step, key: "t/first", value: "x" },
    { ...step, key: "t/large", value: "x".repeat(1024 * 1024 + 1) },
    { ...step, key: "t/last", value: "x" },
  ];
  const before = now();
  expect(await apply(steps)).toEqual(["t/large too_large", "t/first done", "t/last done"]);
  expect(now()).toBe(before + 1);
});

const creations = (prefix: string, count: number, bytes: number) =>
  Array.from({ length: count }, (_, at) => {
    const step = { action: "create", modRevision: 0, lease: null, bytes, currentBytes: 0 };
    return { ...step, key: `${prefix}${at}`, value: "x".repeat(bytes) };
  });

/** The number of steps in each transaction that succeeds, if a body may have `bodyBytesMax`. */
async function transactionLengths(steps, bodyBytesMax = Number.POSITIVE_INFINITY) {
  const lengths: number[] = [];
  const accept = async (_method, _path, body) => {
    if (JSON.stringify(body).length > bodyBytesMax) {
      throw Object.assign(new Error("too large"), { status: 413 });
    }
    const isDryRun = body.compare[0].mod_revision > 0;
    if (!isDryRun) lengths.push(body.success.length);
    return { succeeded: !isDryRun, revision: lengths.length };
  };
  await Array.fromAsync(applySteps({ send: accept }, () => steps));
  return lengths;
}

test("steps are one transaction up to the node's limits, and small ones beyond", async () => {
  expect(await transactionLengths(creations("k", LONG_TXN_LENGTH_MAX, 400))).toEqual([10_000]);
  const batches = await transactionLengths(creations("k", LONG_TXN_LENGTH_MAX + 1, 1));
  expect(batches).toEqual([...Array(78).fill(128), 17]);
  expect(await transactionLengths(creations("k", 30, 500_000))).toEqual(Array(15).fill(2));
  const steps = creations("b/", 7, 890_000);
  const spareBytes = JSON_BODY_BYTES_MAX - JSON.stringify(transactionOf(steps)).length;
  // Base64 needs four characters for three bytes.
  steps[0].value += "x".repeat(Math.floor(spareBytes / 4) * 3);
  const larger = steps.with(0, { ...steps[0], value: `${steps[0].value}xxx` });
  expect(await transactionLengths(larger)).toEqual(Array(7).fill(1));
  const before = now();
  await apply(steps);
  expect(now()).toBe(before + 1);
});

test.each([0, 1, 2, 3])("a transaction with %i bytes beyond a batch is measured", (extra) => {
  const half = 512 * 1024;
  // Each key has two bytes.
  const steps = [...creations("a", 1, half - 2), ...creations("b", 1, half - 2 + extra)];
  const body = transactionOf(steps) as object;
  expect(exceedsBatch(body)).toBe(extra > 0);
});

test("a skipped key does not count towards the transaction", async () => {
  const [first, ...others] = creations("k", LONG_TXN_LENGTH_MAX + 1, 1);
  const skipped = { ...first, action: "skip", reason: "lock" };
  expect(await transactionLengths([skipped, ...others])).toEqual([10_000]);
});

test("a transaction that a proxy refuses as too large is divided", async () => {
  expect(await transactionLengths(creations("k", 8, 300_000), 1024 * 1024)).toEqual([2, 2, 2, 2]);
});

test("the undo module is served to the console as plain JavaScript", async () => {
  const { text } = await started.site.send("/ui/undo-writes.js");
  const served = await import(`data:text/javascript,${encodeURIComponent(text)}`);
  expect(served.applySteps).toBeTypeOf("function");
  expect(text).not.toMatch(/^import /m);
});
