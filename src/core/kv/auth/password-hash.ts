/**
 * The forms in which a password is stored.
 *
 * ```
 * scrypt$salt$hash$$2b$…   set in Quorate, which checks the scrypt hash; bcrypt is for etcd
 * scrypt$salt$hash         set by an earlier release, and not used since
 * $2a$…                    set in etcd
 * ```
 *
 * Earlier releases ignore what follows the scrypt hash, so they read the first form too.
 */

/** A placeholder hash that matches no password. */
export const NO_LOGIN_HASH = "locked";
/**
 * The highest accepted bcrypt cost. At this cost, one check takes seconds and delays other logins.
 */
export const BCRYPT_COST_MAX = 16;
const BCRYPT_COST_MIN = 4;
const BCRYPT = /\$2[aby]\$\d\d\$[./A-Za-z0-9]{53}$/;

/** Extracts the bcrypt hash from a stored password, or returns null if there is none. */
export function extractBcryptHash(stored: string): string | null {
  return BCRYPT.exec(stored)?.[0] ?? null;
}

/** The cost factor of a bcrypt hash, or null if `hash` is not one. */
export function bcryptCostOf(hash: string): number | null {
  const cost = extractBcryptHash(hash) === hash ? Number(hash.slice(4, 6)) : 0;
  return cost >= BCRYPT_COST_MIN ? cost : null;
}

/** Setting a password again keeps its bcrypt hash, whereas a new password gets a new salt. */
export function isSamePassword(before: string | null, after: string | null): boolean {
  const bcrypt = extractBcryptHash(before ?? "");
  return bcrypt !== null && bcrypt === extractBcryptHash(after ?? "");
}

export function withBcrypt(scrypt: string, bcrypt: string): string {
  return `${scrypt}$${bcrypt}`;
}

/** Whether the password has only an scrypt hash, so that it cannot be exported to etcd. */
export function lacksBcrypt(stored: string | null): stored is string {
  return stored?.startsWith("scrypt$") === true && extractBcryptHash(stored) === null;
}

/** Whether the password was set in etcd, so that releases before format 3 cannot check it. */
export function isOnlyBcrypt(stored: string | null): boolean {
  return stored !== null && extractBcryptHash(stored) === stored;
}
