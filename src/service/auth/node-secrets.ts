/** Passwords and tokens as hashes, which do not tell what they are of. */
import { hash, randomBytes, scrypt, timingSafeEqual } from "node:crypto";
import { bcryptCostOf, withBcrypt } from "../../kv/auth/password-hash.ts";
import { bcrypt } from "./node-bcrypt.ts";

/**
 * One hash takes some 50 ms of processor time and 16 MiB, so that to guess passwords is expensive
 * (RFC 7914). It runs on a thread of its own.
 */
const COST = { N: 2 ** 14, r: 8, p: 1 } as const;
/** etcd's default. */
const BCRYPT_COST = 10;
/** The version, the cost and the salt. */
const BCRYPT_SALT_CHARS = 29;
const SALT_BYTES = 16;
const HASH_BYTES = 32;
/**
 * No password is longer: to bring a text into its normal form can take time by the square of its
 * length, in which the node does nothing else.
 */
export const PASSWORD_CHARS_MAX = 1_024;
const SCHEME = "scrypt";
/** Of nobody, so that an unknown user takes as long as a wrong password. */
const NOBODY = { salt: randomBytes(SALT_BYTES), expected: randomBytes(HASH_BYTES) };
/** 192 bits. */
const TOKEN_BYTES = 24;
/** Tools that look for secrets in files know tokens by it. */
const TOKEN_PREFIX = "quorate_";

function derive(password: string, salt: Uint8Array): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    scrypt(password.normalize("NFC"), salt, HASH_BYTES, COST, (error, derived) => {
      if (error === null) resolve(derived);
      else reject(error);
    });
  });
}

/** See kv/auth/password-hash.ts. The salt and the hash of scrypt are in base64url. */
export async function hashPassword(password: string): Promise<string> {
  const salt = randomBytes(SALT_BYTES);
  const [derived, forEtcd] = await Promise.all([derive(password, salt), hashForEtcd(password)]);
  const own = [SCHEME, salt.toString("base64url"), derived.toString("base64url")].join("$");
  return withBcrypt(own, forEtcd);
}

/** As in etcd, the password is not normalized, and only its first 72 bytes count. */
export function hashForEtcd(password: string): Promise<string> {
  return bcrypt(password, BCRYPT_COST);
}

/** `known`: what `hashPassword` or etcd has made. Null: there is no such user. */
export async function isPassword(password: string, known: string | null): Promise<boolean> {
  if (known !== null && bcryptCostOf(known) !== null) {
    const salt = known.slice(0, BCRYPT_SALT_CHARS);
    const found = await bcrypt(password.slice(0, PASSWORD_CHARS_MAX), salt);
    return timingSafeEqual(Buffer.from(found), Buffer.from(known));
  }
  const [, salt = "", expected = ""] = known?.split("$") ?? [];
  const wanted =
    known === null
      ? NOBODY
      : { salt: Buffer.from(salt, "base64url"), expected: Buffer.from(expected, "base64url") };
  const isPossible = password.length <= PASSWORD_CHARS_MAX;
  const derived = await derive(isPossible ? password : "", wanted.salt);
  if (!isPossible) return false;
  return derived.length === wanted.expected.length && timingSafeEqual(derived, wanted.expected);
}

export function newToken(): string {
  const token = `${TOKEN_PREFIX}${randomBytes(TOKEN_BYTES).toString("base64url")}`;
  // The id is the start of the hash, and a command line reads a leading dash as an option.
  return hashToken(token).startsWith("-") ? newToken() : token;
}

/** Fast, as nobody can guess a token. */
export function hashToken(token: string): string {
  return hash("sha256", token, "base64url");
}
