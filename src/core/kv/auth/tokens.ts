/** The table of authentication tokens. It stores only their hashes. */
import { FIXED_RULES } from "../rules.ts";
import { BTree } from "../mvcc/tree.ts";

export interface Token {
  /** SHA-256 of the token, as a byte string. */
  readonly hash: string;
  readonly user: string;
  /** The creator's description of an API token. Null for a session from a password login. */
  readonly purpose: string | null;
  readonly ttlMs: number;
  /** The expiry, in cluster time. */
  readonly endsAt: number;
}

export type NewToken = Omit<Token, "endsAt">;

export function bytesOfToken({ hash, user, purpose }: NewToken): number {
  return FIXED_RULES.tokenBytes + hash.length + user.length + (purpose?.length ?? 0);
}

type End = Pick<Token, "endsAt" | "hash">;

function compareEnds(a: End, b: End): number {
  return a.endsAt - b.endsAt || Number(a.hash > b.hash) - Number(a.hash < b.hash);
}

/** All tokens, in order of creation or last renewal. */
export class Tokens {
  /** The memory that the tokens count against the quota. */
  bytes = 0;
  private readonly all = new Map<string, Token>();
  private readonly apiTokenSet = new Set<Token>();
  private readonly byUser = new Map<string, { readonly all: Set<Token>; sessions: number }>();
  private readonly byEnd = new BTree<End, true>(undefined, compareEnds);

  /** Looks up a token, even if it has expired. */
  findIncludingExpired(hash: string): Token | null {
    return this.all.get(hash) ?? null;
  }

  /** Looks up a token. Returns null if it is unknown or has expired. */
  find(hash: string, time: number): Token | null {
    const token = this.all.get(hash);
    return token === undefined || token.endsAt <= time ? null : token;
  }

  /** The next expiry after `time`, or null if there is none. */
  nextExpiry(time: number): number | null {
    return this.byEnd.nextHigherKey({ endsAt: time, hash: "\uffff" })?.endsAt ?? null;
  }

  values(): Iterable<Token> {
    return this.all.values();
  }

  /** The API tokens, which excludes sessions. */
  apiTokens(): readonly Token[] {
    return [...this.apiTokenSet];
  }

  /** Adds a token without evicting another. Returns false if a limit is reached. */
  add(token: NewToken, time: number, sessionsMax: number): boolean {
    const own = this.byUser.get(token.user);
    const sessions = own?.sessions ?? 0;
    const programs = this.apiTokenSet.size;
    const hasRoom =
      token.purpose === null
        ? this.all.size - programs < sessionsMax || sessions < FIXED_RULES.userSessionsMin
        : programs < FIXED_RULES.tokensMax &&
          (own?.all.size ?? 0) - sessions < FIXED_RULES.userTokensMax;
    if (hasRoom) this.begin(token, time);
    return hasRoom;
  }

  /**
   * The rule of format 2: at a limit, evicts the oldest session (this user's, at the per-user
   * limit). Returns false and adds nothing if there is no session to evict.
   */
  addOrReplace(token: NewToken, time: number): boolean {
    const own = () => this.byUser.get(token.user)?.all ?? new Set<Token>();
    const hasRoom = () =>
      this.all.size < FIXED_RULES.tokensMax && own().size < FIXED_RULES.userTokensMax;
    if (!hasRoom()) this.dropExpired(time, Number.POSITIVE_INFINITY);
    if (!hasRoom()) {
      const candidates =
        own().size < FIXED_RULES.userTokensMax ? this.all.values() : own().values();
      for (const { hash, purpose } of candidates) if (purpose === null && this.delete(hash)) break;
    }
    if (!hasRoom()) return false;
    this.begin(token, time);
    return true;
  }

  load(token: Token): void {
    this.delete(token.hash);
    const own = this.byUser.get(token.user) ?? { all: new Set<Token>(), sessions: 0 };
    this.byUser.set(token.user, own);
    own.all.add(token);
    if (token.purpose === null) own.sessions += 1;
    else this.apiTokenSet.add(token);
    this.all.set(token.hash, token);
    this.byEnd.set(token, true);
    this.bytes += bytesOfToken(token);
  }

  /** Restarts the token's TTL. Returns false if there is no such token. */
  renew(hash: string, time: number): boolean {
    const token = this.find(hash, time);
    if (token !== null) this.begin(token, time);
    return token !== null;
  }

  delete(hash: string): boolean {
    const token = this.all.get(hash);
    const own = token && this.byUser.get(token.user);
    if (token === undefined || own === undefined) return false;
    own.all.delete(token);
    if (own.all.size === 0) this.byUser.delete(token.user);
    if (token.purpose === null) own.sessions -= 1;
    else this.apiTokenSet.delete(token);
    this.all.delete(hash);
    this.byEnd.delete(token);
    this.bytes -= bytesOfToken(token);
    return true;
  }

  deleteByUser(user: string): void {
    for (const { hash } of this.byUser.get(user)?.all ?? []) this.delete(hash);
  }

  /** Drops up to `count` expired tokens, in order of expiry. */
  dropExpired(time: number, count: number): void {
    for (let dropped = 0; dropped < count; dropped++) {
      const first = this.byEnd.minKey();
      if (first === undefined || first.endsAt > time) return;
      this.delete(first.hash);
    }
  }

  private begin({ hash, user, purpose, ttlMs }: NewToken, time: number): void {
    const endsAt = Math.min(time + ttlMs, Number.MAX_SAFE_INTEGER);
    this.load({ hash, user, purpose, ttlMs, endsAt });
  }
}
