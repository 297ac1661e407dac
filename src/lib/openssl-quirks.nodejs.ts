/**
 * Detects certificates that Go accepts but OpenSSL rejects. Node.js has no option that relaxes only
 * these rules. The results are used for error messages, never to accept or reject a certificate.
 */
import type { X509Certificate } from "node:crypto";

export const SAME_SUBJECT_MESSAGE =
  "has the same subject as its CA, so OpenSSL takes it for self-signed: reissue it with another " +
  "subject";
export const NO_SIGNATURE_USAGE_MESSAGE =
  "lacks the key usage digitalSignature, which OpenSSL requires of a client: reissue it with " +
  "that usage";

/** OpenSSL's error code for an untrusted certificate that it considers self-signed. */
export const SELF_SIGNED_ERROR_CODE = "DEPTH_ZERO_SELF_SIGNED_CERT";

/** Explains the verification error `code`, or returns null if Go would not differ here. */
export function explainOpenSslRejection(code: string, certificate: X509Certificate): string | null {
  if (code === SELF_SIGNED_ERROR_CODE && !isSelfSigned(certificate)) return SAME_SUBJECT_MESSAGE;
  return code === "INVALID_PURPOSE" && cannotSignAsClient(certificate)
    ? NO_SIGNATURE_USAGE_MESSAGE
    : null;
}

/**
 * Whether OpenSSL mistakes a CA-signed certificate for self-signed. That happens when subject and
 * issuer are equal, unless the key types differ or the certificate has key identifiers.
 */
export function isMistakenForSelfSigned(
  certificate: X509Certificate,
  authorities: readonly X509Certificate[],
): boolean {
  if (certificate.subject !== certificate.issuer || isSelfSigned(certificate)) return false;
  const signer = authorities.find(({ publicKey }) => certificate.verify(publicKey));
  const keyType = certificate.publicKey.asymmetricKeyType;
  if (signer !== undefined && signer.publicKey.asymmetricKeyType !== keyType) return false;
  return ![SUBJECT_KEY_ID, AUTHORITY_KEY_ID].every((id) => certificate.raw.includes(id));
}

/** Whether the key usage extension allows neither digitalSignature nor keyAgreement. */
export function cannotSignAsClient({ raw }: X509Certificate): boolean {
  const [, bits] = KEY_USAGE.exec(raw.toString("hex")) ?? [];
  return bits !== undefined && (Number.parseInt(bits, 16) & CLIENT_USAGES) === 0;
}

function isSelfSigned(certificate: X509Certificate): boolean {
  return certificate.verify(certificate.publicKey);
}

// Node.js does not expose these extensions, so they are found by their identifiers in DER.
const SUBJECT_KEY_ID = Buffer.from("0603551d0e", "hex");
const AUTHORITY_KEY_ID = Buffer.from("0603551d23", "hex");
/**
 * Matches the keyUsage OID, an optional critical flag and a bit string. Captures the first byte.
 */
const KEY_USAGE = /0603551d0f(?:0101ff)?040[45]030[23]0[0-7](..)/;
const CLIENT_USAGES = 0x80 | 0x08;
