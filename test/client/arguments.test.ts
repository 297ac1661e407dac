/** No argument of the client is silently dropped, or read as something else. */
import { inspect } from "node:util";
import { runInNewContext } from "node:vm";
import { beforeEach, describe, expect, onTestFinished, test } from "vitest";
import { entryFromJson } from "../../src/client/values.ts";
import { QuorateClient } from "../../src/client/index.ts";
import {
  CALLS,
  CLIENT_OPTIONS,
  METHODS_WITHOUT_ARGUMENTS,
  unknownFieldsOf,
  validOf,
  variantsOf,
  variantsOfParts,
} from "./argument-table.ts";
import { respond, serve } from "./scripted-node.ts";

const GRANTED = { id: 7, ttl_ms: 3_600_000, token: 9, key: "k" };
const REFUSED = { code: "LEASE_NOT_FOUND", error: "refused by the test", outcome: "not_applied" };

const TTL_MESSAGE = "ttlMs must be a number of milliseconds of at least 100, not 5";

let objects;
let client: QuorateClient;
let url: string;
/** The requests that the node has received. It refuses them all. */
let sent: { url: string; body: string }[];

beforeEach(async () => {
  let isGranting = true;
  sent = [];
  url = await serve((response, body) => {
    if (isGranting) return respond(response, GRANTED);
    sent.push({ url: response.req.url, body });
    respond(response, REFUSED, 404);
  });
  client = new QuorateClient({ endpoints: [url], timeoutMs: 60_000 });
  const election = client.election("e");
  const lasting = { ttlMs: GRANTED.ttl_ms };
  const [lock, leadership] = [
    await client.lock("l", lasting),
    await election.campaign("me", lasting),
  ];
  objects = { client, election, lock, leadership, lease: await client.leases.find(7) };
  isGranting = false;
  onTestFinished(async () => {
    await Promise.allSettled([lock.release(), leadership.resign()]);
    await client.close();
  });
});

const objectAt = (path: string[]) => path.reduce((parent, name) => parent[name], objects);

/** Calls a method, and returns its error, or null. */
async function errorOf(method: string, args: unknown[]): Promise<unknown> {
  const path = method.split(".");
  const given = args.map((each) => (each === "the node's URL" ? url : each));
  sent = [];
  try {
    const result = await objectAt(path.slice(0, -1))[path.at(-1)](...given);
    await result?.next?.();
    return null;
  } catch (error) {
    return error;
  }
}

/** JavaScript's own errors, as for a property of null, do not tell which argument is wrong. */
const isRefusal = (error: unknown) =>
  error instanceof TypeError &&
  !/^Cannot |is not (a function|iterable)|weak map/.test(error.message);

test("the table has every public method", () => {
  const paths = [...Object.keys(objects), ...Object.keys(client).map((name) => `client.${name}`)];
  const methods = paths.flatMap((path) => {
    const prototype = Object.getPrototypeOf(objectAt(path.split(".")));
    return Object.entries(Object.getOwnPropertyDescriptors(prototype))
      .filter(([name, { value }]) => name !== "constructor" && typeof value === "function")
      .map(([name]) => `${path}.${name}`);
  });
  const listed = new Set([...CALLS.map(([method]) => method), ...METHODS_WITHOUT_ARGUMENTS]);
  expect(listed).toEqual(new Set(methods));
});

test.for(CALLS.map(([method, ...row]) => ({ method, row })))(
  "$method refuses each wrong argument before it sends a request",
  async ({ method, row }) => {
    expect(await errorOf(method, validOf(row))).not.toBeInstanceOf(TypeError);
    const faults: string[] = [];
    for (const { path, wrong, meansOmitted, whole } of variantsOfParts(row, method)) {
      const error = await errorOf(method, whole);
      const isRight = meansOmitted
        ? !(error instanceof TypeError) && !/null|undefined/.test(JSON.stringify(sent))
        : isRefusal(error) && sent.length === 0;
      if (!isRight) faults.push(inspect({ path, wrong, error: String(error), sent }));
    }
    expect(faults).toEqual([]);
  },
);

test.for(CALLS.map(([method, ...row]) => ({ method, row })))(
  "$method refuses each unknown field by name, even if it is undefined",
  async ({ method, row }) => {
    const faults: string[] = [];
    for (const { path, wrong, whole } of unknownFieldsOf(validOf(row), method)) {
      // The value of `putJson` may have any fields.
      if (path.startsWith("client.putJson.1")) continue;
      const error = await errorOf(method, whole);
      const isNamed = isRefusal(error) && error.message.includes(`"${path.split(".").at(-1)}"`);
      if (!isNamed || sent.length > 0) faults.push(inspect({ path, wrong, error: String(error) }));
    }
    expect(faults).toEqual([]);
  },
);

test("the constructor refuses each unknown option", () => {
  for (const { whole } of unknownFieldsOf(validOf(CLIENT_OPTIONS), "options")) {
    expect(() => new QuorateClient(whole)).toThrow(/^unknown field .* endpoints, /);
  }
});

describe("a condition", () => {
  const comparing = (fields: object) => [{ compare: [{ key: "k", ...fields }] }];

  test.each([
    ["client.put", ["k", "v", { ifRevision: undefined }], "?? 0"],
    ["client.putJson", ["k", {}, { ifVersion: undefined }], "?? 0"],
    ["client.delete", ["k", { ifVersion: 1, ifRevision: undefined }], "?? 0"],
    ["client.put", ["k", "v", Object.create({ ifRevision: undefined })], "?? 0"],
    ["client.txn", comparing({ modRevision: undefined }), "?? 0"],
    ["client.txn", comparing({ exists: true, version: undefined }), "?? 0"],
    ["client.txn", comparing({ exists: true, createRevision: undefined }), "?? 0"],
    ["client.txn", comparing({ exists: true, lease: undefined }), "?? 0"],
    ["client.txn", comparing({ version: 1, value: undefined }), "exists: false"],
    ["client.txn", comparing({ version: 1, exists: undefined }), "true or false"],
    ["client.txn", [{ compare: undefined }], "?? []"],
  ])(
    "that is undefined is refused by %s with %o, which advises %s",
    async (method, args, remedy) => {
      const error = await errorOf(method, args);
      expect(error).toBeInstanceOf(TypeError);
      expect(error.message).toContain(remedy);
      expect(sent).toEqual([]);
    },
  );

  test("on revision 0 requires a missing key", async () => {
    const echo = await serve((response) => {
      const { "if-match": match, "if-none-match": noneMatch } = response.req.headers;
      sent.push({ match, noneMatch });
      respond(response, {});
    });
    const other = new QuorateClient({ endpoints: [echo], timeoutMs: 60_000 });
    onTestFinished(() => other.close());
    await other.put("k", "v", { ifRevision: 0 });
    await other.delete("k", { ifRevision: 0 });
    await other.put("k", "v", { ifRevision: 3 });
    expect(sent).toEqual([{ noneMatch: "*" }, { noneMatch: "*" }, { match: '"3"' }]);
  });
});

describe("an object of the client", () => {
  const sizes = { prefix: "a/", keys: 1, bytes: 2 };
  const quota = { ...sizes, eachChild: true, maxBytes: 9, maxKeys: 9, used: 0.1, fullest: null };
  const member = { name: "n4", peerUrl: "http://n4:5001", role: "voter", incarnation: "i", lag: 0 };

  test.each([
    ["client.quotas.set", ["a/", { ...quota, maxKeys: 10 }]],
    ["client.quotas.delete", ["a/", quota]],
    ["client.usage", [{ ...sizes, isKey: false, historyBytes: 0 }]],
    ["client.cluster.add", [member]],
    [
      "client.users.grantPermission",
      ["app", { right: "read", key: "/w==", key_encoding: "base64" }],
    ],
    ["client.users.revokePermission", ["app", { right: "read", prefix: "a/" }]],
  ])("can be passed back to %s: %j", async (method, args) => {
    await errorOf(method, args);
    expect(sent).toHaveLength(1);
  });

  test.each(["lock", "leadership"])("serves as the options if it is a %s", async (name) => {
    await errorOf("client.get", ["k", objects[name]]);
    expect(sent).toHaveLength(1);
  });

  test("is refused as the options of a put if it is a lease", async () => {
    expect(isRefusal(await errorOf("client.put", ["k", "v", objects.lease]))).toBe(true);
  });
});

test("the constructor refuses each wrong option", () => {
  const faults = [...variantsOf(CLIENT_OPTIONS, "options")].filter(({ meansOmitted, whole }) => {
    try {
      void new QuorateClient(whole).close();
      return !meansOmitted;
    } catch (error) {
      return meansOmitted || !isRefusal(error);
    }
  });
  expect(faults.map(({ path, wrong }) => `${path} = ${inspect(wrong)}`)).toEqual([]);
});

test.each([
  [{ password: "secret" }, /needs a user/],
  [{ user: 42 }, /^user must be a string/],
  [{ token: "line\nbreak" }, /authorization/],
  [{ headers: "a: b" }, /^headers must be an object/],
  [{ headers: { a: null } }, /header "a"/],
  [{ headers: { a: {} } }, /header "a"/],
  [{ ca: 42 }, /^ca is not PEM/],
])("the constructor refuses %j", (options, message) => {
  expect(() => new QuorateClient({ endpoints: [url], ...options })).toThrow(message);
});

test("a header that is undefined is not sent", async () => {
  const echo = await serve((response) => respond(response, response.req.headers));
  const other = new QuorateClient({ endpoints: [echo], headers: { a: undefined, b: "c" } });
  onTestFinished(() => other.close());
  const received = await other.users.status();
  expect([received.a, received.b]).toEqual([undefined, "c"]);
});

test.each([
  ["client.put", ["k", 42], "a value must be a string or a Uint8Array, not a number"],
  ["client.put", ["k", "\ud800"], "a value must not contain unpaired surrogates"],
  ["client.putJson", ["k", undefined], "a value of type undefined is not valid JSON"],
  ["client.put", ["k", "v", { ttlMs: 5 }], TTL_MESSAGE],
  ["client.leases.grant", [5], TTL_MESSAGE],
  ["client.lock", ["l", { ttlMs: 5 }], TTL_MESSAGE],
  ["client.deletePrefix", [null], "prefix must be a string, not null"],
  ["client.users.enable", [123_456], "password must be a string, not a number"],
])("%s with %j names the fault", async (method, args, message) => {
  expect(await errorOf(method, args)).toEqual(new TypeError(message));
});

test("values, lists, dates and options from another realm are accepted", async () => {
  const { bytes, at, keys } = runInNewContext(
    '({ bytes: new Uint8Array([104, 105]), at: { at: new Date(0) }, keys: ["k"] })',
  );
  await errorOf("client.put", ["k", bytes]);
  expect(sent).toEqual([{ url: "/v1/kv/k", body: "hi" }]);
  await errorOf("client.getMany", [keys, at]);
  expect(sent).toEqual([
    { url: "/v1/batch/get?at=1970-01-01T00%3A00%3A00.000Z", body: '{"keys":["k"]}' },
  ]);
});

test.each([new AbortController(), new Request("http://127.0.0.1/")])(
  "an object with a signal can serve as the options: %o",
  async (options) => {
    await errorOf("client.get", ["k", options]);
    expect(sent).toHaveLength(1);
  },
);

test.each([
  ["client.get", ["k"]],
  ["client.increment", ["k", 1]],
  ["client.listAll", []],
  ["client.lock", ["l"]],
  ["election.campaign", ["me"]],
])("%s heeds a signal that its options inherit", async (method, args) => {
  const options = new AbortController();
  options.abort("enough");
  expect(await errorOf(method, [...args, options])).toBe("enough");
});

test.each([new AbortController().signal, new Date(0), new Map(), new Uint8Array()])(
  "a value that has no options is refused in their place: %o",
  async (options) => expect(isRefusal(await errorOf("client.get", ["k", options]))).toBe(true),
);

describe("an option that would drop a condition or an expiry", () => {
  test.each([
    ["client.put", ["k", "v", { version: 1 }], "ifVersion"],
    ["client.put", ["k", "v", { version: 0 }], "ifVersion"],
    ["client.put", ["k", "v", { mod_revision: 1 }], "ifRevision"],
    ["client.put", ["k", "v", { "If-Match": '"3"' }], "ifRevision"],
    ["client.put", ["k", "v", { "if-none-match": "*" }], "ifVersion"],
    ["client.put", ["k", "v", { ttl: 5 }], "ttlMs"],
    ["client.putJson", ["k", {}, { ttl_ms: 5_000 }], "ttlMs"],
    ["client.delete", ["k", { version: 1 }], "ifVersion"],
    ["client.deletePrefix", ["a/", { ifRevision: 1 }], "txn"],
    ["client.deleteAll", [{ prefix: "a/" }], "deletePrefix"],
    ["client.deleteAll", [{ start: "a", end: "b" }], "deletePrefix"],
    ["client.deleteAll", [{ key: "k" }], "delete"],
    ["client.deletePrefix", ["a/", { end: "a/m" }], "delete"],
    ["client.put", ["k", "v", { compare: [{ key: "k", version: 1 }] }], "txn"],
    ["client.delete", ["k", { compare: [{ key: "k", version: 1 }] }], "txn"],
    ["client.put", ["k", "v", { createRevision: 0 }], "txn"],
    ["client.txn", [{}, { compare: [{ key: "k", version: 1 }] }], "compare"],
    ["client.increment", ["k", 1, { ifVersion: 1 }], "txn"],
    ["client.increment", ["k", 1, { ttlMs: 500 }], "put"],
    ["client.get", ["k", { min_revision: 3 }], "minRevision"],
    ["client.listAll", [{ consistency: "stale", max_stale: "1s" }], "maxStaleMs"],
    ["client.lock", ["l", { ttl: 5 }], "ttlMs"],
    ["election.campaign", ["me", { ttl: 5 }], "ttlMs"],
    ["client.users.createToken", [{ ttl: 60 }], "ttlMs"],
    ["client.quotas.set", ["a/", { maxKeys: 9, max_bytes: 9 }], "maxBytes"],
    ["client.quotas.delete", ["a/", { each_child: true }], "eachChild"],
    ["client.txn", [{}, { ifVersion: 1 }], "compare"],
  ])("is refused by %s with %j, which names %s", async (method, args, name) => {
    const error = await errorOf(method, args);
    expect(error).toBeInstanceOf(TypeError);
    expect(error.message).toContain(name);
    expect(sent).toEqual([]);
  });

  test.each([
    ["client.put", ["k", "v", { ttl: 5, ttlMs: 5_000 }]],
    ["client.delete", ["k", { ttlMs: 5_000 }]],
    ["client.listAll", [{ limit: 5 }]],
    ["client.listAll", [{ delimiter: "/" }]],
    ["client.count", [{ limit: 5 }]],
    ["client.lock", ["l", { timeoutMs: 5_000 }]],
    ["client.watch", [{ key: "k", timeoutMs: 5_000 }]],
    ["election.campaign", ["me", { waitMs: 5 }]],
    ["client.quotas.delete", ["a/", { maxKeys: 9 }]],
    ["client.get", ["k", { connectionLane: "unlimited" }]],
  ])("is refused by %s even if another method has it: %j", async (method, args) => {
    expect(isRefusal(await errorOf(method, args))).toBe(true);
    expect(sent).toEqual([]);
  });
});

describe("a transaction", () => {
  const put = { key: "k", value: "v" };
  const conditions = { version: 1, modRevision: 2, createRevision: 3, lease: 4, exists: true };
  const operations = {
    put,
    get: { key: "k" },
    delete: { key: "k" },
    deletePrefix: { prefix: "a/" },
    increment: { key: "k" },
  };

  function pairsOf(fields: object): object[] {
    const entries = Object.entries(fields);
    return entries.flatMap((first, at) =>
      entries.slice(at + 1).map((second) => Object.fromEntries([first, second])),
    );
  }

  test.each([
    ...pairsOf({ ...conditions, value: "v" }).map((pair) => ({ compare: [{ key: "k", ...pair }] })),
    ...pairsOf(operations).map((pair) => ({ success: [pair] })),
    { compare: [{ key: "k" }] },
    { compare: [{ key: "aw==", encoding: "base64", exists: false }] },
    { success: [{ delete: { key: "aw==", encoding: "base64" } }] },
    { success: [{ put: { ...put, createRevision: 2, modRevision: 2, ifVersion: 1 } }] },
    { compare: [{ key: "k", exists: true, mod_revision: 2 }] },
    { compare: [{ key: "k", exists: true, create_revision: 2 }] },
    { compare: [{ key: "k", exists: true, ifVersion: 2 }] },
    { compare: [{ key: "k", prefix: "a/", exists: false }] },
    { compare: [{ key: "k", op: ">=", version: 1 }] },
    { compares: [{ key: "k", version: 1 }], success: [{ put }] },
    { if: { key: "k", version: 1 }, success: [{ put }] },
    { operations: [{ put }] },
    { success: [{ put: { ...put, createRevision: 0 } }] },
    { success: [{ put, compare: [{ key: "k", version: 1 }] }] },
    { success: [{ put, ttlMs: 500 }] },
    { success: [{ put, delete_prefix: { prefix: "a/" } }] },
    { success: [{ put: { ...put, ttl: 5 } }] },
    { success: [{ put: { ...put, version: 1 } }] },
    { success: [{ put: { ...put, ifVersion: 0 } }] },
    { success: [{ put: { ...put, key_encoding: "base64" } }] },
    { success: [{ delete: { key: "k", ifRevision: 2 } }] },
    { success: [{ delete: { key: "k", prefix: "a/" } }] },
    { success: [{ deletePrefix: { key: "k", prefix: "a/" } }] },
    { success: [{ deletePrefix: { prefix: "YS8=", keyEncoding: "base64" } }] },
    { success: [{ get: { key: "k", prefix: "a/" } }] },
    { success: [{ get: { prefix: "YS8=", keyEncoding: "base64" } }] },
    { success: [{ increment: { key: "k", ttlMs: 500 } }] },
  ])("is refused if a field would be dropped: %j", async (txn) => {
    expect(isRefusal(await errorOf("client.txn", [txn]))).toBe(true);
    expect(sent).toEqual([]);
  });

  const bytes = Buffer.from("v");
  const entry = {
    ...put,
    keyEncoding: "utf8",
    bytes,
    version: 1,
    createRevision: 2,
    modRevision: 2,
  };

  test("takes an entry as an operation, and ignores undefined operations", async () => {
    const leased = { ...entry, lease: 7, ttlMs: 500 };
    const success = [{ put: entry, get: undefined }, { delete: leased }, { get: leased }];
    await errorOf("client.txn", [{ success, failure: undefined }]);
    expect(JSON.parse(sent[0].body)).toEqual({
      compare: [],
      success: [{ put }, { delete: { key: "k" } }, { get: { key: "k" } }],
      failure: [],
    });
  });

  test("takes the event of a put as an operation", async () => {
    const event = { ...entry, type: "put", revision: 2, previous: { ...entry } };
    await errorOf("client.txn", [{ success: [{ put: event }, { delete: event }, { get: event }] }]);
    const others = [{ delete: { key: "k" } }, { get: { key: "k" } }];
    expect(JSON.parse(sent[0].body).success).toEqual([{ put }, ...others]);
  });

  test("refuses to write an entry that was listed without its value", async () => {
    const listed = entryFromJson({ key: "k", version: 1, create_revision: 2, mod_revision: 2 });
    const error = await errorOf("client.txn", [{ success: [{ put: listed }] }]);
    expect(String(error)).toMatch(/^TypeError.*keysOnly/);
    await errorOf("client.txn", [{ success: [{ put: { ...listed, value: "v" } }] }]);
    expect(sent.map(({ body }) => JSON.parse(body).success)).toEqual([[{ put }]]);
  });

  test("writes the exact bytes of an entry, unless its value was replaced", async () => {
    const binary = { ...entry, value: "\ufffd", bytes: Buffer.of(0xff) };
    const success = [{ put: binary }, { put: { ...binary, value: "v" } }];
    await errorOf("client.txn", [{ success }]);
    expect(JSON.parse(sent[0].body).success).toEqual([
      { put: { key: "k", value: "/w==", encoding: "base64" } },
      { put },
    ]);
  });
});
