/**
 * Tracks the TLS state of connections: the client's certificate, and whether to refuse requests.
 */
import type { X509Certificate } from "node:crypto";
import { isIP, type Socket } from "node:net";
import { HiddenField } from "./hidden-field.ts";

/** Why a server must refuse all requests of a connection. */
export interface TlsRefusal {
  readonly code: "TLS_REQUIRED" | "CERTIFICATE_REFUSED";
  readonly text: string;
}

/** The result of the TLS checks, which run before the connection's first request. */
interface TlsConnection {
  /** The underlying TCP socket. Without TLS, this is the connection itself. */
  readonly tcp: Socket;
  /** Null if the server may serve requests. */
  readonly refusal: TlsRefusal | null;
  /** The certificate of the client, if it was verified. */
  readonly certificate: X509Certificate | null;
}

const connections = new HiddenField<Socket, TlsConnection>();

export function registerTlsConnection(socket: Socket, connection: TlsConnection): void {
  connections.set(socket, connection);
}

/** Returns null if the listener does not use TLS. */
export function tlsConnectionOf(socket: Socket): TlsConnection | null {
  return connections.get(socket) ?? null;
}

/** A cache, because parsing a certificate is slow. */
const commonNames = new WeakMap<X509Certificate, string | undefined>();

/** The common name in the client's verified certificate, or undefined if there is none. */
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
 * Whether the certificate is valid for one of these host names or IP addresses. The common name is
 * ignored, because it holds a user name.
 */
export function isValidForAnyHost(certificate: X509Certificate, hosts: readonly string[]): boolean {
  return hosts.some((host) => {
    if (isIP(host) !== 0) return certificate.checkIP(host) !== undefined;
    const name = host.replace(/\.$/, "");
    if (name === "") return false;
    if (certificate.checkHost(name, { subject: "never" }) !== undefined) return true;
    // OpenSSL requires two labels after a wildcard. Like Go, also match `m1.etcd` with `*.etcd`.
    const [, parent] = /^[\w-]+\.(.+)$/.exec(name) ?? [];
    const literal = { subject: "never", wildcards: false } as const;
    return parent !== undefined && certificate.checkHost(`*.${parent}`, literal) !== undefined;
  });
}

/** The host name of a URL, without IPv6 brackets, as it appears in certificates. */
export function urlHostname(url: string): string {
  return new URL(url).hostname.replace(/^\[(.*)\]$/, "$1");
}
