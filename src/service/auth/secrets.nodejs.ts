/** Hashes and verifies passwords, and generates and hashes tokens. */
import { hash, randomBytes, scrypt, timingSafeEqual } from "node:crypto";
import { bcryptCostOf, extractBcryptHash, withBcrypt } from "../../core/kv/auth/password-hash.ts";
import { bcrypt } from "./bcrypt.nodejs.ts";

/**
 * scrypt parameters (RFC 7914). One hash takes about 50 ms of CPU time and 16 MiB, which makes
 * guessing expensive. It runs in the thread pool.
 */
const COST = { N: 2 ** 14, r: 8, p: 1 } as const;
/** etcd's default. */
const BCRYPT_COST = 10;
/** The length of a bcrypt hash's prefix: version, cost and salt. */
const BCRYPT_SALT_CHARS = 29;
/** bcrypt cannot tell passwords apart that share this many bytes. */
const BCRYPT_BYTES_MAX = 72;
const SALT_BYTES = 16;
const HASH_BYTES = 32;
/**
 * The length limit for passwords. Unicode normalization can take quadratic time, and blocks the
 * event loop.
 */
export const PASSWORD_CHARS_MAX = 1_024;
const SCHEME = "scrypt";
/** A dummy hash, so that checking an unknown user takes as long as checking a wrong password. */
const DUMMY_HASH = { salt: randomBytes(SALT_BYTES), expected: randomBytes(HASH_BYTES) };
/** 192 bits. */
const TOKEN_BYTES = 24;
/** Lets secret scanners recognize tokens. */
const TOKEN_PREFIX = "quorate_";

function derive(password: string, salt: Uint8Array): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    scrypt(password.normalize("NFC"), salt, HASH_BYTES, COST, (error, derived) => {
      if (error === null) resolve(derived);
      else reject(error);
    });
  });
}

/**
 * See kv/auth/password-hash.ts. The salt and the hash of scrypt are in base64url. If `current` is a
 * hash of the same password, its bcrypt hash is kept, so that the user's running calls continue.
 */
export async function hashPassword(password: string, current?: string | null): Promise<string> {
  const known = extractBcryptHash(current ?? "") ?? "";
  const isComparable =
    bcryptCostOf(known) === BCRYPT_COST && Buffer.byteLength(password) < BCRYPT_BYTES_MAX;
  const isSame = isComparable && (await verifyPassword(password, known));
  const salt = randomBytes(SALT_BYTES);
  const [derived, forEtcd] = await Promise.all([
    derive(password, salt),
    isSame ? known : hashForEtcd(password),
  ]);
  const own = [SCHEME, salt.toString("base64url"), derived.toString("base64url")].join("$");
  return withBcrypt(own, forEtcd);
}

/** As in etcd, the password is not normalized, and only its first 72 bytes count. */
export function hashForEtcd(password: string): Promise<string> {
  return bcrypt(password, BCRYPT_COST);
}

/**
 * Checks a password against `known`, which is a hash from `hashPassword` or from etcd, or null if
 * there is no such user.
 */
export async function verifyPassword(password: string, known: string | null): Promise<boolean> {
  if (known !== null && bcryptCostOf(known) !== null) {
    const salt = known.slice(0, BCRYPT_SALT_CHARS);
    const found = await bcrypt(password.slice(0, PASSWORD_CHARS_MAX), salt);
    return timingSafeEqual(Buffer.from(found), Buffer.from(known));
  }
  const [, salt = "", expected = ""] = known?.split("$") ?? [];
  const wanted =
    known === null
      ? DUMMY_HASH
      : { salt: Buffer.from(salt, "base64url"), expected: Buffer.from(expected, "base64url") };
  const isPossible = password.length <= PASSWORD_CHARS_MAX;
  const derived = await derive(isPossible ? password : "", wanted.salt);
  if (!isPossible) return false;
  return derived.length === wanted.expected.length && timingSafeEqual(derived, wanted.expected);
}

export function newToken(): string {
  const token = `${TOKEN_PREFIX}${randomBytes(TOKEN_BYTES).toString("base64url")}`;
  // Avoids token ids with a leading dash, which the CLI would parse as an option. The id is a
  // prefix of the hash.
  return hashToken(token).startsWith("-") ? newToken() : token;
}

/** A fast hash is enough, because tokens are too random to guess. */
export function hashToken(token: string): string {
  return hash("sha256", token, "base64url");
}
