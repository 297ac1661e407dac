/** Finds the roles of etcd whose names mean something else in the target. */
import { Buffer } from "node:buffer";
import type { Permission, Role, User } from "../../client/users.ts";
import { ROOT, type Role as EtcdRole } from "../../core/kv/auth/users.ts";
import type { AuthData } from "../../etcd/files/auth-records.ts";
import { byteStringToText } from "../../lib/buffer.nodejs.ts";
import { endOfPrefix } from "../../lib/bytes.ts";

/** The users and roles of the target. */
export interface Accounts {
  readonly users: readonly User[];
  readonly roles: readonly Role[];
}

/**
 * Returns the roles that cannot be copied, because the users of one side would get the rights of
 * the other. `replaces` tells whether etcd's users and roles overwrite those with their names.
 */
export function conflictingRoles(etcd: AuthData, own: Accounts, replaces: boolean): EtcdRole[] {
  const etcdUsers = new Set(etcd.users.map(({ name }) => byteStringToText(name)));
  const isUnaffected = ({ name, roles }: User) => etcdUsers.has(name) || roles.includes(ROOT);
  return etcd.roles.filter((role) => {
    const known = own.roles.find(({ name }) => name === byteStringToText(role.name));
    if (known === undefined || role.name === ROOT) return false;
    const holders = own.users.filter(({ roles }) => roles.includes(known.name));
    const hasNewHolder = etcd.users
      .filter(({ roles }) => roles.includes(role.name))
      .some((user) => !holders.some(({ name }) => name === byteStringToText(user.name)));
    // etcd has no operator rights, so an import leaves them as they are.
    if (known.operator && hasNewHolder) return true;
    if (hasSamePermissions(role, known)) return false;
    return !replaces || !holders.every(isUnaffected);
  });
}

function hasSamePermissions(theirs: EtcdRole, own: Role): boolean {
  const ofEtcd = theirs.permissions.map(({ right, key, end }) => ({ right, key, end }));
  const ofTarget = own.permissions.map((each) => ({ right: each.right, ...rangeOf(each) }));
  const textOf = (all: readonly object[]) => all.map((each) => JSON.stringify(each)).toSorted();
  return textOf(ofEtcd).join() === textOf(ofTarget).join();
}

/** Returns the range as it is stored: in byte strings, and without an end for a single key. */
function rangeOf(permission: Permission & { readonly key_encoding?: "base64" }): {
  readonly key: string;
  readonly end?: string | null;
} {
  const bytesOf = (text: string) => Buffer.from(text, permission.key_encoding).toString("latin1");
  if ("key" in permission) return { key: bytesOf(permission.key) };
  if ("prefix" in permission) {
    const key = bytesOf(permission.prefix);
    return { key, end: endOfPrefix(key) };
  }
  const { start, end } = permission;
  return { key: bytesOf(start), end: end === undefined ? null : bytesOf(end) };
}
