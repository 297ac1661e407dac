/** Certificate checks and trust anchors that go beyond OpenSSL's defaults. */
import { X509Certificate } from "node:crypto";
import type { TLSSocket } from "node:tls";
import { certificateProblem } from "../../client/transport/tls-problem.ts";
import { isValidForAnyHost } from "../../lib/tls.nodejs.ts";
import type { Revocations } from "./revocations.ts";
import { isInDate } from "./validity.ts";

/** An empty list allows every name. */
export interface AllowedNames {
  readonly commonNames: readonly string[];
  readonly hosts: readonly string[];
}

/** Returns why a verified certificate is refused, such as "was revoked", or null to accept it. */
export type CertificateCheck = (socket: TLSSocket, certificate: X509Certificate) => string | null;

export function certificateCheck(
  revocations: Revocations,
  { commonNames, hosts }: AllowedNames,
): CertificateCheck {
  return (socket, certificate) => {
    if (commonNames.length > 0) {
      const name: unknown = certificate.toLegacyObject().subject["CN"];
      if (!commonNames.some((allowed) => allowed === name)) return "has no allowed common name";
    }
    if (hosts.length > 0 && !isValidForAnyHost(certificate, hosts))
      return "is not valid for any allowed host";
    return revocations.admit(socket, certificate) ? null : certificateProblem("CERT_REVOKED");
  };
}

/** The extended key usages serverAuth and clientAuth, with their object identifiers in DER. */
const PURPOSES = [
  ["1.3.6.1.5.5.7.3.1", "06082b06010505070301"],
  ["1.3.6.1.5.5.7.3.2", "06082b06010505070302"],
] as const;
const ANY_PURPOSE = "2.5.29.37.0";
const SEQUENCE = 0x30;

/**
 * Returns PEM that makes OpenSSL accept this CA as a trust anchor, as Go does, instead of requiring
 * a self-signed root. Node.js servers ignore `allowPartialTrustChain`, so this uses a "TRUSTED
 * CERTIFICATE" block: the certificate, followed by the purposes that it is trusted for.
 *
 * OpenSSL does not check the dates of such a block. So a CA is left out unless it is among the
 * `authorities` that are valid now. If none is, all stay as plain certificates, which admit nobody,
 * because Node.js would replace an empty list by the public CAs.
 */
export function trustAnchor(pem: string, authorities: readonly X509Certificate[]): string {
  const parsed = new X509Certificate(pem);
  const authority = authorities.find(({ raw }) => raw.equals(parsed.raw));
  if (authority === undefined) return "";
  if (!isInDate(authority)) return authorities.some(isInDate) ? "" : authority.toString();
  if (pem.startsWith("-----BEGIN TRUSTED ")) return pem;
  const usages: readonly string[] = authority.keyUsage ?? [ANY_PURPOSE];
  const purposes = PURPOSES.filter(([id]) => usages.includes(id) || usages.includes(ANY_PURPOSE));
  const isRoot = authority.checkIssued(authority);
  if (isRoot || !authority.ca || purposes.length === 0) return authority.toString();
  const ids = Buffer.from(purposes.map(([, der]) => der).join(""), "hex");
  const header = Buffer.from([SEQUENCE, ids.length + 2, SEQUENCE, ids.length]);
  return pemBlock("TRUSTED CERTIFICATE", Buffer.concat([authority.raw, header, ids]));
}

export function pemBlock(label: string, der: Buffer): string {
  const lines = der.toString("base64").replace(/.{1,64}/g, "$&\n");
  return `-----BEGIN ${label}-----\n${lines}-----END ${label}-----\n`;
}
