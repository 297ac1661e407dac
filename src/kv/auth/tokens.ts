/** Tokens, by which clients prove who they are. Only their hashes are known here. */
import { FIXED } from "../rules.ts";

export interface Token {
  /** SHA-256 of the token, as a byte string. */
  readonly hash: string;
  readonly user: string;
  /** What it is for, in the words of its maker. Null: it is a session, got for a password. */
  readonly purpose: string | null;
  readonly ttlMs: number;
  /** In cluster time. */
  readonly endsAt: number;
}

/** In the order in which they were made or renewed. */
export class Tokens {
  private readonly all = new Map<string, Token>();

  /** Also one that has ended. */
  any(hash: string): Token | null {
    return this.all.get(hash) ?? null;
  }

  /** Null: there is no such token, or it has ended. */
  find(hash: string, time: number): Token | null {
    const token = this.all.get(hash);
    return token === undefined || token.endsAt <= time ? null : token;
  }

  /** When the next one ends after this time; null: none does. */
  nextEnd(time: number): number | null {
    let next: number | null = null;
    for (const { endsAt } of this.all.values()) {
      if (endsAt > time && (next === null || endsAt < next)) next = endsAt;
    }
    return next;
  }

  values(): Iterable<Token> {
    return this.all.values();
  }

  /**
   * Adds a token. If there are too many, the oldest session is deleted for it. Returns false, and
   * adds nothing, if all tokens are for programs.
   */
  add(token: Omit<Token, "endsAt">, time: number): boolean {
    const { user } = token;
    if (!this.hasRoom(user)) this.forgetEnded(time);
    if (!this.hasRoom(user)) this.dropSession(user);
    if (!this.hasRoom(user)) return false;
    this.begin(token, time);
    return true;
  }

  load(token: Token): void {
    this.all.delete(token.hash);
    this.all.set(token.hash, token);
  }

  /** Restarts its time to live. Returns false if there is no such token. */
  renew(hash: string, time: number): boolean {
    const token = this.find(hash, time);
    if (token !== null) this.begin(token, time);
    return token !== null;
  }

  delete(hash: string): boolean {
    return this.all.delete(hash);
  }

  deleteOf(user: string): void {
    for (const token of this.all.values()) if (token.user === user) this.all.delete(token.hash);
  }

  private begin({ hash, user, purpose, ttlMs }: Omit<Token, "endsAt">, time: number): void {
    const endsAt = Math.min(time + ttlMs, Number.MAX_SAFE_INTEGER);
    this.load({ hash, user, purpose, ttlMs, endsAt });
  }

  private hasRoom(user: string): boolean {
    return this.all.size < FIXED.tokensMax && this.countOf(user) < FIXED.userTokensMax;
  }

  private countOf(user: string): number {
    let count = 0;
    for (const token of this.all.values()) if (token.user === user) count += 1;
    return count;
  }

  private forgetEnded(time: number): void {
    for (const { hash, endsAt } of this.all.values()) if (endsAt <= time) this.all.delete(hash);
  }

  /** The oldest: of this user, if that is who has too many. */
  private dropSession(user: string): void {
    const isOwn = this.countOf(user) >= FIXED.userTokensMax;
    for (const token of this.all.values()) {
      const isSession = token.purpose === null && (!isOwn || token.user === user);
      if (isSession) return void this.all.delete(token.hash);
    }
  }
}
