/**
 * Opens outgoing TLS connections, which present this node's certificate and verify the server's.
 */
import { X509Certificate } from "node:crypto";
import type { LookupFunction } from "node:net";
import { type PeerCertificate, TLSSocket } from "node:tls";
import { buildConnector } from "undici";
import { racingConnector } from "../../client/transport/address-race.ts";
import { isPlaintextResponse, tlsProblem } from "../../client/transport/tls-problem.ts";
import { SELF_SIGNED_ERROR_CODE } from "../../lib/openssl-quirks.nodejs.ts";
import { isValidForAnyHost } from "../../lib/tls.nodejs.ts";
import type { LiveCredentials } from "./live-credentials.ts";
import type { CertificateCheck } from "./trust.ts";

export interface ConnectorOptions {
  /** Each new connection uses the most recently loaded credentials. */
  readonly credentials: LiveCredentials;
  /** If false, any certificate is accepted: the connection is encrypted but not authenticated. */
  readonly verifies: boolean;
  /** Applies only if `verifies` is true. */
  readonly check: CertificateCheck;
  /** If false, TLS is used even for `http://` URLs, which may predate the switch to TLS. */
  readonly allowPlain: boolean;
  /** The name of the remote node, which its certificate may list instead of its host. */
  readonly name?: string;
  readonly timeoutMs: number;
  readonly lookup: LookupFunction;
  /** Called when a connection fails because of a TLS problem. */
  readonly onProblem?: (text: string) => void;
}

const NO_TLS =
  "that node does not use TLS: give it certificates, or start this one with --allow-plain";

export function createConnector(options: ConnectorOptions): buildConnector.connector {
  const {
    credentials,
    verifies,
    check,
    allowPlain,
    name,
    timeoutMs,
    onProblem = () => {},
  } = options;
  return (requested, callback) => {
    const target = allowPlain ? requested : withTls(requested);
    const connect = racingConnector(buildConnector, {
      timeout: timeoutMs,
      lookup: options.lookup,
      allowH2: false,
      // Disable session resumption, which would skip certificate verification.
      maxCachedSessions: 0,
      secureContext: credentials.current.context,
      rejectUnauthorized: verifies,
      checkServerIdentity: (host, certificate) => identityError([host, name], certificate),
    });
    connect(target, (...[error, socket]) => {
      if (error === null) {
        const why = verifies && socket instanceof TLSSocket ? problemOf(socket, check) : null;
        if (why === null) return callback(null, socket);
        socket.destroy();
        onProblem(`${requested.protocol}//${requested.host}: ${why}`);
        return callback(new Error(why), null);
      }
      const needsPlain = target !== requested && isPlaintextResponse(error);
      const problem = needsPlain ? NO_TLS : handshakeProblem(error);
      if (problem !== null) onProblem(`${requested.protocol}//${requested.host}: ${problem}`);
      callback(needsPlain ? new Error(NO_TLS) : error, null);
    });
  };
}

/** Switches the target to https, but keeps its port, even the implied port 80. */
function withTls(target: buildConnector.Options): buildConnector.Options {
  if (target.protocol === "https:") return target;
  return { ...target, protocol: "https:", port: target.port || "80" };
}

/**
 * Describes a failed handshake. For a "self-signed" error it names both possible causes, because
 * the certificate is not available to tell them apart.
 */
function handshakeProblem(error: NodeJS.ErrnoException): string | null {
  const hint = error.code === SELF_SIGNED_ERROR_CODE ? ", or has the same subject as its CA" : "";
  const problem = tlsProblem(error);
  return problem && problem + hint;
}

function problemOf(socket: TLSSocket, check: CertificateCheck): string | null {
  const certificate = socket.getPeerX509Certificate();
  const problem = certificate === undefined ? "is missing" : check(socket, certificate);
  return problem === null ? null : `the server's certificate ${problem}`;
}

/** Returns an error unless the certificate is valid for the host or for the node's name. */
function identityError(
  [host, name]: readonly [string, string | undefined],
  { raw }: PeerCertificate,
): Error | undefined {
  if (isValidForAnyHost(new X509Certificate(raw), name === undefined ? [host] : [host, name]))
    return undefined;
  const error = new Error(`the certificate is not for ${host}`);
  return Object.assign(error, { code: "ERR_TLS_CERT_ALTNAME_INVALID", host });
}
