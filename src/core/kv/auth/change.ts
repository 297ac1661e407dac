/** Applies changes to users, roles and tokens. authorize.ts has already checked permissions. */
import type { KeyRange } from "../mvcc/query.ts";
import { FIXED_RULES } from "../rules.ts";
import { lacksBcrypt, withBcrypt } from "./password-hash.ts";
import { bytesOfToken, type NewToken } from "./tokens.ts";
import {
  bytesOfGrant,
  bytesOfPermission,
  bytesOfRole,
  bytesOfUser,
  type Permission,
  type Role,
  ROOT,
  type User,
  type Users,
} from "./users.ts";

/** Creates or updates a user. Null fields are left unchanged. */
interface UserPut {
  readonly user: string;
  readonly passwordHash: string | null;
  readonly newRoles: readonly string[] | null;
}

type UserChange =
  | (UserPut & { readonly type: "putUser" })
  /** `setPassword` does not give a password to a user who was created without one. */
  | (Omit<UserPut, "newRoles"> & { readonly type: "addUser" | "setPassword" })
  | { readonly type: "deleteUser"; readonly user: string }
  | { readonly type: "grantRole" | "revokeRole"; readonly user: string; readonly role: string };

type RoleChange = { readonly role: string } & (
  | { readonly type: "addRole" | "deleteRole" }
  | ({ readonly type: "putRole" } & Omit<Role, "name">)
  /** `etcdGrant` follows etcd's rule for a repeated range: see `replacedByEtcdGrant`. */
  | { readonly type: "grantPermission" | "etcdGrant"; readonly permission: Permission }
  | { readonly type: "revokePermission"; readonly range: KeyRange }
);

type TokenChange =
  | (NewToken & { readonly type: "addToken" })
  | { readonly type: "renewToken" | "deleteToken"; readonly hash: string };

export type AuthChange =
  /** A `passwordHash` creates root or sets its password. With null, root must already exist. */
  | { readonly type: "enable"; readonly passwordHash: string | null }
  | { readonly type: "disable" }
  /** Adds a second hash of the same password, if the user still has `passwordHash`. */
  | {
      readonly type: "addBcrypt";
      readonly user: string;
      readonly passwordHash: string;
      readonly bcrypt: string;
    }
  | UserChange
  | RoleChange
  | TokenChange;

type AuthRefusal =
  | "USER_EXISTS"
  | "USER_NOT_FOUND"
  | "ROLE_EXISTS"
  | "ROLE_NOT_FOUND"
  | "ROLE_NOT_GRANTED"
  | "PERMISSION_NOT_GRANTED"
  | "TOKEN_NOT_FOUND"
  | "ROOT_NOT_FOUND"
  | "ROOT_WITHOUT_ROLE"
  | "ROOT_PROTECTED"
  | "TOO_MANY_USERS";

const NO_RIGHTS = { permissions: [], isOperator: false } as const;

type Outcome = AuthRefusal | "NO_CHANGE" | null;

export interface ChangeOptions {
  /** Cluster time. */
  readonly time: number;
  /**
   * The maximum number of sessions. If null, a new session evicts the oldest one, as in command
   * format 2: see `Tokens.addOrReplace`.
   */
  readonly sessionsMax: number | null;
}

/**
 * An upper bound on the bytes that the change adds, for the quota. Logins and enabling
 * authentication count as zero, because they must work in a full cluster.
 */
export function bytesAddedByAuthChange({ users, roles }: Users, change: AuthChange): number {
  const user = "user" in change ? users.get(change.user) : undefined;
  const role = "role" in change ? roles.get(change.role) : undefined;
  const { type } = change;
  if (type === "addToken") return change.purpose === null ? 0 : bytesOfToken(change);
  if (type === "grantRole")
    return user?.roles.includes(change.role) ? 0 : bytesOfGrant(change.role);
  if (type === "addUser" || type === "putUser" || type === "setPassword") {
    const passwordHash = change.passwordHash ?? user?.passwordHash ?? null;
    const granted = (type === "putUser" ? change.newRoles : null) ?? user?.roles ?? [];
    const after = bytesOfUser({ name: change.user, passwordHash, roles: granted });
    return Math.max(0, after - (user === undefined ? 0 : bytesOfUser(user)));
  }
  if (type === "grantPermission") {
    const isKnown = role?.permissions.some((each) => isSameRange(each, change.permission));
    return isKnown ? 0 : bytesOfPermission(change.permission);
  }
  if (type === "etcdGrant") {
    const replaces = role !== undefined && replacedByEtcdGrant(role, change.permission) >= 0;
    return replaces ? 0 : bytesOfPermission(change.permission);
  }
  if (type !== "addRole" && type !== "putRole") return 0;
  const { permissions } = type === "putRole" ? change : NO_RIGHTS;
  const after = bytesOfRole({ name: change.role, permissions });
  return Math.max(0, after - (role === undefined ? 0 : bytesOfRole(role)));
}

/** Applies the change. Returns an error code, or null on success. */
export function changeUsers(
  users: Users,
  change: AuthChange,
  options: ChangeOptions,
): AuthRefusal | null {
  if ("hash" in change) return changeToken(users, change, options);
  const refusal = applyChange(users, change);
  if (refusal === null) users.changed();
  return refusal === "NO_CHANGE" ? null : refusal;
}

function changeToken(
  users: Users,
  change: TokenChange,
  { time, sessionsMax }: ChangeOptions,
): AuthRefusal | null {
  const { tokens } = users;
  switch (change.type) {
    case "addToken":
      if (!users.users.has(change.user)) return "USER_NOT_FOUND";
      if (sessionsMax === null) return tokens.addOrReplace(change, time) ? null : "TOO_MANY_USERS";
      return tokens.add(change, time, sessionsMax) ? null : "TOO_MANY_USERS";
    case "renewToken":
      return tokens.renew(change.hash, time) ? null : "TOKEN_NOT_FOUND";
    case "deleteToken":
      if (!tokens.delete(change.hash)) return "TOKEN_NOT_FOUND";
      // A new auth revision cancels the watches that were opened with this token.
      users.changed();
      return null;
  }
}

function applyChange(users: Users, change: Exclude<AuthChange, TokenChange>): Outcome {
  if (change.type === "addBcrypt") {
    const user = users.users.get(change.user);
    if (user?.passwordHash === change.passwordHash && lacksBcrypt(change.passwordHash)) {
      users.setUser({ ...user, passwordHash: withBcrypt(change.passwordHash, change.bcrypt) });
    }
    // Permissions and tokens are unaffected, so the auth revision stays the same.
    return "NO_CHANGE";
  }
  if ("user" in change) return changeUser(users, change);
  if ("role" in change) return changeRole(users, change);
  if (change.type === "enable") return enable(users, change.passwordHash);
  if (!users.isEnabled) return "NO_CHANGE";
  users.isEnabled = false;
  return null;
}

/**
 * Enables authentication. Given a password, it creates root in the same step, so that nobody is
 * locked out in between.
 */
function enable(users: Users, passwordHash: string | null): Outcome {
  if (users.isEnabled && passwordHash === null) return "NO_CHANGE";
  const root = users.users.get(ROOT);
  if (passwordHash !== null) {
    const roles = [...new Set([...(root?.roles ?? []), ROOT])].toSorted();
    replaceUser(users, { name: ROOT, roles }, passwordHash);
  } else if (root === undefined) return "ROOT_NOT_FOUND";
  else if (!root.roles.includes(ROOT)) return "ROOT_WITHOUT_ROLE";
  users.isEnabled = true;
  return null;
}

/** Sets a new password, and invalidates the user's earlier logins and tokens. */
function replaceUser(
  users: Users,
  { name, roles }: Pick<User, "name" | "roles">,
  passwordHash: string | null,
): void {
  users.setUser({ name, roles, passwordHash, authRevision: users.revision + 1 });
  users.tokens.deleteByUser(name);
}

function changeUser(users: Users, change: UserChange): Outcome {
  if (change.type === "putUser") return putUser(users, change);
  if (change.type === "addUser") {
    const isKnown = users.users.has(change.user);
    return isKnown ? "USER_EXISTS" : putUser(users, { ...change, newRoles: null });
  }
  const { type, user: name } = change;
  const isRoleOfRoot = type === "revokeRole" && change.role === ROOT;
  const isRoot = users.isEnabled && name === ROOT;
  if (isRoot && (type === "deleteUser" || isRoleOfRoot)) return "ROOT_PROTECTED";
  const user = users.users.get(name);
  if (user === undefined) return "USER_NOT_FOUND";
  switch (type) {
    case "deleteUser":
      users.deleteUser(name);
      return null;
    case "setPassword":
      replaceUser(users, user, user.passwordHash === null ? null : change.passwordHash);
      return null;
    case "grantRole": {
      if (change.role !== ROOT && !users.roles.has(change.role)) return "ROLE_NOT_FOUND";
      if (user.roles.includes(change.role)) return "NO_CHANGE";
      if (user.roles.length >= FIXED_RULES.grantsMax) return "TOO_MANY_USERS";
      users.setUser({ ...user, roles: [...user.roles, change.role].toSorted() });
      return null;
    }
    case "revokeRole":
      if (!user.roles.includes(change.role)) return "ROLE_NOT_GRANTED";
      users.setUser({ ...user, roles: user.roles.filter((each) => each !== change.role) });
      return null;
  }
}

function putUser(users: Users, { user: name, passwordHash, newRoles }: UserPut): Outcome {
  const known = users.users.get(name);
  const roles = [...new Set(newRoles ?? known?.roles)].toSorted();
  if (users.isEnabled && name === ROOT && !roles.includes(ROOT)) return "ROOT_PROTECTED";
  if (roles.some((role) => role !== ROOT && !users.roles.has(role))) return "ROLE_NOT_FOUND";
  const isTooMany = known === undefined && users.users.size >= FIXED_RULES.usersMax;
  if (isTooMany || roles.length > FIXED_RULES.grantsMax) return "TOO_MANY_USERS";
  if (known === undefined || passwordHash !== null)
    replaceUser(users, { name, roles }, passwordHash);
  else users.setUser({ ...known, roles });
  return null;
}

function changeRole(users: Users, change: RoleChange): Outcome {
  const { role: name } = change;
  if (change.type === "deleteRole" && users.isEnabled && name === ROOT) return "ROOT_PROTECTED";
  const role = users.roles.get(name);
  if (change.type === "putRole") return putRole(users, { ...change, name });
  if (change.type === "addRole") {
    return role === undefined ? putRole(users, { name, ...NO_RIGHTS }) : "ROLE_EXISTS";
  }
  if (role === undefined) return "ROLE_NOT_FOUND";
  switch (change.type) {
    case "deleteRole":
      users.deleteRole(role);
      return null;
    case "grantPermission": {
      // A new permission replaces an existing one for the same range.
      const others = permissionsExcept(role, change.permission);
      return putRole(users, { ...role, permissions: [...others, change.permission] });
    }
    case "etcdGrant": {
      const { permission } = change;
      const at = replacedByEtcdGrant(role, permission);
      const permissions =
        at < 0 ? [...role.permissions, permission] : role.permissions.with(at, permission);
      return putRole(users, { ...role, permissions });
    }
    case "revokePermission": {
      const permissions = permissionsExcept(role, change.range);
      if (permissions.length === role.permissions.length) return "PERMISSION_NOT_GRANTED";
      return putRole(users, { ...role, permissions });
    }
  }
}

/** Creates or replaces a role. */
function putRole(users: Users, { name, permissions, isOperator }: Role): Outcome {
  const isTooMany = !users.roles.has(name) && users.roles.size >= FIXED_RULES.usersMax;
  if (isTooMany || permissions.length > FIXED_RULES.grantsMax) return "TOO_MANY_USERS";
  users.setRole({ name, permissions: permissions.toSorted(byKey), isOperator });
  return null;
}

/** The role's permissions, except the one for exactly this range. */
function permissionsExcept({ permissions }: Role, range: KeyRange): readonly Permission[] {
  return permissions.filter((each) => !isSameRange(each, range));
}

/**
 * The index of the permission that etcd replaces by a grant, or -1. etcd compares only the role's
 * first permission with that start key. If its end differs, etcd keeps the old and the new ones.
 */
function replacedByEtcdGrant({ permissions }: Role, range: KeyRange): number {
  const at = permissions.findIndex(({ key }) => key === range.key);
  return at >= 0 && permissions[at]?.end === range.end ? at : -1;
}

function isSameRange(a: KeyRange, b: KeyRange): boolean {
  return a.key === b.key && a.end === b.end;
}

function byKey(a: Permission, b: Permission): number {
  return a.key < b.key ? -1 : 1;
}
