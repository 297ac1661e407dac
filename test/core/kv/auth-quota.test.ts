/** From format 3 on, users, roles and tokens count against the quota, and sessions are kept. */
import { expect, test } from "vitest";
import type { AuthChange } from "../../../src/core/kv/auth/change.ts";
import { FIXED_RULES } from "../../../src/core/kv/rules.ts";
import { KvStore } from "../../../src/core/kv/store.ts";
import { apply, chunksOf, key, restored } from "./fixtures.ts";

function storeOf(format: number, bytes: number): KvStore {
  const store = new KvStore();
  apply(store, { type: "format", format }, { type: "quota", bytes, isDiskLow: false });
  return store;
}

function change(store: KvStore, each: AuthChange): string {
  const author = { user: "root", authRevision: store.users.revision };
  const result = apply(store, { type: "as", author, command: { type: "auth", change: each } });
  return result.ok ? "ok" : result.code;
}

function role(name: string, count: number): AuthChange {
  const permissions = Array.from({ length: count }, (_, at) => {
    return { key: key(`${at}`.padEnd(1_000, "x")), right: "read" } as const;
  });
  return { type: "putRole", role: name, permissions, isOperator: false };
}

function token(user: string, hash: string, purpose: string | null = null): AuthChange {
  return { type: "addToken", user, hash, purpose, ttlMs: 300_000 };
}

const ANN = { type: "putUser", user: "ann", passwordHash: "h", newRoles: ["r"] } as const;

test("a store that is over quota after an upgrade still allows deletes and logins", () => {
  const store = storeOf(2, 100_000);
  for (const each of [role("r", 100), role("s", 100), ANN]) expect(change(store, each)).toBe("ok");
  expect(store.usedBytes).toBe(0);
  apply(store, { type: "format", format: 3 });
  expect(store.usedBytes).toBeGreaterThan(200_000);
  const growing: readonly AuthChange[] = [
    role("r", 101),
    { type: "addRole", role: "t" },
    { type: "addUser", user: "bob", passwordHash: null },
    { type: "grantRole", user: "ann", role: "s" },
    { type: "grantPermission", role: "r", permission: { key: key("new"), right: "read" } },
    { ...ANN, newRoles: ["r", "s"] },
    token("ann", "program", "ci"),
  ];
  for (const each of growing) expect(change(store, each), each.type).toBe("NO_SPACE");
  const others: readonly AuthChange[] = [
    { type: "enable", passwordHash: "h" },
    token("root", "session"),
    { type: "setPassword", user: "ann", passwordHash: "i" },
    role("r", 10),
    { type: "deleteRole", role: "s" },
    { type: "addRole", role: "t" },
  ];
  for (const each of others) expect(change(store, each), each.type).toBe("ok");
});

test("auth data counts toward the quota after a restore, and not after it is deleted", () => {
  const store = storeOf(3, 1e9);
  const changes: readonly AuthChange[] = [
    role("r", 3),
    role("s", 2),
    ANN,
    { type: "grantRole", user: "ann", role: "s" },
    token("ann", "one"),
    token("ann", "two", "ci"),
    { type: "renewToken", hash: "one" },
    { type: "deleteRole", role: "r" },
    { type: "revokeRole", user: "ann", role: "s" },
    { type: "deleteUser", user: "ann" },
    { type: "deleteRole", role: "s" },
  ];
  for (const each of changes) {
    expect(change(store, each)).toBe("ok");
    expect(restored(chunksOf(store)).usedBytes, each.type).toBe(store.usedBytes);
  }
  expect(store.usedBytes).toBe(0);
});

test("a flood of logins evicts no session and blocks no other user", () => {
  const store = storeOf(3, 1e6);
  for (const each of [role("r", 0), ANN, { ...ANN, user: "bob" }]) change(store, each);
  const { usedBytes } = store;
  const results = Array.from({ length: FIXED_RULES.sessionsMin + 1 }, (_, at) =>
    change(store, token("ann", `ann-${at}`)),
  );
  expect(results.indexOf("TOO_MANY_USERS")).toBe(FIXED_RULES.sessionsMin);
  expect(change(store, token("bob", "bob-0"))).toBe("ok");
  expect(store.users.tokens.find("ann-0", store.clusterTime)).not.toBeNull();
  const end = store.users.tokens.findIncludingExpired("ann-0")?.endsAt ?? 0;
  expect([end - 1, end].map((time) => store.users.tokens.nextExpiry(time))).toEqual([end, end + 1]);
  const clock = Uint8Array.of(1, 9);
  for (let at = 0; at < 3; at++) store.apply(clock, 1e6);
  expect(store.usedBytes).toBe(usedBytes);
});
