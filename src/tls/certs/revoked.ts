/** Finds the certificates that a revocation list names. */
import "reflect-metadata"; // First, since the next module needs it.
import { PemConverter, X509Certificate, X509Crl } from "@peculiar/x509";
import type { X509Certificate as NodeCertificate } from "node:crypto";

/** As OpenSSL writes it. A file may have certificates, too. */
const LIST_LABEL = "X509 CRL";
/** The operator gives the lists. By default, the parser refuses more than about 1,000 entries. */
const ANY_SIZE = { berOptions: { maxNodes: Infinity, maxContentLength: Infinity } };

export interface RevocationCheck {
  (certificate: NodeCertificate): boolean;
  /** When the first list is due to be replaced, in milliseconds since 1970. */
  readonly expiresAt: number;
}

/**
 * `pem` may have the lists of several authorities, also of some with the same name. The check does
 * not verify signatures. What it cannot read counts as revoked.
 */
export function revokedBy(pem: string): RevocationCheck {
  const blocks = PemConverter.decodeWithHeaders(pem).filter(({ type }) => type === LIST_LABEL);
  const lists = blocks.map(({ rawData }) => new X509Crl(rawData, ANY_SIZE));
  const revoked = new Set(
    lists.flatMap(({ issuer, entries }) =>
      entries.map(({ serialNumber }) => idOf(issuer, serialNumber)),
    ),
  );
  const isRevoked = ({ raw }: NodeCertificate) => {
    const id = idIn(raw);
    return id === null || revoked.has(id);
  };
  const expiresAt = Math.min(...lists.map(({ nextUpdate }) => nextUpdate?.getTime() ?? Infinity));
  return Object.assign(isRevoked, { expiresAt });
}

/** Null: OpenSSL takes the certificate, but it is malformed, as its owner may have asked for. */
function idIn(raw: Uint8Array<ArrayBuffer>): string | null {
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
