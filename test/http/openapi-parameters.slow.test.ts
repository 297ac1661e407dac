/** The server accepts exactly the parameters, headers and bodies in the OpenAPI document. */
import { afterAll, beforeAll, beforeEach, describe, expect, test } from "vitest";
import type { z } from "zod";
import { OPERATIONS } from "../../dev/openapi/document.ts";
import { REQUEST_HEADERS, type RequestHeader } from "../../src/http/headers.ts";
import type { Lab } from "../service/lab.ts";
import { sampled } from "../support/sized.ts";
import { described, operation } from "./openapi-check.ts";
import { errorIn, type RequestOptions, Site } from "./site.ts";

let site: Site;
let lab: Lab;

beforeAll(async () => {
  ({ site, lab } = await Site.singleNode());
});

beforeEach(async () => {
  await site.send("/v1/kv/k", { method: "PUT", body: { value: "1" } });
});

afterAll(async () => {
  await site.close();
  await lab.close();
});

/** A valid value for each parameter. */
const VALUES: Readonly<Record<string, string>> = {
  all: "true",
  at: "2026-05-04T14:05:00Z",
  consistency: "stale",
  count_only: "true",
  cursor: "none",
  delimiter: "/",
  end: "z",
  events: "put,delete",
  fail: "409",
  initial: "true",
  key: "k",
  keys: "true",
  keys_only: "true",
  lease: "1",
  limit: "10",
  max_stale: "1s",
  min_revision: "1",
  prefix: "k",
  prev: "true",
  raw: "true",
  reverse: "true",
  revision: "1",
  revisions: "1,2",
  since: "1",
  start: "a",
  strict: "true",
  timeout: "2s",
  token: "1",
  ttl: "60",
  verbose: "true",
  version: "1",
  wait: "1ms",
};

const NOT_KNOWN = /unknown parameter/;
const nonStreaming = described.filter(({ operation: { isStream } }) => isStream === undefined);

function upper(method: string): NonNullable<RequestOptions["method"]> {
  return method.toUpperCase() as NonNullable<RequestOptions["method"]>;
}

describe.each(nonStreaming)("$name", ({ operation: { query, example, path }, method }) => {
  const [url = ""] = example.url.split("?");
  const options = {
    method: upper(method),
    ...(example.body !== undefined && { body: example.body }),
  };

  test("accepts every documented parameter", async () => {
    for (const name of Object.keys(query.shape)) {
      const { text } = await site.send(`${url}?${name}=${VALUES[name]}`, options);
      expect(text, `${path} ?${name}=`).not.toMatch(NOT_KNOWN);
    }
  });

  test("rejects undocumented parameters", async () => {
    const others = Object.keys(VALUES).filter((name) => !Object.hasOwn(query.shape, name));
    const names = [...others, "Timeout", "__proto__", "constructor"];
    for (const name of sampled(names, 4, path.length)) {
      const reply = await site.send(`${url}?${name}=${VALUES[name] ?? "1"}`, options);
      expect(reply.status, `${path} ?${name}=`).toBe(400);
      if (method === "head") continue;
      expect(errorIn(reply)).toMatchObject({ code: "INVALID_PARAM" });
      expect(reply.text).toMatch(NOT_KNOWN);
    }
  });
});

describe.each(["getValue", "getKey", "watch"])("%s with events", (id) => {
  const { query, watch, path } = operation(id);
  const parameters = Object.keys((watch?.query ?? query).shape);
  const url = path.replace("{key}", "k");

  test("rejects undocumented parameters", async () => {
    const headers = { accept: "text/event-stream" };
    const others = Object.keys(VALUES).filter((name) => !parameters.includes(name));
    for (const name of others) {
      const reply = await site.send(`${url}?${name}=${VALUES[name]}`, { headers });
      expect(errorIn(reply)).toMatchObject({ code: "INVALID_PARAM" });
      expect(reply.text).toMatch(NOT_KNOWN);
    }
  });

  test("accepts every documented parameter", async () => {
    const headers = { accept: "text/event-stream" };
    for (const name of parameters) {
      // Add an unknown parameter, so that no stream starts.
      const reply = await site.send(`${url}?${name}=${VALUES[name]}&other=1`, { headers });
      expect(errorIn(reply).error).toBe('unknown parameter "other"');
    }
  });
});

/** For each header, a request whose response proves that the header was read. */
const EFFECTS: Readonly<Record<RequestHeader, RequestOptions & { url: string; status: number }>> = {
  "If-Match": { url: "/v1/kv/k", status: 412, headers: { "if-match": '"999"' } },
  "If-None-Match": { url: "/v1/kv/k", status: 304, headers: { "if-none-match": "*" } },
  "Idempotency-Key": {
    url: "/v1/kv/k",
    method: "PUT",
    body: { value: "1" },
    status: 400,
    headers: { "idempotency-key": "two words" },
  },
  "Last-Event-ID": {
    url: "/v1/watch?prefix=k",
    status: 400,
    headers: { "last-event-id": "none" },
  },
  Accept: { url: "/v1/kv?prefix=k", status: 406, headers: { accept: "text/event-stream" } },
  Prefer: { url: "/v1/kv?prefix=k&since=9999", status: 304, headers: { prefer: "wait=1" } },
  "Quorate-Confirm": { url: "/v1/cluster", status: 400, headers: { "quorate-confirm": "yes" } },
  "Quorate-Forward": { url: "/v1/kv/k", status: 400, headers: { "quorate-forward": "always" } },
  "Quorate-Keep-Place": {
    url: "/v1/locks/l",
    method: "POST",
    body: { ttl: 1 },
    status: 400,
    headers: { "quorate-keep-place": "always" },
  },
  "Quorate-Timeout-Ms": { url: "/v1/kv/k", status: 400, headers: { "quorate-timeout-ms": "0" } },
  "Request-Id": { url: "/v1/kv/k", status: 200, headers: { "request-id": "mine" } },
};

test.each(Object.keys(REQUEST_HEADERS) as RequestHeader[])(
  "the documented header %s takes effect",
  async (name) => {
    const { url, status, ...options } = EFFECTS[name];
    const reply = await site.send(url, options);
    expect(reply.status).toBe(status);
    if (name === "Request-Id") expect(reply.headers["request-id"]).toBe("mine");
  },
);

describe("each operation validates its documented headers", () => {
  const checked = ["If-Match", "Idempotency-Key", "Quorate-Forward", "Quorate-Timeout-Ms"] as const;
  const bad = { "If-Match": "x", "Idempotency-Key": "two words", "Quorate-Forward": "x" };

  test.each(nonStreaming.filter(({ method }) => method !== "head"))("$name", async (one) => {
    const { example, headers: names } = one.operation;
    const { url, body } = example;
    for (const name of checked.filter((header) => names.includes(header))) {
      const headers = { [name]: { ...bad, "Quorate-Timeout-Ms": "0" }[name] };
      const reply = await site.send(url, {
        method: upper(one.method),
        headers,
        ...(body !== undefined && { body }),
      });
      expect(`${name} ${errorIn(reply).code}`).toBe(`${name} INVALID_PARAM`);
    }
  });
});

/** Values to try in every field. The schema and the server must agree on each. */
const FIELD_VALUES: readonly unknown[] = [
  "text",
  "",
  "keep",
  "1",
  "1.5",
  "0",
  "1e3",
  "5s",
  "utf8",
  "base64",
  0,
  1,
  1.5,
  -1,
  99,
  1e30,
  null,
  true,
  [],
  ["k"],
  [""],
  [1],
  [{ key: "k" }],
  [{ key: "k", more: 1 }],
  [{ get: { key: "k" } }],
  [{ key: "k", version: 1 }],
  {},
];

/** Values to skip, because the server has rules for them that the schema cannot express. */
const SKIPPED_VALUES: Readonly<Record<string, readonly unknown[]>> = {
  "takeLock.wait": ["text", "", "keep", "1", "1.5", "0", "1e3", "utf8", "base64"],
  // A compare needs a target, and this one has none.
  "transact.compare": [[{ key: "k" }]],
  "putValue.ttl": ["0"],
  "putKey.ttl": ["0"],
  "grantLease.ttl": ["0"],
  // The schema cannot express valid peer URLs, or that the changes must not be empty.
  "addMember.peer_url": ["text", "", "keep", "1", "1.5", "0", "1e3", "5s", "utf8", "base64"],
  "changeMembers.add": [[]],
  // A permission names a key, a prefix or a range.
  "patchRole.revoke": [{}],
  "takeLock.ttl": ["0"],
  "renewLock.ttl": ["0"],
};

const withFields = OPERATIONS.filter(({ body }) => body !== undefined).map(({ id }) => id);

describe.each(withFields)("the body of %s", (id) => {
  const { example, methods, ...declared } = operation(id);
  const schema = declared.body as z.ZodObject;
  const ask = (body: Readonly<Record<string, unknown>>) =>
    site.send(example.url, { method: upper(methods[0]), body });

  test("accepts its example", () => {
    expect(schema.safeParse(example.body ?? {}).success).toBe(true);
  });

  test("rejects exactly the field values that the schema rejects", async () => {
    for (const name of Object.keys(schema.shape)) {
      const finer = (SKIPPED_VALUES[`${id}.${name}`] ?? []).map((one) => JSON.stringify(one));
      const values = FIELD_VALUES.filter((one) => !finer.includes(JSON.stringify(one)));
      // Hashing makes valid passwords slow, so only a sample of them is tried.
      const isCheap = (value: unknown) =>
        name !== "password" || typeof value !== "string" || !value;
      const hashed = values.filter((value) => !isCheap(value));
      for (const value of [...values.filter(isCheap), ...sampled(hashed, hashed.length)]) {
        // A patch either grants or revokes.
        const body = { ...(name !== "revoke" && example.body), [name]: value };
        const reply = await ask(body);
        const isRefused = reply.status === 400;
        expect(
          `${name}=${JSON.stringify(value)} refused: ${isRefused} ${isRefused ? reply.text : ""}`,
        ).toMatch(`refused: ${!schema.safeParse(body).success}`);
      }
    }
  });

  test("rejects unknown fields", async () => {
    for (const name of ["more", "Value", "constructor"]) {
      const reply = await ask({ ...example.body, [name]: 1 });
      expect(errorIn(reply)).toMatchObject({ code: "INVALID_PARAM" });
    }
  });
});
