/** Signs and verifies JWTs (RFC 7519), compatible with etcd's `--auth-token jwt,…`. */
import { createPrivateKey, createPublicKey, createSecretKey, type KeyObject } from "node:crypto";
import { byteStringToText, textToByteString } from "../lib/buffer.nodejs.ts";
import type { AuthInfo } from "../core/kv/auth/users.ts";
import { readPemFile } from "../lib/pem.nodejs.ts";
import { readFileBytes } from "../lib/read-input.nodejs.ts";
import { parseDuration, parseList } from "../lib/parse.ts";
import type { SignedTokens } from "../service/auth/credentials.ts";
import { ServiceError } from "../net/request/errors.ts";
import { OperatorError } from "../lib/operator-error.ts";

/** etcd has the same defaults. */
const DEFAULTS = { "sign-method": "", "pub-key": "", "priv-key": "", ttl: "5m" };

/**
 * `setting` is `jwt,name=value,…`, or `simple`, which returns null. Rejects with OperatorError if
 * the keys cannot be used.
 */
export async function openSignedTokens(setting: string): Promise<SignedTokens | null> {
  const [kind, ...options] = parseList(setting, (item) => item) ?? [];
  if (kind === "simple") return null;
  const { "sign-method": alg, ttl, ...files } = parseOptions(options);
  const ttlMs = parseDuration(ttl) ?? 0;
  if (alg === "" || ttlMs === 0 || (files["pub-key"] === "" && files["priv-key"] === "")) {
    throw new OperatorError(
      "--auth-token jwt needs a sign-method such as RS256, priv-key=file or pub-key=file, and " +
        "a ttl such as 5m",
    );
  }
  const { publicKey, privateKey } = loadKeys(files, alg);
  await checkKeys({ alg, publicKey, privateKey });
  return {
    async sign({ user, authRevision }) {
      if (privateKey === null) {
        const text = "this node only verifies tokens, as --auth-token has no priv-key";
        throw new ServiceError("INVALID_REQUEST", text);
      }
      const { SignJWT } = await import("jose");
      return new SignJWT({ username: byteStringToText(user), revision: authRevision })
        .setProtectedHeader({ alg, typ: "JWT" })
        .setExpirationTime(new Date(Date.now() + ttlMs))
        .sign(privateKey);
    },
    async verify(token) {
      const { errors, jwtVerify } = await import("jose");
      try {
        const { payload } = await jwtVerify(token, publicKey, { algorithms: [alg] });
        return parseClaims(payload);
      } catch (error) {
        if (error instanceof errors.JOSEError) return null;
        throw error;
      }
    },
  };
}

/** As in etcd, an empty value is the default, and unknown options are ignored. */
function parseOptions(items: readonly string[]): typeof DEFAULTS {
  const pairs = items.map((item) => {
    const [, name, value] = /^([^=]+)=(.*)$/.exec(item) ?? [];
    if (name === undefined) throw new OperatorError(`--auth-token has ${item}: use name=value`);
    return [name, value] as const;
  });
  return { ...DEFAULTS, ...Object.fromEntries(pairs.filter(([, value]) => value !== "")) };
}

function loadKeys(files: Record<"pub-key" | "priv-key", string>, alg: string): Omit<Keys, "alg"> {
  const { "pub-key": publicFile, "priv-key": privateFile } = files;
  if (alg.startsWith("HS") && privateFile !== "") {
    // The secret is the file's exact bytes, so that tokens stay valid between etcd and Quorate.
    const secret = loadKey(privateFile, (path) => createSecretKey(readFileBytes(path)));
    if (secret.symmetricKeySize === 0)
      throw new OperatorError(`--auth-token: ${privateFile} is empty`);
    return { publicKey: secret, privateKey: secret };
  }
  const pem = (path: string) => readPemFile(path, "key");
  return {
    publicKey: loadKey(publicFile || privateFile, (path) => createPublicKey(pem(path))),
    privateKey:
      privateFile === "" ? null : loadKey(privateFile, (path) => createPrivateKey(pem(path))),
  };
}

function loadKey(path: string, read: (path: string) => KeyObject): KeyObject {
  try {
    return read(path);
  } catch (cause) {
    const why = (cause as Error).message;
    throw new OperatorError(`--auth-token names ${path}, which has no such key: ${why}`, { cause });
  }
}

interface Keys {
  readonly alg: string;
  readonly publicKey: KeyObject;
  readonly privateKey: KeyObject | null;
}

/**
 * Tests the keys at startup. Keys of the wrong type would otherwise crash the node on first use.
 */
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
    const why = isForged ? "they are not a matching pair" : (cause as Error).message;
    throw new OperatorError(`--auth-token has keys that cannot be used for ${alg}: ${why}`, {
      cause,
    });
  }
}

/** Reads the user and the remaining lifetime from etcd's claims. Returns null if one is missing. */
function parseClaims({ exp, ...claims }: Readonly<Record<string, unknown>>) {
  const { username, revision } = claims;
  const isComplete =
    typeof username === "string" && typeof revision === "number" && typeof exp === "number";
  if (!isComplete) return null;
  const author: AuthInfo = { user: textToByteString(username), authRevision: revision };
  return { author, leftMs: exp * 1_000 - Date.now() };
}
