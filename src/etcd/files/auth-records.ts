/**
 * etcd's records of users and roles.
 *
 * ```
 * bucket auth       "authEnabled" -> 0 or 1 (1); "authRevision" -> revision (8)
 * bucket authUsers  name -> authpb.User
 * bucket authRoles  name -> authpb.Role
 * ```
 */
import type { UsersRecord } from "../../core/kv/auth/codec.ts";
import {
  BCRYPT_COST_MAX,
  bcryptCostOf,
  extractBcryptHash,
  NO_LOGIN_HASH,
} from "../../core/kv/auth/password-hash.ts";
import {
  type Permission,
  PERMISSION_TYPES,
  type Role,
  type User,
} from "../../core/kv/auth/users.ts";
import { IMPORTED_NUMBER_MAX } from "../../core/kv/commands/import.ts";
import type { Key } from "../../core/kv/mvcc/key.ts";
import { FIXED_RULES } from "../../core/kv/rules.ts";
import { ByteReader, byteString, byteStringToBytes, MalformedError } from "../../lib/bytes.ts";
import type { BoltReader } from "./bolt-reader.ts";
import { type NewRecord, boltRecord } from "./bolt-writer.ts";
import { type LimitViolations, quoteName } from "./limit-violations.ts";
import { DecodedMessage, type FieldWriter } from "./protobuf.ts";
import { messageRecord, uint64String } from "./records.ts";

/** As a range end, this byte means no upper bound. As a range start, it means the first key. */
const ZERO = "\0";

export interface AuthData {
  readonly isEnabled: boolean;
  readonly revision: number;
  readonly users: readonly User[];
  readonly roles: readonly Role[];
}

/** Throws MalformedError. */
export function readAuth(bolt: BoltReader, violations: LimitViolations): AuthData {
  const stored = bolt.get("auth", "authRevision");
  const revision = Math.max(1, stored === null ? 0 : new ByteReader(stored).u64());
  if (revision > IMPORTED_NUMBER_MAX) throw new MalformedError("an invalid auth revision");
  const all = <Item>(
    kind: "user" | "role",
    decode: (name: string, fields: DecodedMessage) => Item,
  ) => {
    const items: Item[] = [];
    for (const { key, value } of bolt.records(kind === "user" ? "authUsers" : "authRoles")) {
      const [name, fields] = [byteString(key), new DecodedMessage(value)];
      if (fields.string(1) !== name) throw new MalformedError(`an inconsistent ${kind}`);
      if (items.length === FIXED_RULES.usersMax) {
        violations.add(`more than ${FIXED_RULES.usersMax} ${kind}s`);
        break;
      }
      if (name.length > FIXED_RULES.userBytesMax) {
        violations.add(
          `${kind} ${quoteName(name)}, whose name has over ${FIXED_RULES.userBytesMax} bytes`,
        );
      }
      items.push(decode(name, fields));
    }
    return items;
  };
  return {
    isEnabled: bolt.get("auth", "authEnabled")?.[0] === 1,
    revision,
    users: all("user", (name, fields) => ({
      ...decodeUser(name, fields, violations),
      authRevision: revision,
    })),
    roles: all("role", (name, fields) => decodeRole(name, fields, violations)),
  };
}

function decodeUser(
  name: string,
  fields: DecodedMessage,
  violations: LimitViolations,
): Omit<User, "authRevision"> {
  const roles = [...new Set(fields.allBytes(3).map((role) => byteString(role)))].toSorted();
  if (roles.length > FIXED_RULES.grantsMax) {
    violations.add(`user ${quoteName(name)}, who has over ${FIXED_RULES.grantsMax} roles`);
  }
  if (fields.message(4).number(1) !== 0) return { name, roles, passwordHash: null };
  const hash = fields.string(2);
  const cost = bcryptCostOf(hash);
  if (cost !== null && cost > BCRYPT_COST_MAX) {
    violations.add(
      `the password of ${quoteName(name)}, with a bcrypt cost over ${BCRYPT_COST_MAX}`,
    );
  }
  return { name, roles, passwordHash: cost === null ? NO_LOGIN_HASH : hash };
}

function decodeRole(name: string, fields: DecodedMessage, violations: LimitViolations): Role {
  const all = fields.allBytes(2).map((bytes) => decodePermission(new DecodedMessage(bytes)));
  const permissions = all.filter(hasKeys);
  if (permissions.length > FIXED_RULES.grantsMax) {
    violations.add(`role ${quoteName(name)}, which has over ${FIXED_RULES.grantsMax} permissions`);
  }
  if (
    permissions.some(
      ({ key, end }) => Math.max(key.length, end?.length ?? 0) > FIXED_RULES.keyBytesMax,
    )
  )
    violations.add(
      `role ${quoteName(name)}, which names a key of over ${FIXED_RULES.keyBytesMax} bytes`,
    );
  return { name, permissions, isOperator: false };
}

function decodePermission(fields: DecodedMessage): Permission {
  const right = PERMISSION_TYPES[fields.number(1)];
  if (right === undefined) throw new MalformedError("an unknown kind of permission");
  const [key, end] = [fields.string(2) as Key, fields.string(3) as Key];
  return end === "" ? { right, key } : { right, key, end: end === ZERO ? null : end };
}

/** Whether the range is non-empty. In etcd, an empty range ending at ZERO would grant every key. */
function hasKeys({ key, end }: Permission): boolean {
  return end === undefined ? key !== "" : end === null || end > (key || ZERO);
}

export function usersRecordsOf({ isEnabled, revision, users, roles }: AuthData): UsersRecord[] {
  return [
    { type: "users", isEnabled, revision },
    ...users.map((user) => ({ type: "user", ...user }) as const),
    ...roles.map((role) => ({ type: "role", ...role }) as const),
  ];
}

/** Leaves out the tokens. */
export function authDataOf(records: readonly UsersRecord[]): AuthData {
  const { isEnabled = false, revision = 1 } = records.find((each) => each.type === "users") ?? {};
  const byName = (a: User | Role, b: User | Role) => (a.name < b.name ? -1 : 1);
  const users = records.filter((each) => each.type === "user").toSorted(byName);
  const roles = records.filter((each) => each.type === "role").toSorted(byName);
  return { isEnabled, revision, users, roles };
}

export function authRecordsOf({ isEnabled, revision }: AuthData): NewRecord[] {
  return [
    boltRecord("authEnabled", Uint8Array.of(isEnabled ? 1 : 0)),
    boltRecord("authRevision", byteStringToBytes(uint64String(revision))),
  ];
}

/** Encodes a user. A user without a bcrypt hash cannot sign in to etcd with a password. */
export function userRecordOf({ name, passwordHash, roles }: User): NewRecord {
  return messageRecord(name, (out) => {
    out.bytes(1, name);
    out.bytes(2, extractBcryptHash(passwordHash ?? "") ?? "");
    for (const role of roles) out.bytes(3, role);
    out.message(4, (options, hash) => options.number(1, hash === null ? 1 : 0), passwordHash);
  });
}

export function roleRecordOf({ name, permissions }: Role): NewRecord {
  return messageRecord(name, (out) => {
    out.bytes(1, name);
    for (const each of permissions.filter(hasKeys)) {
      out.message(2, permissionFields, { ...each, key: each.key || (ZERO as Key) });
    }
  });
}

export function permissionFields(out: FieldWriter, { right, key, end }: Permission): void {
  out.number(1, PERMISSION_TYPES.indexOf(right));
  out.bytes(2, key);
  if (end !== undefined) out.bytes(3, end ?? ZERO);
}
