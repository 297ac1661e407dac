/** A grant through etcd's API follows etcd's rule for a range that the role already has. */
import { expect, test } from "vitest";
import type { Permission } from "../../../src/core/kv/auth/users.ts";
import { type Command, encodeCommand } from "../../../src/core/kv/commands/command.ts";
import { formatOf } from "../../../src/core/kv/format.ts";
import { KvStore } from "../../../src/core/kv/store.ts";
import { apply, chunksOf, key, restored } from "./fixtures.ts";

const single = (right: Permission["right"]): Permission => ({ right, key: key("a") });
const prefix = (right: Permission["right"]): Permission => ({ ...single(right), end: key("b") });

function grant(type: "etcdGrant" | "grantPermission", permission: Permission): Command {
  return { type: "auth", change: { type, role: "r", permission } };
}

function permissionsAfter(...grants: readonly Command[]) {
  const store = new KvStore();
  apply(store, { type: "format", format: 5 });
  apply(store, { type: "auth", change: { type: "addRole", role: "r" } }, ...grants);
  return restored(chunksOf(store)).users.roles.get("r")?.permissions;
}

const REPEATED = [single("read"), prefix("write"), prefix("read")];

test("etcd's grant keeps both rights unless the range is the first with its start key", () => {
  expect(permissionsAfter(...REPEATED.map((each) => grant("etcdGrant", each)))).toEqual(REPEATED);
});

test("etcd's grant replaces the first permission with its start key in place", () => {
  const grants = [single("read"), prefix("read"), single("write"), single("readwrite")];
  expect(permissionsAfter(...grants.map((each) => grant("etcdGrant", each)))).toEqual([
    single("readwrite"),
    prefix("read"),
  ]);
});

test("the HTTP API's grant replaces every permission for the range", () => {
  const grants = REPEATED.map((each) => grant("etcdGrant", each));
  expect(permissionsAfter(...grants, grant("grantPermission", prefix("read")))).toEqual([
    single("read"),
    prefix("read"),
  ]);
});

test("only etcd's grant needs command format 5", () => {
  expect(formatOf(encodeCommand(grant("etcdGrant", single("read"))))).toBe(5);
  expect(formatOf(encodeCommand(grant("grantPermission", single("read"))))).toBe(2);
});
