/** Copies the users and roles of etcd. */
import { isDeepStrictEqual } from "node:util";
import { byteStringToText } from "../../lib/buffer.nodejs.ts";
import type { AuthData } from "../../etcd/files/auth-records.ts";
import { type Role, ROOT, type User } from "../../core/kv/auth/users.ts";
import { CommandError, EXIT } from "../exit.ts";
import { type Accounts, conflictingRoles } from "./role-conflicts.ts";
import type { ImportTarget } from "./target.ts";

export interface UsersOptions {
  /** Whether etcd's users and roles overwrite existing ones with the same name. */
  readonly replaces: boolean;
  readonly warn: (text: string) => void;
  /** Reports data of etcd that is not copied. */
  readonly onLeftOut: (text: string) => void;
}

export class ImportedUsers {
  /** The user that runs the import, if any. Its password and roles are never overwritten. */
  importingUser: string | null = null;
  readonly #target: ImportTarget;
  readonly #options: UsersOptions;
  /** The names that this import has written. A later snapshot may overwrite them. */
  readonly #written = { users: new Set<string>(), roles: new Set<string>() };

  constructor(target: ImportTarget, options: UsersOptions) {
    this.#target = target;
    this.#options = options;
  }

  /** Rejects with CommandError if a role of etcd would merge with one of the target. */
  async refuseConflicts(auth: AuthData): Promise<void> {
    if (auth.roles.length === 0) return;
    const [role] = this.#conflicts(auth, await this.#accounts());
    if (role === undefined) return;
    const remedy = "rename the role on one side, or delete it here";
    throw new CommandError(
      `${conflictText(role)}, so nothing was imported: ${remedy}`,
      EXIT.failed,
    );
  }

  /** Returns the number of users and roles that were added or changed. Never deletes any. */
  async copy(auth: AuthData): Promise<number> {
    if (auth.users.length + auth.roles.length === 0) return 0;
    const own = await this.#accounts();
    // Either side may have changed its roles since `refuseConflicts`.
    const conflicts = this.#conflicts(auth, own);
    for (const role of conflicts) {
      this.#options.onLeftOut(`${conflictText(role)}, so it is neither copied nor granted`);
    }
    const roles = auth.roles.filter((role) => !conflicts.includes(role));
    const grantable = new Set([ROOT, ...roles.map(({ name }) => name)]);
    let changed = 0;
    for (const role of roles) if (await this.#copyRole(role)) changed++;
    for (const user of auth.users) {
      const granted = user.roles.filter((role) => grantable.has(role));
      if (await this.#copyUser({ ...user, roles: granted }, own)) changed++;
    }
    if (this.#options.replaces) this.#reportKeptUsers(auth, own);
    return changed;
  }

  async #accounts(): Promise<Accounts> {
    const { users } = this.#target;
    return { users: await users.list(), roles: await users.roles() };
  }

  #conflicts(auth: AuthData, own: Accounts): Role[] {
    const roles = conflictingRoles(auth, own, this.#options.replaces);
    return roles.filter(({ name }) => !this.#written.roles.has(name));
  }

  async #copyRole({ name, permissions }: Role): Promise<boolean> {
    const encoded = permissions.map(({ right, key, end }) => {
      return { right, key: btoa(key), end: typeof end === "string" ? btoa(end) : end };
    });
    const role = { name: btoa(name), permissions: encoded };
    const replace = this.#options.replaces || this.#written.roles.has(name);
    const hasChanged = await this.#target.importUsers({ role, replace });
    if (hasChanged) this.#written.roles.add(name);
    return hasChanged;
  }

  async #copyUser({ name, passwordHash, roles }: User, own: Accounts): Promise<boolean> {
    const { replaces, onLeftOut } = this.#options;
    const text = byteStringToText(name);
    const kept = "keeps the password and roles of this cluster";
    const replace = (replaces || this.#written.users.has(name)) && text !== this.importingUser;
    const known = own.users.find((each) => each.name === text);
    if (replaces && !replace) {
      onLeftOut(`user ${text} runs this import, and ${kept}`);
    } else if (!replace && known !== undefined) {
      const wanted = roles.map(byteStringToText).toSorted();
      const differs = !isDeepStrictEqual(wanted, known.roles.toSorted());
      if (differs) onLeftOut(`user ${text} has other roles in etcd, and ${kept}`);
    }
    const names = roles.map((role) => btoa(role));
    const user = { name: btoa(name), password_hash: passwordHash, roles: names };
    const hasChanged = await this.#target.importUsers({ user, replace });
    if (hasChanged) this.#written.users.add(name);
    return hasChanged;
  }

  #reportKeptUsers({ users }: AuthData, own: Accounts): void {
    const theirs = new Set(users.map(({ name }) => byteStringToText(name)));
    const kept = own.users
      .map(({ name }) => name)
      .filter((name) => !theirs.has(name) && name !== this.importingUser);
    if (kept.length === 0) return;
    this.#options.warn(`these users are not in etcd, and are kept: ${kept.join(", ")}`);
  }
}

function conflictText({ name }: Role): string {
  return `the role ${byteStringToText(name)} has other rights in this cluster than in etcd`;
}
