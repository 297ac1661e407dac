/** Finds the certificates that a revocation list names. */
import { PemConverter, X509Certificate, X509Crl } from "./x509.ts";
import type { X509Certificate as NodeCertificate } from "node:crypto";
import type { Validity } from "../validity.ts";

/** The PEM label that OpenSSL uses. A file may also contain certificates. */
const LIST_LABEL = "X509 CRL";
/** The lists come from the operator, so lift the parser's default limit of about 1,000 entries. */
const ANY_SIZE = { berOptions: { maxNodes: Infinity, maxContentLength: Infinity } };

export interface RevocationCheck {
  (certificate: NodeCertificate): boolean;
  readonly periods: readonly Omit<Validity, "what">[];
}

/**
 * `pem` may contain the lists of several CAs, including CAs with the same name. The returned check
 * does not verify signatures, and treats an unparsable certificate as revoked.
 */
export function parseRevocationLists(pem: string): RevocationCheck {
  const blocks = PemConverter.decodeWithHeaders(pem).filter(({ type }) => type === LIST_LABEL);
  const lists = blocks.map(({ rawData }) => new X509Crl(rawData, ANY_SIZE));
  const revoked = new Set(
    lists.flatMap(({ issuer, entries }) =>
      entries.map(({ serialNumber }) => idOf(issuer, serialNumber)),
    ),
  );
  const isRevoked = ({ raw }: NodeCertificate) => {
    const id = certificateId(raw);
    return id === null || revoked.has(id);
  };
  const periods = lists.map(({ thisUpdate, nextUpdate }) => {
    return { from: thisUpdate.getTime(), until: nextUpdate?.getTime() ?? Infinity };
  });
  return Object.assign(isRevoked, { periods });
}

/**
 * Returns null for a malformed certificate that OpenSSL accepts, which its owner may have crafted.
 */
function certificateId(raw: Uint8Array<ArrayBuffer>): string | null {
  try {
    const { issuer, serialNumber } = new X509Certificate(raw);
    return idOf(issuer, serialNumber);
  } catch {
    return null;
  }
}

function idOf(issuer: string, serialNumber: string): string {
  return `${serialNumber.toLowerCase()} ${issuer}`;
}
