/**
 * Users, their roles, and what these may do: the model of etcd, with one more right, to operate the
 * cluster. It is part of the replicated state, so all nodes decide alike. Deterministic.
 *
 * Names are byte strings, as keys are. Passwords and tokens are here as hashes only.
 */
import type { Key } from "../key.ts";
import type { KeyRange } from "../query.ts";
import { KeyRanges } from "./key-ranges.ts";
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
  readonly isRoot: boolean;
  readonly isOperator: boolean;
  readonly read: KeyRanges;
  readonly write: KeyRanges;
}

export class Users {
  isEnabled = false;
  /** Grows with each change, but not with new tokens. */
  revision = 1;
  readonly users = new Map<string, User>();
  readonly roles = new Map<string, Role>();
  readonly tokens = new Tokens();
  /** A cache by the names of users. Each change clears it. */
  private readonly rights = new Map<string, Rights>();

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
    this.rights.clear();
  }

  private rightsOf({ name, roles }: User): Rights {
    const known = this.rights.get(name);
    if (known !== undefined) return known;
    const granted = roles.flatMap((role) => this.roles.get(role) ?? []);
    const permissions = granted.flatMap((role) => role.permissions);
    const isRoot = roles.includes(ROOT);
    const rights = {
      isRoot,
      isOperator: isRoot || granted.some(({ isOperator }) => isOperator),
      read: new KeyRanges(permissions.filter(({ right }) => right !== "write")),
      write: new KeyRanges(permissions.filter(({ right }) => right !== "read")),
    };
    this.rights.set(name, rights);
    return rights;
  }
}

function isGranted(rights: Rights, need: Exclude<Need, "user">): boolean {
  if (rights.isRoot) return true;
  if (typeof need === "string") return need === "operator" && rights.isOperator;
  if (!("right" in need)) return false;
  const ranges = rights[need.right];
  return need.firstFrom === undefined ? ranges.covers(need) : ranges.coversEach(need.firstFrom);
}
