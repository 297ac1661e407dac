/** Certificates for connections with `https`. */
import { createSecureContext, type SecureContext } from "node:tls";

/** Options for `https` endpoints. Each is PEM content, not a file path. */
export interface TlsOptions {
  /**
   * The CA certificates that verify the nodes. They replace the default, which is the public CAs
   * built into Node.js. To add the system's CAs to the default, set `NODE_USE_SYSTEM_CA=1`.
   */
  readonly ca?: string | undefined;
  /** The client certificate. */
  readonly cert?: string | undefined;
  /** The private key of `cert`. */
  readonly key?: string | undefined;
}

/** Returns null if no option is set. Throws TypeError if the options are invalid. */
export function secureContextOf({ ca, cert, key }: TlsOptions): SecureContext | null {
  const given = Object.entries({ ca, cert, key }).filter(([, pem]) => pem !== undefined);
  if (given.length === 0) return null;
  // OpenSSL would silently treat a file path as an empty CA list.
  const named = given.find(([, pem]) => !String(pem).includes("-----BEGIN "));
  if (named !== undefined) {
    throw new TypeError(`${named[0]} is not PEM: pass the content of the file, not its path`);
  }
  if ((cert === undefined) !== (key === undefined)) {
    throw new TypeError("cert and key must be specified together");
  }
  try {
    // Trusts an intermediate CA without its root, as Go clients do.
    return createSecureContext({ ...Object.fromEntries(given), allowPartialTrustChain: true });
  } catch (cause) {
    const { code, message } = cause as NodeJS.ErrnoException;
    const isKeyMismatch = code === "ERR_OSSL_X509_KEY_VALUES_MISMATCH";
    const problem = isKeyMismatch
      ? "the private key does not belong to the certificate"
      : `the CA, the certificate or the key is not valid PEM (${message})`;
    throw new TypeError(problem, { cause });
  }
}
