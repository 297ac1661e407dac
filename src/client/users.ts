/** Users, roles and tokens of a cluster. */
import {
  durationToSeconds,
  oneOf,
  onlyFieldOf,
  optional,
  optionalList,
  validateBoolean,
  validateKey,
  validateObject,
  validateOptions,
  validateString,
} from "./arguments.ts";
import type { Call, Caller, CallOptions } from "./transport/caller.ts";
import { QuorateError } from "./error.ts";
import type { HttpRequest } from "./transport/http-client.ts";
import { ADMIN_FIELDS, OPTIONS } from "./known-fields.ts";
import { toCamelCaseKeys } from "./status.ts";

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
  /** The names of the user's roles. The role `root` has all permissions. */
  readonly roles: readonly string[];
  /** Whether the user has a password. */
  readonly password: boolean;
}

export interface Token {
  /** The ID to pass to `revokeToken`. */
  readonly id: string;
  readonly user: string;
  readonly purpose: string;
  readonly expiresInMs: number;
}

export interface NewToken {
  /** The owner of the token. Defaults to the authenticated user. */
  readonly user?: string | undefined;
  readonly purpose?: string | undefined;
  /** The lifetime of the token. Defaults to 90 days. */
  readonly ttlMs?: number | undefined;
}

export interface AuthStatus {
  /** Whether authentication is required. */
  readonly enabled: boolean;
  /** The authenticated user, or null if the client is anonymous. */
  readonly user: string | null;
}

const AUTH = "/v1/auth";
const TOKENS = "/v1/tokens";
const validateRight = oneOf("read", "write", "readwrite");

/** Manages users, roles and tokens. Requires the role root, except for a user's own tokens. */
export class Users {
  readonly #caller: Caller;

  constructor(caller: Caller) {
    this.#caller = caller;
  }

  status(options: CallOptions = {}): Promise<AuthStatus> {
    return this.#call({ kind: "read", method: "GET", path: AUTH }, options);
  }

  /** Enables authentication for all requests. `password`, if given, becomes root's password. */
  async enable(password?: string, options: CallOptions = {}): Promise<void> {
    const json = { enabled: true, password: optional(validateString, "password", password) };
    await this.#change({ method: "PUT", path: AUTH, json }, options);
  }

  async disable(options: CallOptions = {}): Promise<void> {
    await this.#change({ method: "PUT", path: AUTH, json: { enabled: false } }, options);
  }

  async list(options: CallOptions = {}): Promise<readonly User[]> {
    const call = { kind: "read", method: "GET", path: "/v1/users" } as const;
    return (await this.#call<{ users: User[] }>(call, options)).users;
  }

  /** Returns null if the user does not exist. */
  get(name: string, options: CallOptions = {}): Promise<User | null> {
    return this.#find("users", name, options);
  }

  /** Adds one role to a user, and keeps its other roles. */
  async grantRole(name: string, role: string, options: CallOptions = {}): Promise<User> {
    const json = { grant: validateKey("a role", role) };
    return this.#change({ method: "PATCH", path: pathOf("users", name), json }, options);
  }

  /** Removes one role from a user. Rejects with ROLE_NOT_GRANTED if the user does not have it. */
  async revokeRole(name: string, role: string, options: CallOptions = {}): Promise<User> {
    const json = { revoke: validateKey("a role", role) };
    return this.#change({ method: "PATCH", path: pathOf("users", name), json }, options);
  }

  /** Creates a user, or updates the given fields of an existing one. */
  async put(
    name: string,
    json: {
      readonly password?: string | undefined;
      readonly roles?: readonly string[] | undefined;
    },
    options: CallOptions = {},
  ): Promise<User> {
    validateObject("a user", json, ADMIN_FIELDS.user);
    optional(validateString, "password", json.password);
    optionalList("roles", json.roles, validateKey);
    return this.#change({ method: "PUT", path: pathOf("users", name), json }, options);
  }

  /** Deletes a user with its tokens. */
  async delete(name: string, options: CallOptions = {}): Promise<void> {
    await this.#change({ method: "DELETE", path: pathOf("users", name) }, options);
  }

  async roles(options: CallOptions = {}): Promise<readonly Role[]> {
    const call = { kind: "read", method: "GET", path: "/v1/roles" } as const;
    return (await this.#call<{ roles: Role[] }>(call, options)).roles;
  }

  /** Returns null if the role does not exist. */
  getRole(name: string, options: CallOptions = {}): Promise<Role | null> {
    return this.#find("roles", name, options);
  }

  /** Adds one permission to a role. It replaces an existing one for the same keys. */
  async grantPermission(role: string, grant: Permission, options: CallOptions = {}): Promise<Role> {
    validatePermission("a permission", grant);
    return this.#change({ method: "PATCH", path: pathOf("roles", role), json: { grant } }, options);
  }

  /** Removes the permission for exactly these keys, or rejects with PERMISSION_NOT_GRANTED. */
  async revokePermission(
    role: string,
    range: PermissionRange,
    options: CallOptions = {},
  ): Promise<Role> {
    validateRange("a range", range);
    // Drops `right`, because the caller may pass a whole permission from `getRole`.
    const json = { revoke: { ...range, right: undefined } };
    return this.#change({ method: "PATCH", path: pathOf("roles", role), json }, options);
  }

  /** Creates a role, or replaces all its permissions. */
  async putRole(
    role: Omit<Role, "operator"> & Partial<Role>,
    options: CallOptions = {},
  ): Promise<Role> {
    const { name, ...json } = validateObject("a role", role, ADMIN_FIELDS.role);
    optionalList("permissions", json.permissions, validatePermission);
    optional(validateBoolean, "operator", json.operator);
    return this.#change({ method: "PUT", path: pathOf("roles", name), json }, options);
  }

  async deleteRole(name: string, options: CallOptions = {}): Promise<void> {
    await this.#change({ method: "DELETE", path: pathOf("roles", name) }, options);
  }

  /** Lists the authenticated user's tokens, or all tokens for root. */
  async tokens(options: CallOptions = {}): Promise<readonly Token[]> {
    const call = { kind: "read", method: "GET", path: TOKENS } as const;
    const { tokens } = await this.#call<{ tokens: object[] }>(call, options);
    return tokens.map((token) => toCamelCaseKeys(token) as Token);
  }

  /** Creates an API token. Its secret is returned only by this call. */
  async createToken(
    token: NewToken = {},
    options: CallOptions = {},
  ): Promise<Token & { readonly token: string }> {
    const { ttlMs, ...about } = validateObject("a token", token, ADMIN_FIELDS.token);
    optional(validateKey, "user", about.user);
    optional(validateString, "purpose", about.purpose);
    const ttl = optional(durationToSeconds, "ttlMs", ttlMs);
    const call = { kind: "once", method: "POST", path: TOKENS, json: { ...about, ttl } } as const;
    return toCamelCaseKeys(await this.#call<object>(call, options)) as Token & {
      token: string;
    };
  }

  async revokeToken(id: string, options: CallOptions = {}): Promise<void> {
    await this.#change({ method: "DELETE", path: pathOf("tokens", id) }, options);
  }

  async #find<Body>(kind: "users" | "roles", name: string, options: CallOptions) {
    const call = { kind: "read", method: "GET", path: pathOf(kind, name) } as const;
    try {
      return await this.#call<Body>(call, options);
    } catch (error) {
      const missing = kind === "users" ? "USER_NOT_FOUND" : "ROLE_NOT_FOUND";
      if (error instanceof QuorateError && error.code === missing) return null;
      throw error;
    }
  }

  #change<Body>(change: HttpRequest, options: CallOptions): Promise<Body> {
    return this.#call<Body>({ kind: "idempotent", ...change }, options);
  }

  async #call<Body>(call: Call, options: CallOptions): Promise<Body> {
    return this.#caller.call<Body>(call, validateOptions(options, OPTIONS.call));
  }
}

function validatePermission(name: string, permission: Permission): void {
  validateRange(name, permission);
  validateRight("right", permission.right);
}

function validateRange(name: string, range: PermissionRange): void {
  const fields: Partial<Record<"key" | "prefix" | "start" | "end", unknown>> = range;
  const field = onlyFieldOf(name, validateObject(name, fields, ADMIN_FIELDS.permission), [
    "key",
    "prefix",
    "start",
  ]);
  validateString(field, fields[field]);
  optional(validateString, "end", fields.end);
}

function pathOf(kind: "users" | "roles" | "tokens", name: string): string {
  return `/v1/${kind}/${encodeURIComponent(validateKey("a name", name))}`;
}
