/** Authenticates a request by its token, password or client certificate. */
import { textToByteString } from "../../lib/buffer.nodejs.ts";
import type { AuthChange } from "../../core/kv/auth/change.ts";
import { lacksBcrypt } from "../../core/kv/auth/password-hash.ts";
import { type AuthInfo, USER_BYTES_MAX } from "../../core/kv/auth/users.ts";
import type { KvStore } from "../../core/kv/store.ts";
import type { Clock, Millis } from "../../lib/clock.ts";
import type { Timeouts } from "../../lib/timeouts.ts";
import type { RaftNode } from "../../core/driver/node.ts";
import { callWithTimeout } from "../../net/request/call.ts";
import { asServiceError, ServiceError, SignInTimeoutError } from "../../net/request/errors.ts";
import type { ReadBarrier } from "../leader/read-barrier.ts";
import { hashForEtcd, hashToken } from "./secrets.nodejs.ts";
import type { Cancellation } from "./password-queue.ts";
import { type Password, Passwords } from "./passwords.ts";
import type { Permissions } from "./permissions.ts";
import { type CachedCredential, CredentialCache } from "./credential-cache.ts";
import type { Writer } from "../writes.ts";

/** The credentials of a request. The first field that is present is used. */
export interface Credentials {
  /** Set for Basic credentials that are not UTF-8, and so match no user. */
  readonly isUnreadable?: true;
  readonly token?: string;
  readonly password?: Password;
  /** The common name of the verified client certificate. */
  readonly certificate?: string | undefined;
}

/** A request's credentials and client address. */
export interface AuthRequest {
  readonly credentials: Credentials;
  readonly client: string;
}

/** Tokens that can be verified with a public key. */
export interface SignedTokens {
  sign(author: AuthInfo): Promise<string>;
  /** Null if the signature is invalid or the token has expired. */
  verify(token: string): Promise<{ readonly author: AuthInfo; readonly leftMs: number } | null>;
}

export interface AuthenticatorDeps {
  /** If null, tokens are random and stored in the replicated state. */
  readonly signedTokens: SignedTokens | null;
  readonly store: KvStore;
  readonly node: Pick<RaftNode<unknown>, "clusterTime">;
  readonly readBarrier: Pick<ReadBarrier, "waitForReadIndex">;
  readonly clock: Clock;
  readonly permissions: Permissions;
  readonly writer: Pick<Writer, "propose">;
  readonly timeouts: Pick<Timeouts, "peerMs" | "requestMs">;
}

/**
 * Renewal is a write, so a session is renewed only when less than this share of its TTL is left.
 */
const RENEWAL_SHARE = 0.9;

export class Authenticator {
  readonly #deps: AuthenticatorDeps;
  readonly #passwords: Passwords;
  readonly #cache: CredentialCache;
  readonly #renewing = new Set<string>();
  readonly #rehashing = new Set<string>();

  constructor(deps: AuthenticatorDeps) {
    this.#deps = deps;
    this.#passwords = new Passwords(deps.clock);
    this.#cache = new CredentialCache(deps.clock);
  }

  /** Whether authentication is enabled, so that each request needs a user. */
  get isEnabled(): boolean {
    return this.#deps.store.users.isEnabled;
  }

  /**
   * Identifies the user without waiting, if possible. Returns null for an anonymous client, and
   * undefined if the caller must use `identify`.
   */
  known({ credentials, client }: AuthRequest): AuthInfo | null | undefined {
    const { isUnreadable, token, password, certificate } = credentials;
    if (isUnreadable) return undefined;
    if (token !== undefined) return this.#ownerOf(hashToken(token)) ?? this.#lookUpCache(token);
    if (password !== undefined) return this.#lookUpCache(cacheKeyOf(password, client));
    if (certificate === undefined) return null;
    // A certificate proves only the name, so it stays valid across changes to the user.
    return { user: textToByteString(certificate), authRevision: Number.MAX_SAFE_INTEGER };
  }

  /**
   * Rejects with a ServiceError if the credentials are wrong, or if `scope` closes or the deadline
   * passes during a wait.
   */
  async identify(
    request: AuthRequest,
    scope?: Cancellation,
    deadline = Number.POSITIVE_INFINITY,
  ): Promise<AuthInfo | null> {
    const known = this.known(request);
    if (known !== undefined) return known;
    const { credentials, client } = request;
    const { isUnreadable, token, password } = credentials;
    if (isUnreadable) {
      this.#deps.permissions.recordSignIn({ author: null, client }, "WRONG_PASSWORD");
      const text = "the Basic credentials are not UTF-8: encode the user and the password as UTF-8";
      throw new ServiceError("WRONG_PASSWORD", text);
    }
    const isPassword = token === undefined && password !== undefined;
    // Check the rate limit first, so that guesses cannot put load on the leader.
    if (isPassword) this.checkLoginRateLimit(password, client);
    // This node may not have applied the new user, password or token yet.
    const { readBarrier, clock, timeouts } = this.#deps;
    await readBarrier.waitForReadIndex(
      Math.min(deadline, clock.now() + timeouts.requestMs) as Millis,
    );
    if (isPassword) return this.#before(deadline, this.verify(password, client, scope));
    const author = this.known(request);
    if (author !== undefined) return author;
    const signed = token && (await this.#deps.signedTokens?.verify(token));
    if (signed) return this.#cache.add(token, this.#authInfoOf(signed.author), signed.leftMs);
    this.#deps.permissions.recordSignIn({ author: null, client }, "INVALID_TOKEN");
    throw new ServiceError("INVALID_TOKEN", "this token is invalid, has expired or was revoked");
  }

  /** Rejects at the deadline. A running check continues, so that a retry finds its result. */
  async #before(deadline: number, check: Promise<AuthInfo>): Promise<AuthInfo> {
    if (deadline === Number.POSITIVE_INFINITY) return check;
    const { clock } = this.#deps;
    const { promise: expired, reject } = Promise.withResolvers<never>();
    const stopTimer = clock.after(deadline - clock.now(), () => reject(new SignInTimeoutError()));
    const author = await Promise.race([check, expired]).finally(stopTimer);
    // The timer of a busy node can be late.
    if (clock.now() >= deadline) throw new SignInTimeoutError();
    return author;
  }

  /** Throws a ServiceError after too many wrong passwords, unless this password is cached. */
  checkLoginRateLimit(given: Password, client: string): void {
    if (this.#lookUpCache(cacheKeyOf(given, client)) !== undefined) return;
    const { user, hash } = this.#accountOf(given.user);
    this.#passwords.checkLoginRateLimit({ user, password: given.password }, hash, client);
  }

  /** Rejects with WRONG_PASSWORD for both a wrong password and an unknown user. */
  async verify(given: Password, client: string, scope?: Cancellation): Promise<AuthInfo> {
    const { user, hash } = this.#accountOf(given.user);
    const credential = cacheKeyOf(given, client);
    // Capture the auth revision first, because the password may change during the check.
    const author = this.#authInfoOf({ user });
    const isKnown = this.#lookUpCache(credential) !== undefined;
    const { password } = given;
    const isCorrect =
      isKnown || (await this.#passwords.check({ user, password }, hash, { client, scope }));
    this.#deps.permissions.recordSignIn({ author, client }, isCorrect ? "ok" : "WRONG_PASSWORD");
    if (isCorrect && lacksBcrypt(hash)) await this.#addBcrypt(author, password, hash);
    if (isCorrect) return isKnown ? author : this.#cache.add(credential, author);
    throw new ServiceError("WRONG_PASSWORD", "the user or the password is wrong");
  }

  /** Adds a bcrypt hash to a password from an earlier release. Snapshots for etcd need it. */
  async #addBcrypt(author: AuthInfo, password: string, passwordHash: string): Promise<void> {
    const { user } = author;
    if (this.#rehashing.has(user)) return;
    this.#rehashing.add(user);
    try {
      const bcrypt = await hashForEtcd(password);
      const change = { type: "addBcrypt", user, passwordHash, bcrypt } as const;
      // Uses a short timeout, so that this optional write cannot make the login time out.
      await this.#tryChange(change, author, this.#deps.timeouts.peerMs);
    } finally {
      this.#rehashing.delete(user);
    }
  }

  /** The user name as a byte string, and the stored password hash, or null if there is none. */
  #accountOf(name: string): { readonly user: string; readonly hash: string | null } {
    // No user has a longer name, and unauthenticated clients must not flood the audit log.
    const user = textToByteString(name).slice(0, USER_BYTES_MAX + 1);
    return { user, hash: this.#deps.store.users.users.get(user)?.passwordHash ?? null };
  }

  /** Without `authRevision`, the user has authenticated just now. */
  #authInfoOf(signedIn: { readonly user: string; readonly authRevision?: number }): AuthInfo {
    const { users, revision } = this.#deps.store.users;
    const { user, authRevision = revision } = signedIn;
    const account = users.get(user);
    const isCurrent = account !== undefined && account.authRevision <= authRevision;
    return { user, authRevision, passwordHash: isCurrent ? account.passwordHash : null };
  }

  #ownerOf(hash: string): AuthInfo | undefined {
    const { store, node } = this.#deps;
    const time = node.clusterTime();
    const token = store.users.tokens.find(hash, time);
    if (token === null) return undefined;
    const author = this.#authInfoOf(token);
    const isSession = token.purpose === null;
    if (isSession && token.endsAt - time < token.ttlMs * RENEWAL_SHARE)
      this.#renew(hash, author).catch(store.guard.reporter("the renewal of a session"));
    return isSession ? author : { ...author, token: hash };
  }

  /** Extends a session token, which stays valid for as long as it is used. */
  async #renew(hash: string, author: AuthInfo): Promise<void> {
    if (this.#renewing.has(hash)) return;
    this.#renewing.add(hash);
    try {
      await this.#tryChange({ type: "renewToken", hash }, author, this.#deps.timeouts.requestMs);
    } finally {
      this.#renewing.delete(hash);
    }
  }

  /**
   * Proposes an optional change. Failures are ignored, because the user's next request retries it.
   */
  async #tryChange(change: AuthChange, author: AuthInfo, timeoutMs: number): Promise<void> {
    const { writer, clock } = this.#deps;
    const { deadline, client } = callWithTimeout(timeoutMs, clock);
    const command = { type: "auth", change } as const;
    await writer.propose(command, { author, client }, deadline).catch(asServiceError);
  }

  #lookUpCache(credential: CachedCredential): AuthInfo | undefined {
    const author = this.#cache.find(credential);
    const { users } = this.#deps.store;
    // With authentication disabled, `refusalOf` accepts even an outdated password.
    const isStillUser = author && users.isEnabled && users.refusalOf(author, "user") === null;
    return isStillUser ? author : undefined;
  }
}

function cacheKeyOf({ user, password }: Password, client: string): CachedCredential {
  return { user, password, client };
}

/**
 * Parses an `Authorization` header: a password (RFC 7617) or a token (RFC 6750). etcd clients send
 * the token without a scheme. Without the header, the client certificate's name is used.
 */
export function parseCredentials(
  authorization: string | undefined,
  certificate: string | undefined,
): Credentials {
  if (authorization === undefined) return { certificate };
  const [, scheme = "", rest = ""] = /^(?:(basic|bearer) +)?(.*)$/i.exec(authorization) ?? [];
  if (scheme.toLowerCase() !== "basic") return { token: rest };
  const bytes = Buffer.from(rest, "base64");
  const text = bytes.toString("utf8");
  // Decoding replaces the bytes that are not UTF-8.
  if (!bytes.equals(Buffer.from(text))) return { isUnreadable: true };
  const colon = text.indexOf(":");
  if (colon === -1) return { password: { user: text, password: "" } };
  return { password: { user: text.slice(0, colon), password: text.slice(colon + 1) } };
}
