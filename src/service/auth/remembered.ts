/** A cache of passwords and signed tokens that were right, as each check takes long. */
import type { Author } from "../../kv/auth/users.ts";
import type { Clock } from "../../lib/clock.ts";
import { hashToken, newToken } from "./node-secrets.ts";
import type { Password } from "./passwords.ts";

/**
 * What a client has shown: a signed token, or a password. A password counts only for the address
 * that has sent it, as nothing limits how often others could try theirs against this cache.
 */
export type Proof = string | (Password & { readonly client: string });

interface Entry {
  readonly author: Author;
  readonly until: number;
}

/** As many as there can be users. */
const COUNT_MAX = 10_000;
/** In a full cache, a user with so many entries loses its own oldest one for each new one. */
const OWN_MAX = 100;

export class RememberedProofs {
  readonly #clock: Pick<Clock, "now">;
  /** Without it, a hash from this cache is no help in guessing a password. */
  readonly #secret = newToken();
  /** The last used come last. */
  readonly #known = new Map<string, Entry>();
  /** The hashes of each user, in the same order. */
  readonly #byUser = new Map<string, Set<string>>();

  constructor(clock: Pick<Clock, "now">) {
    this.#clock = clock;
  }

  add(proof: Proof, author: Author, forMs = Number.POSITIVE_INFINITY): Author {
    if (this.#known.size >= COUNT_MAX) this.#forgetOne(author.user);
    this.#set(this.#hashOf(proof), { author, until: this.#clock.now() + forMs });
    return author;
  }

  /** Undefined: it has to be checked. */
  find(proof: Proof): Author | undefined {
    if (this.#known.size === 0) return undefined;
    const hash = this.#hashOf(proof);
    const found = this.#known.get(hash);
    if (found === undefined) return undefined;
    if (found.until <= this.#clock.now()) {
      this.#delete(hash);
      return undefined;
    }
    this.#set(hash, found);
    return found.author;
  }

  /** A stream whose entry is gone ends, so one user must not push out those of all others. */
  #forgetOne(user: string): void {
    const own = this.#byUser.get(user);
    const [oldest] = own !== undefined && own.size >= OWN_MAX ? own : this.#known.keys();
    if (oldest !== undefined) this.#delete(oldest);
  }

  #set(hash: string, entry: Entry): void {
    const { user } = entry.author;
    this.#delete(hash);
    this.#known.set(hash, entry);
    this.#byUser.set(user, (this.#byUser.get(user) ?? new Set<string>()).add(hash));
  }

  #delete(hash: string): void {
    const user = this.#known.get(hash)?.author.user;
    if (user === undefined) return;
    this.#known.delete(hash);
    const own = this.#byUser.get(user);
    if (own?.delete(hash) && own.size === 0) this.#byUser.delete(user);
  }

  #hashOf(proof: Proof): string {
    return hashToken(JSON.stringify([this.#secret, proof]));
  }
}
