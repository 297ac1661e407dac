/**
 * Refuses revoked certificates, and closes connections whose certificates are revoked later.
 * OpenSSL's own check is not used: unlike etcd, it demands a current list from every authority.
 */
import type { X509Certificate } from "node:crypto";
import type { TLSSocket } from "node:tls";

type IsRevoked = (certificate: X509Certificate) => boolean;

/** Checking a certificate takes about a millisecond, so the results are cached. */
const RESULTS_MAX = 10_000;

export class Revocations {
  readonly #open = new Map<TLSSocket, readonly X509Certificate[]>();
  readonly #results = new Map<string, boolean>();
  /** Null if there is no revocation list. */
  #isRevoked: IsRevoked | null = null;
  #authorities: readonly X509Certificate[] = [];

  /** Returns false if the certificate or an issuer is revoked. Otherwise watches the connection. */
  admit(socket: TLSSocket, certificate: X509Certificate): boolean {
    if (this.#isRevoked === null) return true;
    const chain = this.#chainOf(certificate);
    if (this.#hasRevoked(chain)) return false;
    this.#open.set(socket, chain);
    socket.once("close", () => this.#open.delete(socket));
    return true;
  }

  /** Rechecks open connections. `authorities` are the trusted CAs, which a chain may omit. */
  update(isRevoked: IsRevoked, authorities: readonly X509Certificate[]): void {
    this.#isRevoked = isRevoked;
    this.#authorities = authorities;
    this.#results.clear();
    for (const [socket, chain] of this.#open) {
      if (this.#hasRevoked(chain)) socket.destroy();
    }
  }

  /** All certificates that the other end has sent, and their issuers among the authorities. */
  #chainOf(certificate: X509Certificate): readonly X509Certificate[] {
    const chain = new Set([certificate]);
    for (const each of chain) {
      if (each.issuerCertificate !== undefined) chain.add(each.issuerCertificate);
      for (const issuer of this.#authorities) if (each.checkIssued(issuer)) chain.add(issuer);
    }
    return [...chain];
  }

  #hasRevoked(chain: readonly X509Certificate[]): boolean {
    if (this.#results.size > RESULTS_MAX) this.#results.clear();
    return chain.some((certificate) => {
      const { fingerprint256: id } = certificate;
      const isRevoked = this.#results.get(id) ?? this.#isRevoked?.(certificate) === true;
      this.#results.set(id, isRevoked);
      return isRevoked;
    });
  }
}
