/** Copies the users and roles of etcd. */
import { byteStringToText } from "../../lib/buffer.nodejs.ts";
import type { AuthData } from "../../etcd/files/auth-records.ts";
import { ROOT } from "../../core/kv/auth/users.ts";
import type { ImportTarget } from "./target.ts";

export interface UsersOptions {
  /** Whether etcd's users and roles overwrite existing ones with the same name. */
  readonly replaces: boolean;
  /** The user that runs the import, if any. Its password and roles are never overwritten. */
  readonly importingUser: string | null;
  readonly warn: (text: string) => void;
  /** Reports data of etcd that is not copied. */
  readonly onLeftOut: (text: string) => void;
}

/** Returns the number of users and roles that were added or changed. Never deletes any. */
export async function copyUsers(
  { users, roles }: AuthData,
  target: ImportTarget,
  { replaces, importingUser, warn, onLeftOut }: UsersOptions,
): Promise<number> {
  if (users.length + roles.length === 0) return 0;
  let changed = 0;
  for (const { name, permissions } of roles) {
    const encoded = permissions.map(({ right, key, end }) => {
      return { right, key: btoa(key), end: typeof end === "string" ? btoa(end) : end };
    });
    const role = { name: btoa(name), permissions: encoded };
    if (await target.importUsers({ role, replace: replaces })) changed++;
  }
  const known = new Set([ROOT, ...roles.map(({ name }) => name)]);
  for (const { name, passwordHash, roles: granted } of users) {
    const names = granted.filter((role) => known.has(role)).map((role) => btoa(role));
    const user = { name: btoa(name), password_hash: passwordHash, roles: names };
    const replace = replaces && byteStringToText(name) !== importingUser;
    if (await target.importUsers({ user, replace })) changed++;
  }
  if (!replaces) return changed;
  const theirs = new Set(users.map(({ name }) => byteStringToText(name)));
  if (importingUser !== null && theirs.has(importingUser)) {
    onLeftOut(
      `user ${importingUser} runs this import, and keeps the password and roles of this cluster`,
    );
  }
  const others = (await target.users.list()).filter(
    ({ name }) => !theirs.has(name) && name !== importingUser,
  );
  if (others.length > 0) {
    warn(`these users are not in etcd, and are kept: ${others.map(({ name }) => name).join(", ")}`);
  }
  return changed;
}
