/** Manages users, roles and tokens. Only root may do so, but users manage their own tokens. */
import { byteStringToText, textToByteString } from "../../lib/buffer.nodejs.ts";
import type { AuthChange } from "../../core/kv/auth/change.ts";
import type { Token } from "../../core/kv/auth/tokens.ts";
import {
  type AccessRequirement,
  type Permission,
  type Role,
  ROOT,
  type User,
} from "../../core/kv/auth/users.ts";
import type { KvStore } from "../../core/kv/store.ts";
import { type Call, userOf, withNewDeadline } from "../../net/request/call.ts";
import { asServiceError, ServiceError } from "../../net/request/errors.ts";
import type { ReadBarrier } from "../leader/read-barrier.ts";
import { accessRefused, refusalError } from "../refusals.ts";
import type { Authenticator, AuthenticatorDeps } from "./credentials.ts";
import { tokenId } from "./names.ts";
import { hashPassword, hashToken, newToken, PASSWORD_CHARS_MAX } from "./secrets.nodejs.ts";
import type { Password } from "./passwords.ts";
import type { Propagation } from "./propagation.ts";
import type { Scheduler } from "../../lib/scheduler.ts";
import { listMemoryBytes } from "../../net/request/limits.ts";
import { waitForFirstSlice } from "../../net/request/slices.ts";
import { FIXED_RULES } from "../../core/kv/rules.ts";
import { cancelled } from "../../net/request/scope.ts";

export interface UserAdminDeps extends AuthenticatorDeps {
  readonly readBarrier: ReadBarrier;
  readonly authenticator: Authenticator;
  readonly propagation: Propagation;
  readonly scheduler: Scheduler;
  readonly sessionMs?: number | undefined;
}

interface UserFields {
  readonly password: string | null;
  readonly roles: readonly string[] | null;
}

export interface NewToken {
  readonly user: string;
  /** A free-text description from the token's creator. */
  readonly purpose: string;
  readonly ttlMs: number;
}

export interface TokenView {
  readonly id: string;
  readonly user: string;
  readonly purpose: string;
  /** The time until the token expires. */
  readonly leftMs: number;
}

/** A session token from a password login expires after this much idle time, as in etcd. */
const SESSION_MS = 300_000;

/** Promises reject with a ServiceError. */
export class UserAdmin {
  readonly #deps: UserAdminDeps;
  /** Serializes password hashing, which shares the thread pool with disk I/O. */
  #hashQueue: Promise<unknown> = Promise.resolve();

  constructor(deps: UserAdminDeps) {
    this.#deps = deps;
  }

  /** Resolves when all reachable members have applied the change. Its names are byte strings. */
  async change(change: AuthChange, call: Call): Promise<void> {
    const { readBarrier, writer, propagation } = this.#deps;
    await readBarrier.checkForwarding(call);
    // The call's idempotency key is not needed, because repeating the change is harmless.
    const result = await writer.propose({ type: "auth", change }, call, call.deadline);
    if (!result.ok) throw refusalError(result);
    // New tokens need no propagation, because a node that sees an unknown token catches up first.
    if (change.type !== "addToken") await propagation.complete(call.deadline);
  }

  /** Grants by etcd's rule. */
  async grantLikeEtcd(role: string, permission: Permission, call: Call): Promise<void> {
    await this.change({ type: "etcdGrant", role: textToByteString(role), permission }, call);
  }

  /** Enables authentication. `password`, if given, becomes root's password. */
  async enable(password: string | null, call: Call): Promise<void> {
    const passwordHash = await this.#hash("root", password, call);
    await this.change({ type: "enable", passwordHash }, call);
  }

  /** A user without a password authenticates with a certificate or a token. */
  async add(user: string, password: string | null, call: Call): Promise<void> {
    const passwordHash = await this.#hash(user, password, call);
    await this.change({ type: "addUser", user: textToByteString(user), passwordHash }, call);
  }

  /** Rejects with USER_EXISTS if the name is in use. */
  async create(user: string, { password, roles }: UserFields, call: Call): Promise<User> {
    // A missing role must be refused before the user exists.
    for (const role of roles ?? []) if (role !== ROOT) await this.role(role, call);
    await this.add(user, password, call);
    return this.put(user, { roles, password: null }, call).catch(failAfterCreation);
  }

  /** Creates the user, or updates the fields that are not null. */
  async put(user: string, { password, roles }: UserFields, call: Call): Promise<User> {
    const passwordHash = await this.#hash(user, password, call);
    const newRoles = roles?.map(textToByteString) ?? null;
    const name = textToByteString(user);
    return this.changeUser({ type: "putUser", user: name, passwordHash, newRoles }, call);
  }

  /** Like `change`, but returns the changed user. */
  async changeUser(change: Extract<AuthChange, { user: string }>, call: Call): Promise<User> {
    await this.change(change, call);
    return this.#readBack(({ users }) => users.get(change.user));
  }

  /** Like `change`, but returns the changed role. */
  async changeRole(change: Extract<AuthChange, { role: string }>, call: Call): Promise<Role> {
    await this.change(change, call);
    return this.#readBack(({ roles }) => roles.get(change.role));
  }

  /** Rejects with ROLE_EXISTS if the name is in use. */
  async createRole(role: Role, call: Call): Promise<Role> {
    // The built-in role has full access, whatever permissions are stored for it.
    if (role.name === ROOT) throw new ServiceError("ROLE_EXISTS", "the role root is built in");
    await this.change({ type: "addRole", role: role.name }, call);
    return this.putRole(role, call).catch(failAfterCreation);
  }

  /** Creates the role, or replaces its permissions. */
  async putRole({ name: role, ...rights }: Role, call: Call): Promise<Role> {
    return this.changeRole({ type: "putRole", role, ...rights }, call);
  }

  async setPassword({ user, password }: Password, call: Call): Promise<void> {
    const passwordHash = await this.#hash(user, password, call);
    await this.change({ type: "setPassword", user: textToByteString(user), passwordHash }, call);
  }

  /** Verifies the password, and resolves to a session token. */
  async login(password: Password, call: Call): Promise<string> {
    const { store, readBarrier, authenticator, signedTokens, clock } = this.#deps;
    const timeoutMs = call.deadline - clock.now();
    authenticator.checkLoginRateLimit(password, call.client);
    await readBarrier.waitForReadIndex(call.deadline);
    if (!store.users.isEnabled)
      throw new ServiceError("AUTH_NOT_ENABLED", "there are no users yet");
    const author = await authenticator.verify(password, call.client, call.scope);
    if (call.scope?.isClosed === true) throw cancelled();
    if (signedTokens !== null) return signedTokens.sign(author);
    const about = { user: author.user, purpose: null, ttlMs: this.#deps.sessionMs ?? SESSION_MS };
    // As in etcd, the wait for the password check does not count against the write's timeout.
    return this.#newToken(about, withNewDeadline({ ...call, author }, timeoutMs));
  }

  /** The result includes the token itself, which cannot be retrieved later. */
  async createToken(
    { user, purpose, ttlMs }: NewToken,
    call: Call,
  ): Promise<TokenView & { readonly token: string }> {
    const about = { user: textToByteString(user), purpose: textToByteString(purpose), ttlMs };
    const token = await this.#newToken(about, call);
    return { id: tokenId(hashToken(token)), user, purpose, leftMs: ttlMs, token };
  }

  /** Lists API tokens: the client's own, or all of them for root. */
  async tokens(call: Call): Promise<readonly TokenView[]> {
    const { node, permissions } = this.#deps;
    const all = await this.#readAll("user", call, ({ tokens }) => tokens.apiTokens());
    return all.flatMap(({ hash, user, purpose, endsAt }) => {
      const isHidden = purpose === null || permissions.refusalOf(call, { user }) !== null;
      const leftMs = endsAt - node.clusterTime();
      if (isHidden || leftMs <= 0) return [];
      return [
        {
          id: tokenId(hash),
          user: byteStringToText(user),
          purpose: byteStringToText(purpose),
          leftMs,
        },
      ];
    });
  }

  async revokeToken(id: string, call: Call): Promise<void> {
    const all = await this.#readAll("user", call, ({ tokens }) => tokens.apiTokens());
    const found = all.find(({ hash }) => tokenId(hash) === id);
    if (found === undefined) throw accessRefused("TOKEN_NOT_FOUND");
    await this.change({ type: "deleteToken", hash: found.hash }, call);
  }

  /** Whether authentication is enabled, and the auth revision. Needs no permission. */
  get status(): Pick<KvStore["users"], "isEnabled" | "revision"> {
    return this.#deps.store.users;
  }

  /** Whether the user exists without a password, according to this node's state. */
  hasNoPassword(name: string): boolean {
    return this.#deps.store.users.users.get(textToByteString(name))?.passwordHash === null;
  }

  /** Reads a user. Users other than root may read only themselves. */
  async user(name: string, call: Call): Promise<User> {
    const user = textToByteString(name);
    const found = await this.#read({ user }, call, ({ users }) => users.get(user));
    if (found === undefined) throw accessRefused("USER_NOT_FOUND");
    return found;
  }

  /** Reads a role. Users other than root may read only their own roles. */
  async role(name: string, call: Call): Promise<Role> {
    const role = textToByteString(name);
    const author = userOf(call);
    const found = await this.#read("user", call, ({ users, roles }) => {
      const isOwn = author !== null && users.get(author.user)?.roles.includes(role) === true;
      if (!isOwn) this.#deps.permissions.authorize(call, "root");
      return roles.get(role);
    });
    if (found === undefined) throw accessRefused("ROLE_NOT_FOUND");
    return found;
  }

  /** Looks up a user and a role by their byte-string names. Requires root. */
  find(
    names: { readonly user: string; readonly role: string },
    call: Call,
  ): Promise<{ readonly user: User | undefined; readonly role: Role | undefined }> {
    return this.#read("root", call, ({ users, roles }) => {
      return { user: users.get(names.user), role: roles.get(names.role) };
    });
  }

  /** All users or roles, sorted by name. Requires root. */
  async list<Item extends { readonly name: string }>(
    call: Call,
    listOf: (users: KvStore["users"]) => ReadonlyMap<string, Item>,
  ): Promise<readonly Item[]> {
    const found = await this.#readAll("root", call, (users) => [...listOf(users).values()]);
    return found.toSorted((a, b) => (a.name < b.name ? -1 : 1));
  }

  /** Performs a linearizable read of the auth state, after checking the permission. */
  async #read<Found>(
    need: AccessRequirement,
    call: Call,
    read: (users: KvStore["users"]) => Found,
  ): Promise<Found> {
    const { store, readBarrier, permissions } = this.#deps;
    await readBarrier.waitLinearizable(call);
    permissions.authorize(call, need);
    return read(store.users);
  }

  /** Like `#read`, but goes through the scheduler, because the result may be a long list. */
  async #readAll<Found>(
    need: AccessRequirement,
    call: Call,
    read: (users: KvStore["users"]) => Found,
  ): Promise<Found> {
    const { store, readBarrier, permissions, scheduler } = this.#deps;
    await readBarrier.waitLinearizable(call);
    await waitForFirstSlice(scheduler, call, listMemoryBytes(FIXED_RULES.usersMax));
    permissions.authorize(call, need);
    return read(store.users);
  }

  /**
   * Reads back a change without a permission check: it may have revoked the author's own access.
   */
  #readBack<Found>(read: (users: KvStore["users"]) => Found | undefined): Found {
    const found = read(this.#deps.store.users);
    if (found !== undefined) return found;
    throw new ServiceError(
      "COMMIT_TIMEOUT",
      "the change was applied, but another client then deleted the user or role",
    );
  }

  /** Hashes a password. The caller's permission is checked first, because hashing is slow. */
  async #hash(name: string, password: string | null, call: Call): Promise<string | null> {
    if (password === null) return null;
    const user = await this.#read("root", call, ({ users }) => users.get(textToByteString(name)));
    if (password.length > PASSWORD_CHARS_MAX) {
      const text = `a password has at most ${PASSWORD_CHARS_MAX} characters`;
      throw new ServiceError("INVALID_PARAM", text);
    }
    const hash = this.#hashQueue.then(() => {
      // Skip disconnected clients, whose queued hashes could delay the others for minutes.
      if (call.scope?.isClosed === true) throw cancelled();
      return hashPassword(password, user?.passwordHash);
    });
    this.#hashQueue = hash.catch(() => {});
    return hash;
  }

  async #newToken(about: Omit<Token, "hash" | "endsAt">, call: Call): Promise<string> {
    const token = newToken();
    await this.change({ type: "addToken", hash: hashToken(token), ...about }, call);
    return token;
  }
}

/** The commands that create a user or role grant nothing, so a second command follows them. */
function failAfterCreation(error: unknown): never {
  const { message } = asServiceError(error);
  const text = `the user or role was created, but it may lack its roles or permissions: ${message}`;
  throw new ServiceError("COMMIT_TIMEOUT", text);
}
