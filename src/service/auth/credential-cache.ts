/** Caches verified passwords and signed tokens, because verification is slow. */
import type { AuthInfo } from "../../core/kv/auth/users.ts";
import type { Clock } from "../../lib/clock.ts";
import { hashToken, newToken } from "./secrets.nodejs.ts";
import type { Password } from "./passwords.ts";

/**
 * A signed token or a password. A password is cached only for the address that sent it, because
 * cache lookups are not rate limited, and other addresses could use them to guess.
 */
export type CachedCredential = string | (Password & { readonly client: string });

interface Entry {
  readonly author: AuthInfo;
  readonly until: number;
}

/** The cache size limit, which equals the maximum number of users. */
const COUNT_MAX = 10_000;
/** When the cache is full, a user with this many entries evicts its own oldest entry. */
const PER_USER_MAX = 100;

export class CredentialCache {
  readonly #clock: Pick<Clock, "now">;
  /** Salts the cache keys, so that a leaked key does not help to guess a password. */
  readonly #secret = newToken();
  /** In LRU order, least recently used first. */
  readonly #entries = new Map<string, Entry>();
  /** Each user's cache keys, also in LRU order. */
  readonly #byUser = new Map<string, Set<string>>();

  constructor(clock: Pick<Clock, "now">) {
    this.#clock = clock;
  }

  add(credential: CachedCredential, author: AuthInfo, forMs = Number.POSITIVE_INFINITY): AuthInfo {
    if (this.#entries.size >= COUNT_MAX) this.#evictOne(author.user);
    this.#set(this.#hashOf(credential), { author, until: this.#clock.now() + forMs });
    return author;
  }

  /** Returns undefined on a cache miss. */
  find(credential: CachedCredential): AuthInfo | undefined {
    if (this.#entries.size === 0) return undefined;
    const hash = this.#hashOf(credential);
    const found = this.#entries.get(hash);
    if (found === undefined) return undefined;
    if (found.until <= this.#clock.now()) {
      this.#delete(hash);
      return undefined;
    }
    this.#set(hash, found);
    return found.author;
  }

  /** Eviction ends the streams that use the entry, so one user must not evict everyone else. */
  #evictOne(user: string): void {
    const own = this.#byUser.get(user);
    const [oldest] = own !== undefined && own.size >= PER_USER_MAX ? own : this.#entries.keys();
    if (oldest !== undefined) this.#delete(oldest);
  }

  #set(hash: string, entry: Entry): void {
    const { user } = entry.author;
    this.#delete(hash);
    this.#entries.set(hash, entry);
    this.#byUser.set(user, (this.#byUser.get(user) ?? new Set<string>()).add(hash));
  }

  #delete(hash: string): void {
    const user = this.#entries.get(hash)?.author.user;
    if (user === undefined) return;
    this.#entries.delete(hash);
    const own = this.#byUser.get(user);
    if (own?.delete(hash) && own.size === 0) this.#byUser.delete(user);
  }

  #hashOf(credential: CachedCredential): string {
    return hashToken(JSON.stringify([this.#secret, credential]));
  }
}
