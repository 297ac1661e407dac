/**
 * Changes of users, and the users of a snapshot, as bytes: a type (u8), then the fields that the
 * tables below have for it. New types and fields go to the end.
 *
 * ```
 * text   = length (varint), bytes
 * maybe  = 0 (u8), or 1 and the value
 * flag   = 0 or 1 (u8)
 * range  = see query.ts;  permission = right (u8: 0 read, 1 write, 2 both), range
 * list   = count (varint), items
 * ```
 */
import { type ByteReader, MalformedError } from "../../lib/bytes.ts";
import type { CommandWriter } from "../format.ts";
import { decodeRange, encodeRange, type KeyRange, oneOf } from "../query.ts";
import type { AuthChange } from "./change.ts";
import type { Token } from "./tokens.ts";
import { type Permission, RIGHTS, type Role, type User, type Users } from "./users.ts";

/** Part of a snapshot. */
export type UsersRecord =
  | { readonly type: "users"; readonly isEnabled: boolean; readonly revision: number }
  | (User & { readonly type: "user" })
  | (Role & { readonly type: "role" })
  | (Token & { readonly type: "token" });

interface Codec<Value> {
  encode(out: CommandWriter, value: Value): void;
  decode(source: ByteReader): Value;
}

const text: Codec<string> = {
  encode: (out, value) => out.sizedString(value),
  decode: (source) => source.sizedString(),
};
const flag: Codec<boolean> = {
  encode: (out, value) => out.u8(value ? 1 : 0),
  decode: (source) => oneOf([false, true], source.u8()),
};
const number: Codec<number> = {
  encode: (out, value) => out.varint(value),
  decode: (source) => source.varint(),
};
const range: Codec<KeyRange> = { encode: encodeRange, decode: decodeRange };
const permission: Codec<Permission> = {
  encode(out, value) {
    out.u8(RIGHTS.indexOf(value.right));
    range.encode(out, value);
  },
  decode: (source) => ({ right: oneOf(RIGHTS, source.u8()), ...range.decode(source) }),
};
const FIELDS = {
  user: text,
  role: text,
  name: text,
  hash: text,
  passwordHash: maybe(text),
  purpose: maybe(text),
  isEnabled: flag,
  isOperator: flag,
  revision: number,
  authRevision: number,
  ttlMs: number,
  endsAt: number,
  range,
  permission,
  roles: listOf(text),
  newRoles: maybe(listOf(text)),
  permissions: listOf(permission),
} as const;

type Field = keyof typeof FIELDS;
/** The fields of each type, whose place is its number. */
type Table<Item extends { readonly type: string }> = readonly (readonly [
  Item["type"],
  ...Field[],
])[];

const CHANGES: Table<AuthChange> = [
  ["enable", "passwordHash"],
  ["disable"],
  ["addUser", "user", "passwordHash"],
  ["setPassword", "user", "passwordHash"],
  ["deleteUser", "user"],
  ["grantRole", "user", "role"],
  ["revokeRole", "user", "role"],
  ["addRole", "role"],
  ["deleteRole", "role"],
  ["grantPermission", "role", "permission"],
  ["revokePermission", "role", "range"],
  ["addToken", "hash", "user", "purpose", "ttlMs"],
  ["renewToken", "hash"],
  ["deleteToken", "hash"],
  ["putUser", "user", "passwordHash", "newRoles"],
  ["putRole", "role", "permissions", "isOperator"],
];
const RECORDS: Table<UsersRecord> = [
  ["users", "isEnabled", "revision"],
  ["user", "name", "passwordHash", "roles", "authRevision"],
  ["role", "name", "permissions", "isOperator"],
  ["token", "hash", "user", "purpose", "ttlMs", "endsAt"],
];

export const changeCodec = codecOf(CHANGES);
export const recordCodec = codecOf(RECORDS);

function maybe<Value>(item: Codec<Value>): Codec<Value | null> {
  return {
    encode(out, value) {
      flag.encode(out, value !== null);
      if (value !== null) item.encode(out, value);
    },
    decode: (source) => (flag.decode(source) ? item.decode(source) : null),
  };
}

function listOf<Value>(item: Codec<Value>): Codec<readonly Value[]> {
  return {
    encode(out, values) {
      out.varint(values.length);
      for (const value of values) item.encode(out, value);
    },
    decode(source) {
      const count = source.varint();
      if (count > source.remaining)
        throw new MalformedError("a list that is longer than its bytes");
      return Array.from({ length: count }, () => item.decode(source));
    },
  };
}

function codecOf<Item extends { readonly type: string }>(table: Table<Item>): Codec<Item> {
  return {
    encode(out, item) {
      const at = table.findIndex(([type]) => type === item.type);
      out.u8(at);
      const [, ...fields] = oneOf(table, at);
      for (const field of fields) FIELDS[field].encode(out, item[field as keyof Item] as never);
    },
    decode(source) {
      const [type, ...fields] = oneOf(table, source.u8());
      const values = fields.map((field) => [field, FIELDS[field].decode(source)] as const);
      // The table has the fields of each type.
      return { type, ...Object.fromEntries(values) } as unknown as Item;
    },
  };
}

/** All that a snapshot needs. Later changes do not touch it. */
export function recordsOf({ isEnabled, revision, users, roles, tokens }: Users): UsersRecord[] {
  return [
    { type: "users", isEnabled, revision },
    ...[...users.values()].map((user) => ({ type: "user", ...user }) as const),
    ...[...roles.values()].map((role) => ({ type: "role", ...role }) as const),
    ...[...tokens.values()].map((token) => ({ type: "token", ...token }) as const),
  ];
}

export function loadRecord(users: Users, { type, ...record }: UsersRecord): void {
  if (type === "users") Object.assign(users, record);
  else if (type === "user") users.setUser(record as User);
  else if (type === "role") users.setRole(record as Role);
  else users.tokens.load(record as Token);
}
