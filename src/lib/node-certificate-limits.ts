/**
 * Recognizes certificates that Go accepts and OpenSSL refuses. Node.js has no option that relaxes
 * only these rules. The results only explain a refusal, and never decide one.
 */
import type { X509Certificate } from "node:crypto";

export const SAME_SUBJECT =
  "has the same subject as its CA, so OpenSSL takes it for self-signed: reissue it with another " +
  "subject";
export const NO_SIGNATURE_USAGE =
  "lacks the key usage digitalSignature, which OpenSSL requires of a client: reissue it with " +
  "that usage";

/** The code of OpenSSL for an untrusted certificate that it takes for self-signed. */
export const TAKEN_FOR_SELF_SIGNED = "DEPTH_ZERO_SELF_SIGNED_CERT";

/** Explains the verification error `code`. Null: it has another cause. */
export function goOnlyProblem(code: string, certificate: X509Certificate): string | null {
  if (code === TAKEN_FOR_SELF_SIGNED && !isSelfSigned(certificate)) return SAME_SUBJECT;
  return code === "INVALID_PURPOSE" && cannotSignAsClient(certificate) ? NO_SIGNATURE_USAGE : null;
}

/** Different key types or key identifiers also tell OpenSSL that another key has signed it. */
export function isTakenForSelfSigned(
  certificate: X509Certificate,
  authorities: readonly X509Certificate[],
): boolean {
  if (certificate.subject !== certificate.issuer || isSelfSigned(certificate)) return false;
  const signer = authorities.find(({ publicKey }) => certificate.verify(publicKey));
  const keyType = certificate.publicKey.asymmetricKeyType;
  if (signer !== undefined && signer.publicKey.asymmetricKeyType !== keyType) return false;
  return ![SUBJECT_KEY_ID, AUTHORITY_KEY_ID].every((id) => certificate.raw.includes(id));
}

/** Whether it restricts its key usage, and allows neither digitalSignature nor keyAgreement. */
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
/** The identifier, an optional critical flag, and a bit string. Captures its first byte. */
const KEY_USAGE = /0603551d0f(?:0101ff)?040[45]030[23]0[0-7](..)/;
const CLIENT_USAGES = 0x80 | 0x08;
