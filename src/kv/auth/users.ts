/**
 * Users, their roles, and what these may do: the model of etcd, with one more right, to operate the
 * cluster. It is part of the replicated state, so all nodes decide alike. Deterministic.
 *
 * Names are byte strings, as keys are. Passwords and tokens are here as hashes only.
 */
import { must } from "../../lib/assert.ts";
import type { Key } from "../mvcc/key.ts";
import type { KeyRange } from "../mvcc/query.ts";
import { KeyRanges, type Spans, spansOf } from "./key-ranges.ts";
import { FIXED } from "../rules.ts";
import { Tokens } from "./tokens.ts";

/** Of the name of a user. */
export const USER_BYTES_MAX = FIXED.userBytesMax;

/** Who sent a command. */
export interface Author {
  /** A byte string of 1 to USER_BYTES_MAX bytes. */
  readonly user: string;
  /** The revision of the users when the author was identified. */
  readonly authRevision: number;
  /** The hash of the token that identified the author. Once it is revoked, it permits nothing. */
  readonly token?: string;
}

export interface User {
  readonly name: string;
  /** Null: the user has no password, and comes with a certificate or a token. */
  readonly passwordHash: string | null;
  /** Sorted. */
  readonly roles: readonly string[];
  /** The revision of the users that made this one, or changed the password. */
  readonly authRevision: number;
}

export const RIGHTS = ["read", "write", "readwrite"] as const;

/** A right to a key, or to a range of keys. */
export interface Permission extends KeyRange {
  readonly right: (typeof RIGHTS)[number];
}

export interface Role {
  readonly name: string;
  /** Sorted by key. */
  readonly permissions: readonly Permission[];
  /** Whether its users may change members, leadership and history, and save snapshots. */
  readonly isOperator: boolean;
}

/** A right to a range, or only to some of its keys. */
interface KeysNeed extends KeyRange {
  readonly right: "read" | "write";
  /**
   * Returns the first of these keys that is not before `start`, or null if there is none. Without
   * this function, the right must cover the whole range.
   */
  readonly firstFrom?: (start: Key) => Key | null;
}

/** What a request needs. `user`: to be any user, or this one. */
export type Need = "user" | "operator" | "root" | { readonly user: string } | KeysNeed;

/** AUTH_OUTDATED: the user was made anew, or its password has changed, or its token is revoked. */
export type AccessRefusal = "AUTH_REQUIRED" | "AUTH_OUTDATED" | "PERMISSION_DENIED";

/** The first user, and the role that may do everything. */
export const ROOT = "root";

interface Rights {
  readonly user: User;
  readonly isRoot: boolean;
  readonly isOperator: boolean;
  readonly read: KeyRanges;
  readonly write: KeyRanges;
}

export function bytesOfUser({ name, passwordHash, roles }: Omit<User, "authRevision">): number {
  const own = FIXED.userBytes + name.length + (passwordHash?.length ?? 0);
  return roles.reduce((sum, role) => sum + bytesOfGrant(role), own);
}

export function bytesOfGrant(role: string): number {
  return FIXED.grantBytes + role.length;
}

export function bytesOfRole({ name, permissions }: Omit<Role, "isOperator">): number {
  const own = FIXED.roleBytes + name.length;
  return permissions.reduce((sum, each) => sum + bytesOfPermission(each), own);
}

/** The span of a single key has an end, too. */
export function bytesOfPermission({ key, end = key }: KeyRange): number {
  return FIXED.permissionBytes + key.length + (end?.length ?? 0);
}

export class Users {
  isEnabled = false;
  /** Grows with each change, but not with new tokens. */
  revision = 1;
  readonly tokens = new Tokens();
  private readonly userMap = new Map<string, User>();
  private readonly roleMap = new Map<string, Role>();
  /** For each role, the names of its users. */
  private readonly holders = new Map<string, Set<string>>();
  private ownBytes = 0;
  /** Made when a role is first used. The quota counts them with the role. */
  private readonly spans = new WeakMap<Role, Readonly<Record<"read" | "write", Spans>>>();
  /** Of the user who was checked last: a command may need thousands of checks. */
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

  /** Adds the user, or replaces the one of this name. */
  setUser(user: User): void {
    this.uncount(user.name);
    this.userMap.set(user.name, user);
    this.ownBytes += bytesOfUser(user);
    for (const role of user.roles) {
      this.holders.set(role, (this.holders.get(role) ?? new Set<string>()).add(user.name));
    }
  }

  deleteUser(name: string): void {
    this.uncount(name);
    this.userMap.delete(name);
    this.tokens.deleteOf(name);
  }

  /** Adds the role, or replaces the one of this name. */
  setRole(role: Role): void {
    const before = this.roleMap.get(role.name);
    this.ownBytes += bytesOfRole(role) - (before === undefined ? 0 : bytesOfRole(before));
    this.roleMap.set(role.name, role);
  }

  /** Also takes the role from its users. */
  deleteRole(role: Role): void {
    for (const name of this.holders.get(role.name) ?? []) {
      const user = must(this.userMap.get(name), "the holder of a role exists");
      this.userMap.set(name, { ...user, roles: user.roles.filter((each) => each !== role.name) });
      this.ownBytes -= bytesOfGrant(role.name);
    }
    this.holders.delete(role.name);
    this.roleMap.delete(role.name);
    this.ownBytes -= bytesOfRole(role);
  }

  /** Null: the author may do it. */
  refusalOf(author: Author | null, need: Need): AccessRefusal | null {
    if (!this.isEnabled) return null;
    if (author === null) return "AUTH_REQUIRED";
    const user = this.users.get(author.user);
    if (user === undefined) return "PERMISSION_DENIED";
    const isRevoked = author.token !== undefined && this.tokens.any(author.token) === null;
    if (isRevoked || user.authRevision > author.authRevision) return "AUTH_OUTDATED";
    const isAboutOwn = typeof need === "object" && "user" in need && need.user === user.name;
    if (need === "user" || isAboutOwn) return null;
    return isGranted(this.rightsOf(user), need) ? null : "PERMISSION_DENIED";
  }

  /** To be called after each change. */
  changed(): void {
    this.revision += 1;
    this.lastRights = null;
  }

  private uncount(name: string): void {
    const user = this.userMap.get(name);
    if (user === undefined) return;
    this.ownBytes -= bytesOfUser(user);
    for (const role of user.roles) this.holders.get(role)?.delete(name);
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

function isGranted(rights: Rights, need: Exclude<Need, "user">): boolean {
  if (rights.isRoot) return true;
  if (typeof need === "string") return need === "operator" && rights.isOperator;
  if (!("right" in need)) return false;
  const ranges = rights[need.right];
  return need.firstFrom === undefined ? ranges.covers(need) : ranges.coversEach(need.firstFrom);
}
