/** Users, roles and tokens of a cluster. */
import type { Caller, CallOptions } from "./caller.ts";
import { QuorateError } from "./error.ts";
import type { HttpRequest } from "./http-client.ts";
import { camelCased } from "./status.ts";
import { keyOf } from "./values.ts";

/** One key, all keys with a prefix, or the keys from `start` up to, but not including, `end`. */
export type PermissionRange =
  | { readonly key: string }
  | { readonly prefix: string }
  | { readonly start: string; readonly end?: string | undefined };

export type Permission = { readonly right: "read" | "write" | "readwrite" } & PermissionRange;

export interface Role {
  readonly name: string;
  readonly permissions: readonly Permission[];
  /** Whether its users may change members and leadership, compact, and save snapshots. */
  readonly operator: boolean;
}

export interface User {
  readonly name: string;
  /** The role `root` may do everything. */
  readonly roles: readonly string[];
  /** Whether it has one. */
  readonly password: boolean;
}

export interface Token {
  /** To revoke it by. */
  readonly id: string;
  readonly user: string;
  readonly purpose: string;
  readonly expiresInMs: number;
}

export interface NewToken {
  /** The client's own user, unless it is given. */
  readonly user?: string | undefined;
  readonly purpose?: string | undefined;
  /** 90 days, unless it is given. */
  readonly ttlMs?: number | undefined;
}

export interface AuthStatus {
  /** Whether clients must be users. */
  readonly enabled: boolean;
  /** Null: the client is anonymous. */
  readonly user: string | null;
}

const AUTH = "/v1/auth";
const TOKENS = "/v1/tokens";

/** Manages who may do what. All but a user's own tokens is for users with the role root. */
export class Users {
  readonly #caller: Caller;

  constructor(caller: Caller) {
    this.#caller = caller;
  }

  status(options: CallOptions = {}): Promise<AuthStatus> {
    return this.#caller.call({ kind: "read", method: "GET", path: AUTH }, options);
  }

  /** Enables authentication: every request then needs a user. `password`: a new one for root. */
  async enable(password?: string, options: CallOptions = {}): Promise<void> {
    await this.#change({ method: "PUT", path: AUTH, json: { enabled: true, password } }, options);
  }

  async disable(options: CallOptions = {}): Promise<void> {
    await this.#change({ method: "PUT", path: AUTH, json: { enabled: false } }, options);
  }

  async list(options: CallOptions = {}): Promise<readonly User[]> {
    const call = { kind: "read", method: "GET", path: "/v1/users" } as const;
    return (await this.#caller.call<{ users: User[] }>(call, options)).users;
  }

  /** Null: there is no such user. */
  get(name: string, options: CallOptions = {}): Promise<User | null> {
    return this.#find("users", name, options);
  }

  /** Adds one role to a user, and keeps its other roles. */
  async grantRole(name: string, role: string, options: CallOptions = {}): Promise<User> {
    const json = { grant: role };
    return this.#change({ method: "PATCH", path: pathOf("users", name), json }, options);
  }

  /** Removes one role from a user. Rejects with ROLE_NOT_GRANTED if the user does not have it. */
  async revokeRole(name: string, role: string, options: CallOptions = {}): Promise<User> {
    const json = { revoke: role };
    return this.#change({ method: "PATCH", path: pathOf("users", name), json }, options);
  }

  /** Makes a user, or changes what is given. */
  put(
    name: string,
    json: {
      readonly password?: string | undefined;
      readonly roles?: readonly string[] | undefined;
    },
    options: CallOptions = {},
  ): Promise<User> {
    return this.#change({ method: "PUT", path: pathOf("users", name), json }, options);
  }

  /** Deletes a user with its tokens. */
  async delete(name: string, options: CallOptions = {}): Promise<void> {
    await this.#change({ method: "DELETE", path: pathOf("users", name) }, options);
  }

  async roles(options: CallOptions = {}): Promise<readonly Role[]> {
    const call = { kind: "read", method: "GET", path: "/v1/roles" } as const;
    return (await this.#caller.call<{ roles: Role[] }>(call, options)).roles;
  }

  /** Null: there is no such role. */
  getRole(name: string, options: CallOptions = {}): Promise<Role | null> {
    return this.#find("roles", name, options);
  }

  /** Adds one permission to a role. It replaces an existing one for the same keys. */
  async grantPermission(role: string, grant: Permission, options: CallOptions = {}): Promise<Role> {
    return this.#change({ method: "PATCH", path: pathOf("roles", role), json: { grant } }, options);
  }

  /** Removes the permission for exactly these keys, or rejects with PERMISSION_NOT_GRANTED. */
  async revokePermission(
    role: string,
    range: PermissionRange,
    options: CallOptions = {},
  ): Promise<Role> {
    // The range may be a permission from `getRole`.
    const json = { revoke: { ...range, right: undefined } };
    return this.#change({ method: "PATCH", path: pathOf("roles", role), json }, options);
  }

  /** Makes a role, or replaces all that its users may do. */
  putRole(
    { name, ...json }: Omit<Role, "operator"> & Partial<Role>,
    options: CallOptions = {},
  ): Promise<Role> {
    return this.#change({ method: "PUT", path: pathOf("roles", name), json }, options);
  }

  async deleteRole(name: string, options: CallOptions = {}): Promise<void> {
    await this.#change({ method: "DELETE", path: pathOf("roles", name) }, options);
  }

  /** The client's own tokens; all, for root. */
  async tokens(options: CallOptions = {}): Promise<readonly Token[]> {
    const call = { kind: "read", method: "GET", path: TOKENS } as const;
    const { tokens } = await this.#caller.call<{ tokens: object[] }>(call, options);
    return tokens.map((token) => camelCased(token) as Token);
  }

  /** Makes a token, by which a program is a user. It cannot be read again. */
  async createToken(
    { ttlMs, ...about }: NewToken = {},
    options: CallOptions = {},
  ): Promise<Token & { readonly token: string }> {
    const ttl = ttlMs === undefined ? undefined : ttlMs / 1_000;
    const call = { kind: "once", method: "POST", path: TOKENS, json: { ...about, ttl } } as const;
    return camelCased(await this.#caller.call<object>(call, options)) as Token & { token: string };
  }

  async revokeToken(id: string, options: CallOptions = {}): Promise<void> {
    await this.#change({ method: "DELETE", path: pathOf("tokens", id) }, options);
  }

  async #find<Body>(kind: "users" | "roles", name: string, options: CallOptions) {
    const call = { kind: "read", method: "GET", path: pathOf(kind, name) } as const;
    try {
      return await this.#caller.call<Body>(call, options);
    } catch (error) {
      const missing = kind === "users" ? "USER_NOT_FOUND" : "ROLE_NOT_FOUND";
      if (error instanceof QuorateError && error.code === missing) return null;
      throw error;
    }
  }

  #change<Body>(change: HttpRequest, options: CallOptions): Promise<Body> {
    return this.#caller.call<Body>({ kind: "idempotent", ...change }, options);
  }
}

function pathOf(kind: "users" | "roles" | "tokens", name: string): string {
  return `/v1/${kind}/${encodeURIComponent(keyOf("a name", name))}`;
}
