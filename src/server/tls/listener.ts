/** TLS in front of an HTTP server: handshakes, and what the certificates of clients are worth. */
import { constants } from "node:crypto";
import type { Server, Socket } from "node:net";
import { createServer, type Server as TlsServer, type TLSSocket } from "node:tls";
import { certificateProblem } from "../../client/tls-problem.ts";
import { addressOf } from "../../lib/node-network.ts";
import { noteTlsConnection, type Secure, type TlsRefusal } from "../../lib/node-tls.ts";
import type { TlsCredentials } from "./credentials.ts";
import { Handshakes } from "./handshakes.ts";
import type { LiveCredentials } from "./live-credentials.ts";

export interface TlsListenerOptions {
  readonly credentials: LiveCredentials;
  /** `ignored`: clients are not asked for one. `optional`: one that is shown must be good. */
  readonly clientCertificates: "ignored" | "optional" | "required";
  /** Serves connections without TLS, too. */
  readonly allowPlain: boolean;
  /** A certificate was refused. */
  readonly onRefused: (address: string, why: string) => void;
}

/** From the connection to the end of the handshake. */
const HANDSHAKE_MS = 10_000;
/** Where plain connections are allowed, the server has its own limit for their silence. */
const SILENCE_MS = 75_000;
/** The first byte of a handshake. No request in plain text begins with it. */
const HANDSHAKE_BYTE = 0x16;
/**
 * In this order: clients of gRPC offer only HTTP/2, and all others can speak HTTP/1.1, which has
 * the other routes.
 */
const PROTOCOLS = ["http/1.1", "h2"];

const PLAIN: TlsRefusal = {
  code: "TLS_REQUIRED",
  text: "this port speaks TLS: use https://",
};

export class TlsListener {
  readonly #options: TlsListenerOptions;
  readonly #tls: TlsServer;
  readonly #handshakes = new Handshakes((socket) => this.#tls.emit("connection", socket));
  /** Connections before the end of their handshake, with the timers that close them. */
  readonly #pending = new Map<Socket, NodeJS.Timeout>();
  #pass: (socket: Socket) => void = (socket) => socket.destroy();

  constructor(options: TlsListenerOptions) {
    this.#options = options;
    const { credentials, clientCertificates } = options;
    this.#tls = createServer({
      ...contextOptions(credentials.current),
      ALPNCallback: ({ protocols }) => PROTOCOLS.find((each) => protocols.includes(each)),
      requestCert: clientCertificates !== "ignored",
      // The server behind answers these clients, and says what is wrong.
      rejectUnauthorized: false,
    });
    this.#tls.on("secureConnection", (socket) => this.#onSecure(socket));
    this.#tls.on("tlsClientError", (_error, socket) => socket.destroy());
    credentials.onChange((now) => {
      this.#tls.setSecureContext(contextOptions(now));
    });
  }

  /** For one server. */
  readonly secure: Secure = (server: Server) => {
    const listeners = server.listeners("connection");
    server.removeAllListeners("connection");
    this.#pass = (socket) => {
      for (const listener of listeners) listener.call(server, socket);
    };
    server.on("connection", (socket: Socket) => this.#begin(socket));
    return () => {
      for (const socket of this.#pending.keys()) socket.destroy();
    };
  };

  #begin(socket: Socket): void {
    const end = () => socket.destroy();
    const silenceMs = this.#options.allowPlain ? SILENCE_MS : HANDSHAKE_MS;
    this.#pending.set(socket, setTimeout(end, silenceMs));
    socket.on("error", end).once("close", () => this.#settle(socket));
    socket.once("readable", () => {
      const head = socket.read() as Buffer | null;
      if (head === null) return end();
      socket.unshift(head);
      if (head[0] === HANDSHAKE_BYTE) return this.#shakeHands(socket);
      this.#settle(socket);
      socket.off("error", end);
      const refusal = this.#options.allowPlain ? null : PLAIN;
      noteTlsConnection(socket, { tcp: socket, refusal, certificate: null });
      this.#pass(socket);
    });
  }

  #shakeHands(socket: Socket): void {
    if (this.#options.allowPlain) {
      this.#settle(socket);
      const timer = setTimeout(() => socket.destroy(), HANDSHAKE_MS);
      this.#pending.set(socket, timer);
    }
    this.#handshakes.add(socket);
  }

  /** Returns whether the connection was pending. */
  #settle(socket: Socket): boolean {
    clearTimeout(this.#pending.get(socket));
    return this.#pending.delete(socket);
  }

  #onSecure(socket: TLSSocket): void {
    // Node has no public way to the connection below, and those of a Unix socket have no address.
    const { _parent: tcp } = socket as TLSSocket & { _parent: Socket };
    // The client has gone.
    if (!this.#settle(tcp)) return void socket.destroy();
    const shown = socket.getPeerX509Certificate() ?? null;
    const refusal = this.#refusalOf(socket, shown !== null);
    const certificate = refusal === null ? shown : null;
    noteTlsConnection(socket, { tcp, refusal, certificate });
    if (certificate !== null) this.#options.credentials.revocations.watch(socket, certificate);
    // Health checks often show none, and get their answer.
    const isBad = refusal !== null && shown !== null;
    if (isBad) this.#options.onRefused(addressOf(socket), refusal.text);
    this.#pass(socket);
  }

  #refusalOf(socket: TLSSocket, hasCertificate: boolean): TlsRefusal | null {
    const { clientCertificates } = this.#options;
    if (!hasCertificate) {
      const text = "this port wants a client certificate";
      return clientCertificates === "required" ? { code: "CERTIFICATE_REFUSED", text } : null;
    }
    if (socket.authorized) return null;
    const problem = certificateProblem(String(socket.authorizationError));
    return { code: "CERTIFICATE_REFUSED", text: `the client's certificate ${problem}` };
  }
}

/**
 * The groups for key exchange. Those behind the slash take three times the processor time, so only
 * clients that know no other get them.
 */
const GROUPS = "X25519MLKEM768:X25519:P-256/P-384:P-521";
const OPENSSL_WITH_SUCH_LISTS = 3.5;

function contextOptions({ options }: TlsCredentials) {
  const hasLists = Number.parseFloat(process.versions.openssl) >= OPENSSL_WITH_SUCH_LISTS;
  return {
    ...options,
    // A session that is resumed would not be verified again, so there are none.
    secureOptions: constants.SSL_OP_NO_TICKET,
    ...(hasLists && { ecdhCurve: GROUPS }),
  };
}
