/** Tokens that a key has signed (JWT, RFC 7519), as `--auth-token jwt,…` of etcd wants them. */
import { createPrivateKey, createPublicKey, type KeyObject } from "node:crypto";
import type { Author } from "../kv/auth/users.ts";
import { readPemFile } from "../lib/node-pem.ts";
import { parseDuration } from "../lib/parse.ts";
import type { SignedTokens } from "../service/auth/credentials.ts";
import { byteName, textOfName } from "../service/auth/names.ts";
import { ServiceError } from "../request/errors.ts";
import { StartError } from "./lifetime.ts";

/** etcd has the same defaults. */
const DEFAULTS = { "sign-method": "", "pub-key": "", "priv-key": "", ttl: "5m" };

/**
 * `setting`: `jwt,name=value,…`, or `simple` for tokens without a signature. Rejects with
 * StartError if the keys cannot be used.
 */
export async function openSignedTokens(setting: string): Promise<SignedTokens | null> {
  if (setting === "simple") return null;
  const given = setting
    .split(",")
    .slice(1)
    .map((part) => part.split("=", 2));
  const { "sign-method": alg, ttl, ...files } = { ...DEFAULTS, ...Object.fromEntries(given) };
  const ttlMs = parseDuration(ttl) ?? 0;
  if (alg === "" || files["pub-key"] === "" || ttlMs === 0) {
    throw new StartError(
      "--auth-token jwt needs pub-key=file, sign-method=RS256 or so, and ttl=5m",
    );
  }
  const publicKey = keyIn(files["pub-key"], createPublicKey);
  const privateKey = files["priv-key"] === "" ? null : keyIn(files["priv-key"], createPrivateKey);
  await checkKeys({ alg, publicKey, privateKey });
  return {
    async sign({ user, authRevision }) {
      if (privateKey === null) {
        const text = "this node only verifies tokens, as --auth-token has no priv-key";
        throw new ServiceError("INVALID_REQUEST", text);
      }
      const { SignJWT } = await import("jose");
      return new SignJWT({ username: textOfName(user), revision: authRevision })
        .setProtectedHeader({ alg, typ: "JWT" })
        .setExpirationTime(new Date(Date.now() + ttlMs))
        .sign(privateKey);
    },
    async verify(token) {
      const { errors, jwtVerify } = await import("jose");
      try {
        const { payload } = await jwtVerify(token, publicKey, { algorithms: [alg] });
        return identityIn(payload);
      } catch (error) {
        if (error instanceof errors.JOSEError) return null;
        throw error;
      }
    },
  };
}

function keyIn(path: string, read: (pem: string) => KeyObject): KeyObject {
  try {
    return read(readPemFile(path, "key"));
  } catch (cause) {
    const why = (cause as Error).message;
    throw new StartError(`--auth-token names ${path}, which has no such key: ${why}`, { cause });
  }
}

interface Keys {
  readonly alg: string;
  readonly publicKey: KeyObject;
  readonly privateKey: KeyObject | null;
}

/** Verifies a token once. Keys for another method would end the node when a client sends one. */
async function checkKeys({ alg, publicKey, privateKey }: Keys): Promise<void> {
  const { errors, jwtVerify, SignJWT } = await import("jose");
  const header = Buffer.from(JSON.stringify({ alg })).toString("base64url");
  try {
    const token =
      privateKey === null
        ? `${header}.e30.AA`
        : await new SignJWT().setProtectedHeader({ alg }).sign(privateKey);
    await jwtVerify(token, publicKey, { algorithms: [alg] });
  } catch (cause) {
    const isForged = cause instanceof errors.JWSSignatureVerificationFailed;
    if (isForged && privateKey === null) return;
    const why = isForged ? "they do not belong together" : (cause as Error).message;
    throw new StartError(`--auth-token has keys that are of no use for ${alg}: ${why}`, { cause });
  }
}

/** The claims that etcd gives its tokens. Null: these are others. */
function identityIn({ exp, ...claims }: Readonly<Record<string, unknown>>) {
  const { username, revision } = claims;
  const isComplete =
    typeof username === "string" && typeof revision === "number" && typeof exp === "number";
  if (!isComplete) return null;
  const author: Author = { user: byteName(username), authRevision: revision };
  return { author, leftMs: exp * 1_000 - Date.now() };
}
