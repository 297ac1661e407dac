/** The server's side of TLS handshakes, and the check of client certificates. */
import { constants, type X509Certificate } from "node:crypto";
import type { Socket } from "node:net";
import { createServer, type SecureContextOptions, type TLSSocket } from "node:tls";
import { certificateProblem } from "../../client/transport/tls-problem.ts";
import { explainOpenSslRejection } from "../../lib/openssl-quirks.nodejs.ts";
import { addressOf } from "../../lib/network.nodejs.ts";
import { registerTlsConnection, type TlsRefusal } from "../../lib/tls.nodejs.ts";
import { underlyingSocket } from "./nodejs-internals.ts";

interface Credentials {
  readonly options: SecureContextOptions;
}

/** The TLS settings of one listen address. */
export interface TlsOptions {
  readonly credentials: {
    readonly current: Credentials;
    onChange(listener: (current: Credentials) => void): void;
  };
  /**
   * Returns a reason to reject a certificate that OpenSSL verified, such as "was revoked", or null.
   */
  readonly check: (socket: TLSSocket, certificate: X509Certificate) => string | null;
  /**
   * Whether a certificate's name identifies the user. If false, the certificate only admits the
   * client.
   */
  readonly identifies: boolean;
  /** `ignored`: no certificate is requested. `optional`: a presented certificate must be valid. */
  readonly clientCertificates: "ignored" | "optional" | "required";
  /** Serves connections without TLS, too. */
  readonly allowPlain: boolean;
  /** Called when a certificate is refused. */
  readonly onRefused: (address: string, why: string) => void;
}

/**
 * Returns a function that starts a handshake. `protocols` gives the ALPN protocols in order of
 * preference. `onSecure` is also called for rejected clients, so that the server can send them the
 * reason from `tlsConnectionOf`.
 */
export function createTlsAcceptor(
  options: TlsOptions,
  protocols: (tcp: Socket) => readonly string[],
  onSecure: (socket: TLSSocket, tcp: Socket) => void,
): (tcp: Socket) => void {
  const { credentials, clientCertificates } = options;
  const server = createServer({
    ...contextOptions(credentials.current),
    ALPNCallback(this: TLSSocket, offer) {
      return protocols(underlyingSocket(this)).find((each) => offer.protocols.includes(each));
    },
    requestCert: clientCertificates !== "ignored",
    rejectUnauthorized: false,
  });
  credentials.onChange((current) => server.setSecureContext(contextOptions(current)));
  server.on("tlsClientError", (_error, socket) => socket.destroy());
  server.on("secureConnection", (socket) => {
    const tcp = underlyingSocket(socket);
    if (tcp.destroyed) return void socket.destroy();
    socket.allowHalfOpen = true;
    const presented = socket.getPeerX509Certificate() ?? null;
    const refusal =
      presented === null
        ? checkMissingCertificate(options)
        : checkPresentedCertificate(socket, presented, options);
    const certificate = refusal === null && options.identifies ? presented : null;
    registerTlsConnection(socket, { tcp, refusal, certificate });
    // Health checks often present no certificate, which is not worth a warning.
    if (refusal !== null && presented !== null) options.onRefused(addressOf(socket), refusal.text);
    onSecure(socket, tcp);
  });
  return (tcp) => {
    // A client that ends its side during the handshake cannot complete it.
    tcp.allowHalfOpen = false;
    server.emit("connection", tcp);
  };
}

/** Records that a client of a TLS address has not started a handshake. */
export function registerPlaintext(tcp: Socket, { allowPlain }: TlsOptions): void {
  const refusal = { code: "TLS_REQUIRED", text: "this port requires TLS: use https://" } as const;
  registerTlsConnection(tcp, { tcp, refusal: allowPlain ? null : refusal, certificate: null });
}

function checkMissingCertificate({ clientCertificates }: TlsOptions): TlsRefusal | null {
  const text = "this port requires a client certificate";
  return clientCertificates === "required" ? { code: "CERTIFICATE_REFUSED", text } : null;
}

function checkPresentedCertificate(
  socket: TLSSocket,
  presented: X509Certificate,
  { check }: TlsOptions,
): TlsRefusal | null {
  const problem = socket.authorized
    ? check(socket, presented)
    : verificationProblem(String(socket.authorizationError), presented);
  if (problem === null) return null;
  return { code: "CERTIFICATE_REFUSED", text: `the client's certificate ${problem}` };
}

function verificationProblem(code: string, presented: X509Certificate): string {
  return explainOpenSslRejection(code, presented) ?? certificateProblem(code);
}

/**
 * The key exchange groups. Those after the slash cost three times as much CPU, so they are used
 * only for clients that support no other.
 */
const GROUPS = "X25519MLKEM768:X25519:P-256/P-384:P-521";
const OPENSSL_WITH_GROUP_TUPLES = 3.5;

function contextOptions({ options }: Credentials): SecureContextOptions {
  const hasGroupTuples = Number.parseFloat(process.versions.openssl) >= OPENSSL_WITH_GROUP_TUPLES;
  return {
    // Session resumption is disabled, because it would skip certificate verification.
    secureOptions: constants.SSL_OP_NO_TICKET,
    ...(hasGroupTuples && { ecdhCurve: GROUPS }),
    ...options,
  };
}
