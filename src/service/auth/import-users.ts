/** Imports etcd's users and roles. Their passwords are available only as hashes. */
import { extractBcryptHash, NO_LOGIN_HASH } from "../../core/kv/auth/password-hash.ts";
import type { Role, User } from "../../core/kv/auth/users.ts";
import type { Call } from "../../net/request/call.ts";
import { ServiceError } from "../../net/request/errors.ts";
import type { KvService } from "../kv-service.ts";

export interface ImportedUsers {
  readonly role: Omit<Role, "isOperator"> | undefined;
  readonly user: Omit<User, "authRevision"> | undefined;
  /** Whether to replace an existing user or role with the same name. */
  readonly replaces: boolean;
}

/** Resolves to whether anything was changed. Rejects with a ServiceError. */
export async function importUsers(
  service: Pick<KvService, "users">,
  { role, user, replaces }: ImportedUsers,
  call: Call,
): Promise<boolean> {
  if (role?.name === "" || user?.name === "")
    throw new ServiceError("INVALID_PARAM", "a name is empty");
  const { users: admin } = service;
  const known = await admin.find({ user: user?.name ?? "", role: role?.name ?? "" }, call);
  let hasChanged = false;
  if (
    role !== undefined &&
    (known.role === undefined || (replaces && !isSameRole(known.role, role)))
  ) {
    const isOperator = known.role?.isOperator ?? false;
    await admin.change(
      { type: "putRole", role: role.name, permissions: role.permissions, isOperator },
      call,
    );
    hasChanged = true;
  }
  if (user === undefined || (known.user !== undefined && !replaces)) return hasChanged;
  // Setting a password revokes the user's tokens, so skip it if it is unchanged.
  const passwordHash = known.user === undefined ? user.passwordHash : newHash(known.user, user);
  const hasSameRoles = known.user?.roles.join("\n") === user.roles.toSorted().join("\n");
  if (passwordHash === null && hasSameRoles) return hasChanged;
  await admin.change(
    { type: "putUser", user: user.name, passwordHash, newRoles: user.roles },
    call,
  );
  return true;
}

function isSameRole(known: Role, { permissions }: Pick<Role, "permissions">): boolean {
  const textOf = (all: Role["permissions"]) =>
    all
      .map(({ right, key, end }) => JSON.stringify({ right, key, end }))
      .toSorted()
      .join();
  return textOf(known.permissions) === textOf(permissions);
}

/**
 * Returns the password hash to store, or null if the password is unchanged. If the password was
 * removed in etcd, the result is a hash that matches no password.
 */
function newHash(known: User, { passwordHash }: Pick<User, "passwordHash">): string | null {
  if (known.passwordHash === null) return passwordHash;
  const wanted = passwordHash ?? NO_LOGIN_HASH;
  return (extractBcryptHash(known.passwordHash) ?? known.passwordHash) === wanted ? null : wanted;
}
