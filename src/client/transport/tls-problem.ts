/** Translates TLS error codes into messages with a hint. */

const PROBLEMS: Readonly<Record<string, string>> = {
  CERT_HAS_EXPIRED: "has expired: renew it",
  CERT_NOT_YET_VALID: "is not valid yet: check the clocks of both machines",
  CERT_REVOKED: "was revoked",
  CRL_HAS_EXPIRED: "cannot be checked because the revocation list has expired: renew the list",
  UNABLE_TO_GET_CRL: "cannot be checked because there is no revocation list for its CA",
  INVALID_PURPOSE: "is for another purpose: check its extended key usage",
};
/** OpenSSL codes for a certificate that does not chain to a trusted CA. */
const UNTRUSTED_CA_CODES = new Set([
  "CERT_SIGNATURE_FAILURE",
  "CERT_UNTRUSTED",
  "DEPTH_ZERO_SELF_SIGNED_CERT",
  "SELF_SIGNED_CERT_IN_CHAIN",
  "UNABLE_TO_GET_ISSUER_CERT",
  "UNABLE_TO_GET_ISSUER_CERT_LOCALLY",
  "UNABLE_TO_VERIFY_LEAF_SIGNATURE",
]);
/** Error codes for a peer that responded in plaintext. */
const PLAINTEXT_CODES = new Set(["ERR_SSL_WRONG_VERSION_NUMBER", "ERR_SSL_PACKET_LENGTH_TOO_LONG"]);

/** Whether an OpenSSL code means that the certificate's CA is not trusted. */
export function isUntrustedCa(code: unknown): boolean {
  return typeof code === "string" && UNTRUSTED_CA_CODES.has(code);
}

/** Whether the error means that the peer does not use TLS. */
export function isPlaintextResponse({ code = "" }: NodeJS.ErrnoException): boolean {
  return PLAINTEXT_CODES.has(code);
}

/** Describes a certificate verification error, given its OpenSSL code. */
export function certificateProblem(code: string): string {
  if (UNTRUSTED_CA_CODES.has(code)) return "was signed by an untrusted CA";
  return PROBLEMS[code] ?? `cannot be verified (${code})`;
}

/** Describes a failed TLS handshake, which precedes any request. Returns null for other errors. */
export function tlsProblem(error: Error): string | null {
  const { code = "" } = error as NodeJS.ErrnoException;
  if (isPlaintextResponse(error)) return "the server does not use TLS: use http://";
  if (code === "ERR_TLS_CERT_ALTNAME_INVALID") {
    const { host = "this name" } = error as { readonly host?: string };
    return `the server's certificate is not valid for ${host}: use a name that it lists`;
  }
  const isKnown = UNTRUSTED_CA_CODES.has(code) || code in PROBLEMS;
  return isKnown ? `the server's certificate ${certificateProblem(code)}` : null;
}
