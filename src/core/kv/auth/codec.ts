/**
 * Encodes auth changes and the auth records of snapshots. See `byteCodecs` for the primitives and
 * query.ts for ranges. Append new types and fields at the end.
 */
import type { ByteReader } from "../../../lib/bytes.ts";
import { byteCodecs, type Codec, merged } from "../../../lib/codec.ts";
import type { CommandWriter } from "../format.ts";
import { decodeRange, encodeRange, type KeyRange } from "../mvcc/query.ts";
import type { AuthChange } from "./change.ts";
import type { Token } from "./tokens.ts";
import { PERMISSION_TYPES, type Role, type User, type Users } from "./users.ts";

/** One auth record in a snapshot. */
export type UsersRecord =
  | { readonly type: "users"; readonly isEnabled: boolean; readonly revision: number }
  | (User & { readonly type: "user" })
  | (Role & { readonly type: "role" })
  | (Token & { readonly type: "token" });

type Bytes<Value> = Codec<Value, CommandWriter, ByteReader>;

const { fields, flag, list, maybe, number, oneOf, text, variants } = byteCodecs<CommandWriter>();
const range: Bytes<KeyRange> = { encode: encodeRange, decode: decodeRange };
const permission = merged(fields({ right: oneOf(PERMISSION_TYPES) }), range);
const passwordHash = maybe(text);
const token = { hash: text, user: text, purpose: maybe(text), ttlMs: number };
const rights = { permissions: list(permission), isOperator: flag };

export const changeCodec: Bytes<AuthChange> = variants({
  enable: fields({ passwordHash }),
  disable: fields({}),
  addUser: fields({ user: text, passwordHash }),
  setPassword: fields({ user: text, passwordHash }),
  deleteUser: fields({ user: text }),
  grantRole: fields({ user: text, role: text }),
  revokeRole: fields({ user: text, role: text }),
  addRole: fields({ role: text }),
  deleteRole: fields({ role: text }),
  grantPermission: fields({ role: text, permission }),
  revokePermission: fields({ role: text, range }),
  addToken: fields(token),
  renewToken: fields({ hash: text }),
  deleteToken: fields({ hash: text }),
  putUser: fields({ user: text, passwordHash, newRoles: maybe(list(text)) }),
  putRole: fields({ role: text, ...rights }),
  addBcrypt: fields({ user: text, passwordHash: text, bcrypt: text }),
  etcdGrant: fields({ role: text, permission }),
});

export const recordCodec: Bytes<UsersRecord> = variants({
  users: fields({ isEnabled: flag, revision: number }),
  user: fields({ name: text, passwordHash, roles: list(text), authRevision: number }),
  role: fields({ name: text, ...rights }),
  token: fields({ ...token, endsAt: number }),
});

/** Copies the auth state into snapshot records, which later changes do not affect. */
export function authSnapshotRecords({
  isEnabled,
  revision,
  users,
  roles,
  tokens,
}: Users): UsersRecord[] {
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
