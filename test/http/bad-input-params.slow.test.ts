/** Invalid query parameters, for every parameter of every route. */
import { afterAll, beforeAll, describe, test } from "vitest";
import { sampled } from "../support/sized.ts";
import { Refusals, WRONG } from "./refusals.ts";
import type { RequestOptions } from "./site.ts";

let refusals: Refusals;

beforeAll(async () => {
  refusals = await Refusals.start();
});

afterAll(() => refusals.close());

const { wholeNumber, duration, flag } = WRONG;
/** Invalid timeouts. A valid one is between 1 ms and a minute. */
const timeout = [...duration, "0s", "0ms", "0.9ms", "61s", "60001ms", "1.1m"];
const any = { timeout };
const reads = {
  ...any,
  consistency: ["", "strong", "leased", "STALE", "stale%20", "stale,linearizable", "null"],
  max_stale: [...duration, "86400001ms"],
  min_revision: wholeNumber,
};
const waits = { wait: [...duration, "61s", "60001ms"], since: wholeNumber };
const ttl = [
  "0",
  "-1",
  "0.05",
  "1e3",
  "Infinity",
  "NaN",
  "soon",
  "30s",
  "KEEP",
  "1,5",
  "9999999999",
];
/** Lease ids have 64 bits, so some numbers that are too large elsewhere are valid ids. */
const notLeases = wholeNumber.filter((text) => !/^9\d+$/.test(text));
const lease = ["", "0", "18446744073709551616", ...notLeases];
const writes = { ...any, version: wholeNumber, ttl: ["", "%201", ...ttl], lease };
const watches = {
  ...reads,
  since: wholeNumber,
  prev: flag,
  events: ["", ",", "PUT", "put;delete", "puts", "all"],
};

interface Route {
  readonly method: "GET" | "PUT" | "POST" | "DELETE";
  readonly path: string;
  /** The route's parameters, each with its invalid values. */
  readonly params: Readonly<Record<string, readonly string[]>>;
  /** A required parameter, which is added to every request. */
  readonly with?: string;
  readonly body?: RequestOptions["body"];
  readonly headers?: Readonly<Record<string, string>>;
}

const value = { value: "after" };
const events = { accept: "text/event-stream" };
const routes: readonly Route[] = [
  { method: "GET", path: "/keys/k/", params: { ...reads, ...waits, strict: flag } },
  { method: "GET", path: "/keys/k/", params: watches, headers: events },
  { method: "PUT", path: "/keys/k/", params: writes, body: value },
  { method: "POST", path: "/keys/k/", params: writes, body: value },
  { method: "DELETE", path: "/keys/k/", params: writes },
  {
    method: "GET",
    path: "/v1/kv/k",
    params: { ...reads, ...waits, raw: flag, revision: wholeNumber },
  },
  { method: "GET", path: "/v1/kv/k", params: watches, headers: events },
  { method: "PUT", path: "/v1/kv/k", params: { ...writes, prev: flag }, body: value },
  { method: "POST", path: "/v1/kv/k", params: { ...writes, prev: flag }, body: value },
  { method: "DELETE", path: "/v1/kv/k", params: { ...writes, prev: flag } },
  { method: "POST", path: "/v1/kv/n/increment", params: any, body: {} },
  {
    method: "GET",
    path: "/v1/kv",
    params: {
      ...reads,
      wait: waits.wait,
      end: [""],
      delimiter: [""],
      since: wholeNumber,
      revision: wholeNumber,
      limit: ["0", "1001", ...wholeNumber],
      cursor: ["", "x", "AAAA", "%00", "..%2F", "null"],
      reverse: flag,
      keys_only: flag,
      count_only: flag,
    },
  },
  {
    method: "DELETE",
    path: "/v1/kv",
    params: { ...any, prefix: [""], all: [...flag, "false", "0"] },
  },
  {
    method: "POST",
    path: "/v1/txn",
    params: { ...any, fail: ["", "200", "true", "409.0"] },
    body: {},
  },
  {
    method: "POST",
    path: "/v1/batch/get",
    params: { ...reads, revision: wholeNumber },
    body: { keys: ["k"] },
  },
  { method: "GET", path: "/v1/watch", with: "key=k", params: watches },
  { method: "POST", path: "/v1/leases", params: any, body: { ttl: 30 } },
  {
    method: "GET",
    path: "/v1/leases/7",
    with: "keys",
    params: { ...any, limit: ["0", "1001", ...wholeNumber], cursor: ["", "x", "%00", "..%2F"] },
  },
  { method: "GET", path: "/v1/leases/7", params: { keys: flag, limit: ["1"], cursor: ["AAAA"] } },
  { method: "PUT", path: "/v1/leases/7", params: any },
  { method: "DELETE", path: "/v1/leases/7", params: any },
  { method: "GET", path: "/v1/locks/l", params: any },
  { method: "POST", path: "/v1/locks/l", params: any, body: { owner: "a", ttl: 30 } },
  { method: "PUT", path: "/v1/locks/l", params: any, body: { token: 1, ttl: 30 } },
  { method: "DELETE", path: "/v1/locks/l", params: { ...any, token: wholeNumber } },
  { method: "GET", path: "/livez", params: {} },
  { method: "GET", path: "/readyz", params: { verbose: flag } },
  { method: "GET", path: "/version", params: {} },
  { method: "GET", path: "/v1/status", params: {} },
];

/** Parameters that no route accepts. */
const unknown = ["unknown=1", "=1", "__proto__=1", "constructor=1", "%00=1", "timeout%20=1s"];
const unreadable = ["%ff=1", "%zz=1", "unknown=%", "%ED%A0%80=1"];

describe.each(routes)("$method $path $headers", (route) => {
  const { method, path, params, headers = {}, body } = route;
  const options: RequestOptions = { method, headers, ...(body !== undefined && { body }) };

  async function refuse(query: string): Promise<void> {
    const whole = [route.with, query].filter((part) => part !== undefined).join("&");
    await refusals.expect(`${path}?${whole}`, options, { code: "INVALID_PARAM" });
  }

  test.each(Object.entries(params))("%s: invalid values are rejected", async (name, values) => {
    // max_stale is valid only for stale reads.
    const before = name === "max_stale" ? "consistency=stale&" : "";
    // Routes share the lists in WRONG, so each route tests only a sample.
    const isShared = (wrong: string) => Object.values(WRONG).flat().includes(wrong);
    const shared = sampled(values.filter(isShared), 3, routes.indexOf(route));
    const tried = [...values.filter((wrong) => !isShared(wrong)), ...shared];
    for (const wrong of tried) await refuse(`${before}${name}=${wrong}`);
  });

  test("uppercase or truncated parameter names are rejected", async () => {
    for (const name of Object.keys(params)) {
      await refuse(`${name.toUpperCase()}=1`);
      await refuse(`${name.slice(0, -1)}=1`);
    }
  });

  test("repeated parameters are rejected", async () => {
    for (const name of Object.keys(params)) {
      await refuse(`${name}=1&${name}=1`);
      await refuse(`${name}=1&%${name.charCodeAt(0).toString(16)}${name.slice(1)}=2`);
    }
  });

  test("unknown or malformed parameters are rejected", async () => {
    for (const query of [...unknown, ...unreadable]) await refuse(query);
  });
});

describe("conflicting or incomplete parameters are rejected", () => {
  test.each([
    ["GET", "/keys/k/?max_stale=1s"],
    ["GET", "/v1/kv/k?revision=1&since=1"],
    ["GET", "/v1/kv/k?revision=1&wait=1s"],
    ["GET", "/v1/kv?prefix=a&start=b"],
    ["GET", "/v1/kv?prefix=a&end=b"],
    ["GET", "/v1/kv?since=2&revision=1"],
    ["GET", "/v1/kv?count_only&limit=1"],
    ["GET", "/v1/kv?count_only&reverse"],
    ["GET", "/v1/kv?count_only&keys_only"],
    ["GET", "/v1/watch"],
    ["GET", "/v1/watch?key=k&prefix=k"],
    ["GET", "/v1/watch?key=k&initial&since=1"],
    ["DELETE", "/v1/kv"],
    ["DELETE", "/v1/kv?prefix=k&all"],
    ["DELETE", "/keys/k/?ttl=30"],
    ["DELETE", "/keys/k/?lease=1"],
    ["DELETE", "/v1/locks/l"],
  ] as const)("%s %s", async (method, path) => {
    await refusals.expect(path, { method }, { code: "INVALID_PARAM" });
  });

  test.each(["version=1", "ttl=30", "lease=1"])(
    "%s in the query and in the body",
    async (query) => {
      const [name = "", number] = query.split("=");
      const body = { value: "after", [name]: Number(number) };
      for (const path of ["/keys/k/", "/v1/kv/k"]) {
        await refusals.expect(
          `${path}?${query}`,
          { method: "PUT", body },
          { code: "INVALID_PARAM" },
        );
      }
    },
  );
});
