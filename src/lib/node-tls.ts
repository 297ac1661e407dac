/** What servers know of the TLS below them: who the client is, and whether it may say anything. */
import type { X509Certificate } from "node:crypto";
import { isIP, type Socket } from "node:net";

/** Why a server must refuse all requests of a connection. */
export interface TlsRefusal {
  readonly code: "TLS_REQUIRED" | "CERTIFICATE_REFUSED";
  readonly text: string;
}

/** What was found out about a connection before its first request. */
interface TlsConnection {
  /** The connection that TLS is on, or the connection itself. */
  readonly tcp: Socket;
  /** Null: the server may answer. */
  readonly refusal: TlsRefusal | null;
  /** The certificate of the client, if it was verified. */
  readonly certificate: X509Certificate | null;
}

const connections = new WeakMap<Socket, TlsConnection>();

export function noteTlsConnection(socket: Socket, connection: TlsConnection): void {
  connections.set(socket, connection);
}

/** Null: the port has no TLS. */
export function tlsConnectionOf(socket: Socket): TlsConnection | null {
  return connections.get(socket) ?? null;
}

/** A cache, as it takes long to parse a certificate. */
const commonNames = new WeakMap<X509Certificate, string | undefined>();

/** The common name in the verified certificate of the client; undefined: it has shown none. */
export function commonNameOf(socket: Socket): string | undefined {
  const { refusal = null, certificate = null } = tlsConnectionOf(socket) ?? {};
  if (refusal !== null || certificate === null) return undefined;
  if (!commonNames.has(certificate)) {
    const name: unknown = certificate.toLegacyObject().subject["CN"];
    commonNames.set(certificate, typeof name === "string" && name !== "" ? name : undefined);
  }
  return commonNames.get(certificate);
}

/**
 * Whether the certificate is for one of these names and IP addresses. Its common name does not
 * count, as that is the name of a user.
 */
export function isFor(certificate: X509Certificate, hosts: readonly string[]): boolean {
  return hosts.some((host) => {
    if (isIP(host) !== 0) return certificate.checkIP(host) !== undefined;
    const name = host.replace(/\.$/, "");
    if (name === "") return false;
    if (certificate.checkHost(name, { subject: "never" }) !== undefined) return true;
    // OpenSSL wants two labels after a wildcard. As in Go, `*.etcd` also matches `m1.etcd`.
    const [, parent] = /^[\w-]+\.(.+)$/.exec(name) ?? [];
    const literal = { subject: "never", wildcards: false } as const;
    return parent !== undefined && certificate.checkHost(`*.${parent}`, literal) !== undefined;
  });
}

/** The host of a URL, as certificates write it: without brackets. */
export function hostIn(url: string): string {
  return new URL(url).hostname.replace(/^\[(.*)\]$/, "$1");
}
