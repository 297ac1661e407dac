/**
 * Users, roles and permissions: etcd's model, plus an operator permission. They are part of the
 * replicated state, so all nodes make the same decisions.
 *
 * Names are byte strings, like keys. Passwords and tokens are stored only as hashes.
 */
import { must } from "../../../lib/assert.ts";
import type { Key } from "../mvcc/key.ts";
import type { KeyRange } from "../mvcc/query.ts";
import { KeyRanges, type Spans, spansOf } from "./key-ranges.ts";
import { FIXED_RULES } from "../rules.ts";
import { Tokens } from "./tokens.ts";

/** The maximum length of a user name. */
export const USER_BYTES_MAX = FIXED_RULES.userBytesMax;

/** The authenticated user who sent a command. */
export interface AuthInfo {
  /** A byte string of 1 to USER_BYTES_MAX bytes. */
  readonly user: string;
  /** The auth revision at the time of authentication. */
  readonly authRevision: number;
  /** The hash of the token used, if any. The command is refused if the token has been revoked. */
  readonly token?: string;
  /** The user's stored password at the time of authentication. It is not part of a command. */
  readonly passwordHash?: string | null;
}

export interface User {
  readonly name: string;
  /** Null if the user authenticates only by certificate or token. */
  readonly passwordHash: string | null;
  /** The names of the user's roles, sorted. */
  readonly roles: readonly string[];
  /** The auth revision at which the user was created or the password last changed. */
  readonly authRevision: number;
}

export const PERMISSION_TYPES = ["read", "write", "readwrite"] as const;

/** Read or write permission for a key or a key range. */
export interface Permission extends KeyRange {
  readonly right: (typeof PERMISSION_TYPES)[number];
}

export interface Role {
  readonly name: string;
  /** Sorted by key. */
  readonly permissions: readonly Permission[];
  /** Whether the role allows membership changes, leadership transfers, compaction and snapshots. */
  readonly isOperator: boolean;
}

/** A required permission for a range, or for a subset of its keys. */
interface KeyRequirement extends KeyRange {
  readonly right: "read" | "write";
  /**
   * Returns the subset's first key at or after `start`, or null if there is none. If omitted, the
   * permission must cover the whole range.
   */
  readonly firstFrom?: (start: Key) => Key | null;
  /**
   * Set if the keys belong to a lease. The client did not name them, so an error must not reveal
   * them.
   */
  readonly isOfLease?: true;
}

/** The access that a request requires. `"user"` means any user, and `{ user }` a specific one. */
export type AccessRequirement =
  "user" | "operator" | "root" | { readonly user: string } | KeyRequirement;

/** AUTH_OUTDATED: the user was recreated, the password changed, or the token was revoked. */
export type AccessRefusal = "AUTH_REQUIRED" | "AUTH_OUTDATED" | "PERMISSION_DENIED";

/** The name of the initial user, and of the role that has all permissions. */
export const ROOT = "root";

interface Rights {
  readonly user: User;
  readonly isRoot: boolean;
  readonly isOperator: boolean;
  readonly read: KeyRanges;
  readonly write: KeyRanges;
}

export function bytesOfUser({ name, passwordHash, roles }: Omit<User, "authRevision">): number {
  const own = FIXED_RULES.userBytes + name.length + (passwordHash?.length ?? 0);
  return roles.reduce((sum, role) => sum + bytesOfGrant(role), own);
}

export function bytesOfGrant(role: string): number {
  return FIXED_RULES.grantBytes + role.length;
}

export function bytesOfRole({ name, permissions }: Omit<Role, "isOperator">): number {
  const own = FIXED_RULES.roleBytes + name.length;
  return permissions.reduce((sum, each) => sum + bytesOfPermission(each), own);
}

/** A single key counts twice, because its span also stores an end key. */
export function bytesOfPermission({ key, end = key }: KeyRange): number {
  return FIXED_RULES.permissionBytes + key.length + (end?.length ?? 0);
}

export class Users {
  isEnabled = false;
  /** The auth revision. Every change increments it, except adding or renewing a token. */
  revision = 1;
  readonly tokens = new Tokens();
  private readonly userMap = new Map<string, User>();
  private readonly roleMap = new Map<string, Role>();
  /** For each role, the names of its users. */
  private readonly usersByRole = new Map<string, Set<string>>();
  private ownBytes = 0;
  /**
   * Caches the key spans that each role may read and write, from its first use on. The quota counts
   * this memory as part of the role.
   */
  private readonly spans = new WeakMap<Role, Readonly<Record<"read" | "write", Spans>>>();
  /** Caches the rights of the last user checked, because a command may need thousands of checks. */
  private lastRights: Rights | null = null;

  get users(): ReadonlyMap<string, User> {
    return this.userMap;
  }

  get roles(): ReadonlyMap<string, Role> {
    return this.roleMap;
  }

  /** The memory of users, roles and tokens, as the quota counts it. */
  get bytes(): number {
    return this.ownBytes + this.tokens.bytes;
  }

  /** Creates or replaces a user. */
  setUser(user: User): void {
    this.uncount(user.name);
    this.userMap.set(user.name, user);
    this.ownBytes += bytesOfUser(user);
    for (const role of user.roles) {
      this.usersByRole.set(role, (this.usersByRole.get(role) ?? new Set<string>()).add(user.name));
    }
  }

  deleteUser(name: string): void {
    this.uncount(name);
    this.userMap.delete(name);
    this.tokens.deleteByUser(name);
  }

  /** Creates or replaces a role. */
  setRole(role: Role): void {
    const before = this.roleMap.get(role.name);
    this.ownBytes += bytesOfRole(role) - (before === undefined ? 0 : bytesOfRole(before));
    this.roleMap.set(role.name, role);
  }

  /** Deletes the role, and revokes it from its users. */
  deleteRole(role: Role): void {
    for (const name of this.usersByRole.get(role.name) ?? []) {
      const user = must(this.userMap.get(name), "a role is assigned to a missing user");
      this.userMap.set(name, { ...user, roles: user.roles.filter((each) => each !== role.name) });
      this.ownBytes -= bytesOfGrant(role.name);
    }
    this.usersByRole.delete(role.name);
    this.roleMap.delete(role.name);
    this.ownBytes -= bytesOfRole(role);
  }

  /** Returns an error code if the author lacks the required access, otherwise null. */
  refusalOf(author: AuthInfo | null, need: AccessRequirement): AccessRefusal | null {
    if (!this.isEnabled) return null;
    if (author === null) return "AUTH_REQUIRED";
    const user = this.users.get(author.user);
    if (user === undefined) return "PERMISSION_DENIED";
    const isRevoked =
      author.token !== undefined && this.tokens.findIncludingExpired(author.token) === null;
    if (isRevoked || user.authRevision > author.authRevision) return "AUTH_OUTDATED";
    const isAboutOwn = typeof need === "object" && "user" in need && need.user === user.name;
    if (need === "user" || isAboutOwn) return null;
    return isGranted(this.rightsOf(user), need) ? null : "PERMISSION_DENIED";
  }

  /** Increments the auth revision and drops cached rights. Call it after each change. */
  changed(): void {
    this.revision += 1;
    this.lastRights = null;
  }

  private uncount(name: string): void {
    const user = this.userMap.get(name);
    if (user === undefined) return;
    this.ownBytes -= bytesOfUser(user);
    for (const role of user.roles) this.usersByRole.get(role)?.delete(name);
  }

  private rightsOf(user: User): Rights {
    if (this.lastRights?.user === user) return this.lastRights;
    const granted = user.roles.flatMap((role) => this.roleMap.get(role) ?? []);
    const spans = granted.map((role) => this.spansOf(role));
    const isRoot = user.roles.includes(ROOT);
    this.lastRights = {
      user,
      isRoot,
      isOperator: isRoot || granted.some(({ isOperator }) => isOperator),
      read: new KeyRanges(spans.map(({ read }) => read)),
      write: new KeyRanges(spans.map(({ write }) => write)),
    };
    return this.lastRights;
  }

  private spansOf(role: Role): Readonly<Record<"read" | "write", Spans>> {
    const known = this.spans.get(role);
    if (known !== undefined) return known;
    const read = spansOf(role.permissions.filter(({ right }) => right !== "write"));
    const write = spansOf(role.permissions.filter(({ right }) => right !== "read"));
    this.spans.set(role, { read, write });
    return { read, write };
  }
}

function isGranted(rights: Rights, need: Exclude<AccessRequirement, "user">): boolean {
  if (rights.isRoot) return true;
  if (typeof need === "string") return need === "operator" && rights.isOperator;
  if (!("right" in need)) return false;
  const ranges = rights[need.right];
  return need.firstFrom === undefined ? ranges.covers(need) : ranges.coversEach(need.firstFrom);
}
