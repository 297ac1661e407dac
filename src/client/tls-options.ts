/** Certificates for connections with `https`. */
import { createSecureContext, type SecureContext } from "node:tls";

/** For endpoints with `https`. All are PEM texts, not names of files. */
export interface TlsOptions {
  /** The authorities that sign the certificates of nodes: those of the system by default. */
  readonly ca?: string | undefined;
  /** The certificate that the client shows. */
  readonly cert?: string | undefined;
  /** The private key of `cert`. */
  readonly key?: string | undefined;
}

/** Null: there are no options. Throws TypeError if they are of no use. */
export function secureContextOf({ ca, cert, key }: TlsOptions): SecureContext | null {
  const given = Object.entries({ ca, cert, key }).filter(([, pem]) => pem !== undefined);
  if (given.length === 0) return null;
  // OpenSSL would take the name of a file for an empty list of authorities.
  const named = given.find(([, pem]) => !pem?.includes("-----BEGIN "));
  if (named !== undefined) {
    throw new TypeError(`${named[0]} is not PEM: pass the content of the file, not its path`);
  }
  if ((cert === undefined) !== (key === undefined)) {
    throw new TypeError("cert and key must be specified together");
  }
  try {
    // An intermediate authority is trusted without its root, as by clients in Go.
    return createSecureContext({ ...Object.fromEntries(given), allowPartialTrustChain: true });
  } catch (cause) {
    const { code, message } = cause as NodeJS.ErrnoException;
    const isOther = code === "ERR_OSSL_X509_KEY_VALUES_MISMATCH";
    const problem = isOther
      ? "the private key does not belong to the certificate"
      : `the CA, the certificate or the key is not valid PEM (${message})`;
    throw new TypeError(problem, { cause });
  }
}
