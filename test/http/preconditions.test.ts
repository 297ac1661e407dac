/** Conditional writes and reads, at both `/keys` and `/v1/kv`. */
import { afterAll, beforeAll, beforeEach, describe, expect, test } from "vitest";
import { must } from "../../src/lib/assert.ts";
import type { Lab } from "../service/lab.ts";
import { errorIn, type Reply, Site } from "./site.ts";

let site: Site;
let lab: Lab;
let count = 0;
let key: string;

beforeAll(async () => {
  ({ site, lab } = await Site.singleNode());
});

beforeEach(() => {
  key = `key-${++count}`;
});

afterAll(async () => {
  await site.close();
  await lab.close();
});

/** A condition and its expected results. `now` in a header stands for the current ETag. */
interface Case {
  readonly name: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly query?: string;
  /** The expected status if the key is at version 2, and if it is missing. */
  readonly there: number;
  readonly missing: number;
  /** The error code, if it is not the default for the status. */
  readonly code?: string;
}

const CODES: Readonly<Record<number, string>> = {
  404: "KEY_NOT_FOUND",
  409: "VERSION_MISMATCH",
  412: "PRECONDITION_FAILED",
};

const cases: readonly Case[] = [
  { name: "If-Match, current", headers: { "if-match": '"now"' }, there: 200, missing: 412 },
  { name: "If-Match, outdated", headers: { "if-match": '"1"' }, there: 412, missing: 412 },
  { name: "If-Match *", headers: { "if-match": "*" }, there: 200, missing: 412 },
  { name: "If-None-Match *", headers: { "if-none-match": "*" }, there: 412, missing: 200 },
  {
    name: "If-None-Match current",
    headers: { "if-none-match": '"now"' },
    there: 412,
    missing: 200,
  },
  { name: "If-None-Match outdated", headers: { "if-none-match": '"1"' }, there: 200, missing: 200 },
  { name: "version=2", query: "version=2", there: 200, missing: 404 },
  { name: "version=1", query: "version=1", there: 409, missing: 404 },
  { name: "version=3", query: "version=3", there: 409, missing: 404 },
  { name: "version=0", query: "version=0", there: 409, missing: 200 },
  {
    name: "If-Match and version both match",
    headers: { "if-match": '"now"' },
    query: "version=2",
    there: 200,
    missing: 412,
  },
  {
    name: "If-Match matches, but version does not",
    headers: { "if-match": '"now"' },
    query: "version=1",
    there: 409,
    missing: 412,
  },
  {
    name: "version matches, but If-Match does not",
    headers: { "if-match": '"1"' },
    query: "version=2",
    there: 412,
    missing: 412,
  },
];

const writes = [
  { prefix: "/keys/", method: "PUT" },
  { prefix: "/keys/", method: "POST" },
  { prefix: "/keys/", method: "DELETE" },
  { prefix: "/v1/kv/", method: "PUT" },
  { prefix: "/v1/kv/", method: "DELETE" },
] as const;

/** Sets up the key in the given state, and returns its mod revision. */
async function prepare(state: "there" | "missing"): Promise<number> {
  if (state === "missing") return 0;
  await site.send(`/keys/${key}/`, { method: "PUT", body: { value: "1" } });
  const reply = await site.send(`/keys/${key}/`, { method: "PUT", body: { value: "2" } });
  return Number(reply.headers["quorate-revision"]);
}

describe.each(writes)("$method $prefix", ({ prefix, method }) => {
  describe.each(["there", "missing"] as const)("when the key is %s", (state) => {
    test.each(cases)("$name", async (about) => {
      const revision = await prepare(state);
      const headers = Object.fromEntries(
        Object.entries(about.headers ?? {}).map(([name, value]) => [
          name,
          value.replace("now", String(state === "there" ? revision : 999_999)),
        ]),
      );
      const reply = await site.send(`${prefix}${key}?${about.query ?? ""}`, {
        method,
        headers,
        ...(method !== "DELETE" && { body: { value: "3" } }),
      });
      const status = about[state];
      if (status === 200) expect(reply.status).toBeLessThan(300);
      else await expectRefused(reply, { status, revision });
    });
  });
});

async function expectRefused(reply: Reply, about: { status: number; revision: number }) {
  const { status, revision } = about;
  expect(reply.status).toBe(status);
  const { code, outcome, details } = errorIn(reply);
  expect({ code, outcome }).toEqual({ code: CODES[status], outcome: "not_applied" });
  // The details give the client what it needs to retry.
  const version = revision === 0 ? 0 : 2;
  expect(details).toMatchObject({ version, mod_revision: revision });
  const now = await site.send(`/keys/${key}/`);
  expect(now.headers["quorate-version"]).toBe(String(version));
  expect(now.text).toBe(revision === 0 ? '{"value":""}' : '{"value":"2"}');
}

describe("reads", () => {
  test.each(["/keys/", "/v1/kv/"])("%s: a mismatched If-Match returns 412", async (prefix) => {
    const revision = await prepare("there");
    const ask = (tag: string) => site.send(prefix + key, { headers: { "if-match": tag } });
    expect((await ask(`"${revision}"`)).status).toBe(200);
    expect((await ask("*")).status).toBe(200);
    const failed = await ask('"1"');
    expect(failed.status).toBe(412);
    expect(errorIn(failed)).toMatchObject({
      code: "PRECONDITION_FAILED",
      details: { version: 2, mod_revision: revision },
    });
  });
});

test.each(["GET", "DELETE"] as const)("a failed If-Match of %s names the ETag", async (method) => {
  const revision = await prepare("there");
  const reply = await site.send(`/keys/${key}/`, { method, headers: { "if-match": '"1"' } });
  expect(errorIn(reply).error).toContain(`the key has the ETag "${revision}"`);
});

test("a weak If-None-Match is compared like a strong one", async () => {
  await prepare("there");
  const url = `/keys/${key}/`;
  const weak = { "if-none-match": `W/${(await site.send(url)).headers["etag"]}` };
  expect((await site.send(url, { headers: weak })).status).toBe(304);
  expect((await site.send(url, { method: "DELETE", headers: weak })).status).toBe(412);
  expect((await site.send(url, { headers: { "if-none-match": 'W/"1"' } })).status).toBe(200);
});

test.each([
  ["if-match", 'W/"2"'],
  ["if-match", "2"],
  ["if-match", '"0"'],
  ["if-none-match", '"0"'],
  ["if-match", '"2", "3"'],
  ["if-none-match", '"two"'],
  ["if-match", ""],
  ["if-match", '"99999999999999999999"'],
])("the invalid condition %s: %s is rejected and changes nothing", async (name, tag) => {
  await prepare("there");
  const requests = [
    { method: "PUT", body: { value: "3" } },
    { method: "DELETE" },
    { method: "GET" },
  ] as const;
  for (const options of requests) {
    const reply = await site.send(`/keys/${key}/`, { ...options, headers: { [name]: tag } });
    expect(reply.status).toBe(400);
    expect(errorIn(reply).code).toBe("INVALID_PARAM");
  }
  expect((await site.send(`/keys/${key}/`)).text).toBe('{"value":"2"}');
});

test("exactly one of many concurrent conditional writes succeeds", async () => {
  const race = async (query: string) => {
    const replies = await Promise.all(
      Array.from({ length: 20 }, (_, at) =>
        site.send(`/keys/${key}/?${query}`, { method: "PUT", body: { value: String(at) } }),
      ),
    );
    const winner = replies.findIndex(({ status }) => status === 200);
    expect(replies.filter(({ status }) => status === 409)).toHaveLength(19);
    const now = await site.send(`/keys/${key}/`);
    expect(now.text).toBe(must(replies[winner], "a winner").text);
  };
  await race("version=0");
  await race("version=1");
});
