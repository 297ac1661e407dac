/** Users, roles and permissions in the replicated state, and the authorization of commands. */
import * as fc from "fast-check";
import { beforeEach, describe, expect, test } from "vitest";
import type { AuthChange } from "../../../src/core/kv/auth/change.ts";
import { KeyRanges, spansOf } from "../../../src/core/kv/auth/key-ranges.ts";
import type { AuthInfo, Permission } from "../../../src/core/kv/auth/users.ts";
import {
  type Command,
  encodeCommand,
  type IdempotentCommand,
  type PlainCommand,
} from "../../../src/core/kv/commands/command.ts";
import type { Operation, Txn } from "../../../src/core/kv/commands/operation.ts";
import { isKeyInRange, type KeyRange } from "../../../src/core/kv/mvcc/query.ts";
import { KvStore } from "../../../src/core/kv/store.ts";
import { byteStringToBytes } from "../../../src/lib/bytes.ts";
import { apply, chunksOf, key, restored } from "./fixtures.ts";

let store: KvStore;
beforeEach(() => {
  store = new KvStore();
  apply(store, { type: "format", format: 2 });
});

function change(...changes: readonly AuthChange[]): void {
  for (const each of changes) {
    const command = { type: "auth", change: each } as const;
    expect(apply(store, by("root", command))).toMatchObject({ ok: true });
  }
}

function now(user: string): AuthInfo {
  return { user, authRevision: store.users.revision };
}

function by(user: string | AuthInfo, command: PlainCommand | IdempotentCommand): Command {
  return { type: "as", author: typeof user === "string" ? now(user) : user, command };
}

/** Applies a command as this user, and returns "ok" or the error code. */
function statusOf(user: string | AuthInfo, command: PlainCommand | IdempotentCommand): string {
  const result = apply(store, by(user, command));
  return result.ok ? "ok" : result.code;
}

/** Enables auth with a user ann, whose only role has these permissions. */
function withAnn(...permissions: readonly Permission[]): void {
  change(
    { type: "addUser", user: "ann", passwordHash: "h" },
    { type: "addRole", role: "r" },
    ...permissions.map(
      (permission) => ({ type: "grantPermission", role: "r", permission }) as const,
    ),
    { type: "grantRole", user: "ann", role: "r" },
    { type: "enable", passwordHash: "root's" },
  );
}

const value = byteStringToBytes("1");
const plain = { value, lease: { kind: "none" }, returnPrevious: false } as const;
const putNow = {
  type: "put",
  key: key("a"),
  value,
  conditions: [],
  returnPrevious: false,
} as const;
const putA: Operation = { type: "put", key: key("a"), ...plain };
const operations: Readonly<Record<string, readonly [Operation, readonly ("read" | "write")[]]>> = {
  put: [putA, ["write"]],
  "put with previous value": [{ ...putA, returnPrevious: true }, ["read", "write"]],
  delete: [{ type: "delete", key: key("a"), returnPrevious: false }, ["write"]],
  "delete with previous value": [
    { type: "delete", key: key("a"), returnPrevious: true },
    ["read", "write"],
  ],
  get: [{ type: "get", key: key("a"), limit: 0, keysOnly: false, countOnly: false }, ["read"]],
  count: [{ type: "get", key: key("a"), limit: 0, keysOnly: false, countOnly: true }, ["read"]],
  increment: [{ type: "increment", key: key("a"), by: 1, initial: 0 }, ["read", "write"]],
};
const EMPTY = { compares: [], success: [], failure: [] } as const;
const places: Readonly<Record<string, (operation: Operation) => Txn>> = {
  "the success branch": (operation) => ({ ...EMPTY, success: [operation] }),
  "the failure branch": (operation) => ({ ...EMPTY, failure: [operation] }),
  "a nested transaction": (operation) => ({
    ...EMPTY,
    success: [{ type: "txn", ...EMPTY, success: [operation] }],
  }),
  "a nested transaction in the failure branch": (operation) => ({
    ...EMPTY,
    failure: [
      { type: "txn", ...EMPTY, failure: [{ type: "txn", ...EMPTY, success: [operation] }] },
    ],
  }),
};
const cells = Object.keys(operations).flatMap((operation) =>
  Object.keys(places).flatMap((place) =>
    (["none", "read", "write", "readwrite"] as const).map((right) => ({ operation, place, right })),
  ),
);

describe("permissions", () => {
  test.each(cells)(
    "$operation in $place is checked against the permission $right",
    ({ operation, place, right }) => {
      withAnn(...(right === "none" ? [] : [{ key: key("a"), right }]));
      const [wanted, needs] = operations[operation] ?? expect.unreachable();
      const txn = places[place]?.(wanted) ?? expect.unreachable();
      const isPermitted = needs.every((need) => right.includes(need));
      const before = chunksOf(store).length;
      expect(statusOf("ann", { type: "txn", ...txn })).toBe(
        isPermitted ? "ok" : "PERMISSION_DENIED",
      );
      expect(statusOf("root", { type: "txn", ...txn })).toBe("ok");
      expect(chunksOf(store)).toHaveLength(before);
    },
  );

  test("conditions, compares, leases and idempotent retries also need key permissions", () => {
    withAnn({ key: key("a"), right: "write" }, { key: key("c"), right: "readwrite" });
    expect(statusOf("ann", putNow)).toBe("ok");
    const isNew = { target: "createRevision", relation: "=", number: 0 } as const;
    expect(statusOf("ann", { ...putNow, conditions: [isNew] })).toBe("PERMISSION_DENIED");
    const compares = [{ key: key("a"), ...isNew }];
    expect(statusOf("ann", { type: "txn", ...EMPTY, compares })).toBe("PERMISSION_DENIED");
    const secret = { ...putNow, key: key("b"), returnPrevious: true };
    expect(statusOf("root", { type: "once", key: "x", command: secret })).toBe("ok");
    expect(statusOf("ann", { type: "once", key: "x", command: secret })).toBe("PERMISSION_DENIED");
    const lease = { kind: "lease", id: 7 } as const;
    expect(statusOf("ann", { type: "grant", id: 7, ttlMs: 60_000 })).toBe("ok");
    expect(statusOf("ann", { ...putNow, key: key("c"), lease })).toBe("ok");
    expect(statusOf("root", { ...putNow, key: key("b"), lease })).toBe("ok");
    expect(statusOf("ann", { ...putNow, key: key("c"), lease })).toBe("PERMISSION_DENIED");
    expect(statusOf("ann", { type: "revoke", id: 7 })).toBe("PERMISSION_DENIED");
  });

  test("compaction needs operator rights, and auth changes need root except for own tokens", () => {
    withAnn({ key: key("a"), right: "readwrite" });
    const permissions = [{ key: key("a"), right: "readwrite" }] as const;
    const role = { type: "putRole", role: "r", permissions, isOperator: true } as const;
    expect(statusOf("root", { type: "txn", ...EMPTY, success: [putA] })).toBe("ok");
    expect(statusOf("ann", { type: "compact", revision: 2 })).toBe("PERMISSION_DENIED");
    expect(statusOf("ann", { type: "auth", change: role })).toBe("PERMISSION_DENIED");
    change(role);
    expect(statusOf("ann", { type: "compact", revision: 2 })).toBe("ok");
    expect(statusOf("ann", { type: "auth", change: { type: "disable" } })).toBe(
      "PERMISSION_DENIED",
    );
    const token = { type: "addToken", hash: "t", purpose: "ci", ttlMs: 1_000 } as const;
    expect(statusOf("ann", { type: "auth", change: { ...token, user: "ann" } })).toBe("ok");
    expect(statusOf("ann", { type: "auth", change: { ...token, user: "root" } })).toBe(
      "PERMISSION_DENIED",
    );
  });

  test("with auth on, anonymous commands are refused but internal ones are not", () => {
    withAnn();
    for (const command of [
      putNow,
      { type: "once", key: "x", command: putNow },
      { type: "auth", change: { type: "disable" } },
    ] as const) {
      expect(apply(store, command)).toMatchObject({ code: "AUTH_REQUIRED" });
    }
    expect(apply(store, { type: "expire", ids: [] }, { type: "clock" })).toMatchObject({
      ok: true,
    });
  });

  test("recreating a user or changing a password invalidates earlier logins", () => {
    withAnn({ key: key("a"), right: "write" });
    const before = now("ann");
    const put = { type: "txn", ...EMPTY, success: [putA] } as const;
    expect(statusOf(before, put)).toBe("ok");
    change({ type: "setPassword", user: "ann", passwordHash: "new" });
    expect(statusOf(before, put)).toBe("AUTH_OUTDATED");
    const after = now("ann");
    expect(statusOf(after, put)).toBe("ok");
    change({ type: "deleteUser", user: "ann" });
    expect(statusOf(after, put)).toBe("PERMISSION_DENIED");
    change(
      { type: "addUser", user: "ann", passwordHash: "h" },
      { type: "grantRole", user: "ann", role: "r" },
    );
    expect(statusOf(after, put)).toBe("AUTH_OUTDATED");
  });

  test("enabling auth creates the root user, which is protected while auth is on", () => {
    const enable = { type: "auth", change: { type: "enable", passwordHash: null } } as const;
    expect(apply(store, enable)).toMatchObject({ code: "ROOT_NOT_FOUND" });
    change({ type: "addUser", user: "root", passwordHash: "h" });
    expect(apply(store, enable)).toMatchObject({ code: "ROOT_WITHOUT_ROLE" });
    change({ type: "enable", passwordHash: "h" });
    const role = "root";
    for (const each of [
      { type: "deleteUser", user: "root" },
      { type: "revokeRole", user: "root", role },
      { type: "deleteRole", role },
    ] as const) {
      expect(statusOf("root", { type: "auth", change: each })).toBe("ROOT_PROTECTED");
    }
  });

  test("revoked and expired tokens are rejected", () => {
    withAnn({ key: key("a"), right: "write" });
    change({ type: "addToken", user: "ann", hash: "t", purpose: "ci", ttlMs: 1_000 });
    const { clusterTime } = store;
    expect(store.users.tokens.find("t", clusterTime + 999)).toMatchObject({ user: "ann" });
    expect(store.users.tokens.find("t", clusterTime + 1_000)).toBe(null);
    const author = { ...now("ann"), token: "t" };
    expect(store.users.refusalOf(author, "user")).toBe(null);
    change({ type: "deleteToken", hash: "t" });
    expect(store.users.refusalOf({ ...author, authRevision: 99 }, "user")).toBe("AUTH_OUTDATED");
    // A node that had not yet applied the revocation forwarded this command.
    expect(statusOf({ ...author, authRevision: 99 }, putNow)).toBe("AUTH_OUTDATED");
  });
});

test("in command format 2, a single user cannot exhaust the token limit", () => {
  withAnn();
  const add = (user: string, at: number, purpose: string | null) => {
    const about = { type: "addToken", user, hash: `${user}-${at}`, purpose, ttlMs: 1e9 } as const;
    return statusOf(user, { type: "auth", change: about });
  };
  expect(add("root", 0, null)).toBe("ok");
  expect(add("ann", 0, null)).toBe("ok");
  for (let at = 1; at < 1_001; at++) expect(add("ann", at, "mine")).toBe("ok");
  expect(add("ann", 1_001, "mine")).toBe("TOO_MANY_USERS");
  // Only ann's own session was evicted.
  expect(store.users.tokens.findIncludingExpired("ann-0")).toBe(null);
  expect(store.users.tokens.findIncludingExpired("root-0")).not.toBe(null);
  expect(add("root", 1, "mine")).toBe("ok");
});

test("a cached response is replayed only to its user, unless the request was anonymous", () => {
  const grant = {
    type: "once",
    key: "x",
    command: { type: "grant", id: 0, ttlMs: 9_000 },
  } as const;
  const early = { ...grant, key: "early" };
  expect(apply(store, early)).toMatchObject({ ok: true, leases: [{ id: 1 }] });
  withAnn();
  expect(apply(store, by("ann", early))).toMatchObject({ isReplay: true, leases: [{ id: 1 }] });
  expect(apply(store, by("root", grant))).toMatchObject({ ok: true, leases: [{ id: 2 }] });
  expect(statusOf("ann", grant)).toBe("IDEMPOTENCY_CONFLICT");
  const copy = restored(chunksOf(store));
  expect(apply(copy, by("root", grant))).toMatchObject({ isReplay: true, leases: [{ id: 2 }] });
});

test("a token cannot create other tokens", () => {
  withAnn();
  const token = { type: "addToken", user: "ann", purpose: "ci", ttlMs: 1_000 } as const;
  change({ ...token, hash: "t" });
  const author = { ...now("ann"), token: "t" };
  const more = { type: "auth", change: { ...token, hash: "u" } } as const;
  expect(statusOf(author, more)).toBe("PERMISSION_DENIED");
  expect(statusOf("ann", more)).toBe("ok");
});

test("the quota check does not reveal a value's size to unauthorized users", () => {
  withAnn();
  const put = (value: string) => {
    const change = {
      key: key("a"),
      value: byteStringToBytes(value),
      conditions: [],
      returnPrevious: false,
    };
    return { type: "put", ...change, lease: { kind: "ttl", ttlMs: 9_000 } } as const;
  };
  expect(statusOf("root", put("secret"))).toBe("ok");
  apply(store, { type: "quota", bytes: 1, isDiskLow: false });
  const hasRoom = (user: string, value: string) => {
    return store.hasRoom(encodeCommand(by(user, put(value))));
  };
  expect(["secret", "longer than that"].map((value) => hasRoom("root", value))).toEqual([
    true,
    false,
  ]);
  expect(["secret", "longer than that"].map((value) => hasRoom("ann", value))).toEqual([
    true,
    true,
  ]);
  expect(statusOf("ann", put("longer than that"))).toBe("PERMISSION_DENIED");
});

const someKey = fc.constantFrom("", "\0", "a", "aa", "b", "c", "\xff").map(key);
const someRange: fc.Arbitrary<KeyRange> = fc.oneof(
  fc.record({ key: someKey }),
  fc.record({ key: someKey, end: fc.oneof(fc.constant(null), someKey) }),
);

/** Splits the ranges between two roles, and returns their union. */
function unionOf(ranges: readonly KeyRange[]): KeyRanges {
  return new KeyRanges([0, 1].map((role) => spansOf(ranges.filter((_, at) => at % 2 === role))));
}

test("permission ranges cover a range if and only if they contain all its keys", async () => {
  const all = [
    "\0",
    "\0\0",
    "a",
    "a\0",
    "aa",
    "aa\0",
    "b",
    "b\0",
    "bb",
    "c",
    "c\0",
    "\xff",
    "\xff\0",
  ].map(key);
  await fc.assert(
    fc.property(fc.array(someRange), someRange, (ranges, wanted) => {
      const isCovered = all
        .filter((each) => isKeyInRange(each, wanted))
        .every((each) => ranges.some((range) => isKeyInRange(each, range)));
      // An empty range may be refused.
      if (!isCovered) expect(unionOf(ranges).covers(wanted)).toBe(false);
      else if (all.some((each) => isKeyInRange(each, wanted))) {
        expect(unionOf(ranges).covers(wanted)).toBe(true);
      }
    }),
  );
});

test("using a lease needs permission for its attached keys, not for keys between them", () => {
  withAnn(
    { key: key("a"), end: key("b"), right: "readwrite" },
    { key: key("c"), end: key("d"), right: "readwrite" },
  );
  expect(statusOf("ann", { type: "grant", id: 7, ttlMs: 60_000 })).toBe("ok");
  const lease = { kind: "lease", id: 7 } as const;
  const put = (user: string, name: string) => statusOf(user, { ...putNow, key: key(name), lease });
  for (let at = 0; at < 150; at++) {
    expect([put("ann", `a${at}`), put("ann", `c${at}`)], `${at}`).toEqual(["ok", "ok"]);
  }
  expect(put("root", "b")).toBe("ok");
  expect(put("ann", "a")).toBe("PERMISSION_DENIED");
  expect(statusOf("ann", { type: "revoke", id: 7 })).toBe("PERMISSION_DENIED");
  expect(statusOf("root", { ...putNow, key: key("b") })).toBe("ok");
  expect(statusOf("ann", { type: "revoke", id: 7 })).toBe("ok");
});

test("permission ranges cover a set of keys if and only if they contain each key", async () => {
  await fc.assert(
    fc.property(fc.array(someRange), fc.uniqueArray(someKey), (ranges, found) => {
      const keys = found.filter((each) => each !== "").toSorted();
      const firstFrom = (start: string) => keys.find((each) => each >= start) ?? null;
      const areCovered = keys.every((each) => ranges.some((range) => isKeyInRange(each, range)));
      expect(unionOf(ranges).coversEach(firstFrom)).toBe(areCovered);
    }),
  );
});

test("users, roles and tokens are in the snapshot", () => {
  withAnn(
    { key: key("a"), end: key("b"), right: "read" },
    { key: key("c"), end: null, right: "write" },
  );
  change(
    { type: "putRole", role: "ops", permissions: [], isOperator: true },
    { type: "putUser", user: "key", passwordHash: null, newRoles: ["ops", "r"] },
    { type: "addToken", user: "ann", hash: "t", purpose: null, ttlMs: 1_000 },
  );
  const chunks = chunksOf(store);
  const copy = restored(chunks);
  const { users, roles, tokens } = store.users;
  expect(copy.users).toMatchObject({ isEnabled: true, users, roles, tokens });
  expect(chunksOf(copy)).toEqual(chunks);
  expect(() => restored(chunks.filter(([kind]) => kind !== 8))).toThrow(
    "the snapshot lacks a part",
  );
});
