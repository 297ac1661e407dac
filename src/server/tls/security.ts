/** Sets up TLS for the client port, the peer port and outgoing connections. */
import type { LookupFunction } from "node:net";
import { Agent, buildConnector, type Dispatcher } from "undici";
import { racingConnector } from "../../client/transport/address-race.ts";
import type { TlsOptions } from "../../net/listener/tls.ts";
import type { NodeId } from "../../core/raft/types.ts";
import type { Config } from "../config/config.ts";
import type { Jobs } from "../../lib/jobs.nodejs.ts";
import type { Log } from "../process/log.ts";
import { throttled } from "../process/throttle.ts";
import { autoTlsFiles, renewAutoTls } from "./auto-tls.ts";
import { opensslCiphers, TLS_1_3_SUITES } from "../config/cipher-suites.ts";
import { createConnector } from "./connector.ts";
import type { TlsFiles, TlsPolicy } from "./credentials.ts";
import { LiveCredentials } from "./live-credentials.ts";
import { portsWithTls, tlsWarnings } from "../config/tls-settings.ts";
import { certificateCheck } from "./trust.ts";

export interface Security {
  /** The TLS options of each port, or null for a port without TLS. */
  readonly clientPort: TlsOptions | null;
  readonly peerPort: TlsOptions | null;
  /** Creates connectors for peer connections. */
  readonly connectorTo: (peer: NodeId, timeoutMs: number) => buildConnector.connector;
  /** The dispatcher for requests to the client ports of other nodes. */
  readonly dispatcher: Dispatcher;
  /** The first expiry among each port's certificates, in milliseconds since the Unix epoch. */
  readonly certificateExpiries: () => ReadonlyMap<string, number>;
  /** Replaces self-signed certificates that are about to expire. The ports then reload them. */
  readonly renewSelfSigned: () => Promise<void>;
}

/** Only a backstop for a TCP and TLS handshake, as each request has its own timeout. */
const CONNECT_MS = 10_000;

/** Rejects with OperatorError if a certificate, key or revocation list is invalid. */
export async function openSecurity(
  config: Config,
  { log, jobs }: { readonly log: Log; readonly jobs: Jobs },
  lookup: LookupFunction,
): Promise<Security> {
  const has = portsWithTls(config);
  const open = (files: TlsFiles) => LiveCredentials.open(files, log, policyOf(config));
  const clients = has.clients ? await open(await clientFiles(config, log)) : null;
  const peers = has.peers ? await open(await peerFiles(config, log)) : null;
  clients?.follow(jobs);
  peers?.follow(jobs);
  for (const line of tlsWarnings(config)) log.warn(line);
  const own = clients ?? peers;
  const dispatcher =
    own === null
      ? new Agent({ connect: racingConnector(buildConnector, { lookup }) })
      : new Agent({
          connect: createConnector({
            credentials: own,
            verifies: clients === null ? !config.peerAutoTls : !config.autoTls,
            check: certificateCheck(own.revocations, { commonNames: [], hosts: [] }),
            allowPlain: mayConnectPlain(config, config.clientListen),
            timeoutMs: CONNECT_MS,
            lookup,
          }),
        });
  return {
    clientPort: clients && clientPort(clients, config, log),
    peerPort: peers && peerPort(peers, config, log),
    connectorTo: connectorsWith(peers, config, { log, lookup }),
    dispatcher,
    certificateExpiries: () => expiriesOf({ clients, peers }),
    renewSelfSigned: async () => {
      const auto = { config, log };
      if (clients && config.autoTls)
        await renewAutoTls(auto, "client", clients.current.certificate);
      if (peers && config.peerAutoTls) await renewAutoTls(auto, "peer", peers.current.certificate);
    },
  };
}

function policyOf({ tlsMinVersion, tlsMaxVersion, cipherSuites }: Config): TlsPolicy {
  const ciphers = opensslCiphers(cipherSuites);
  const hasNoSuite = cipherSuites.length > 0 && ciphers.length === 0;
  return {
    minVersion: tlsMinVersion === "TLS1.3" || hasNoSuite ? "TLSv1.3" : "TLSv1.2",
    maxVersion: tlsMaxVersion === "TLS1.3" ? "TLSv1.3" : "TLSv1.2",
    ...(ciphers.length > 0 && { ciphers: [...TLS_1_3_SUITES, ...ciphers].join(":") }),
  };
}

/** Whether outgoing connections may omit TLS. If this node listens without TLS, others may too. */
function mayConnectPlain({ allowPlain }: Config, own: Config["clientListen"]): boolean {
  return allowPlain || own.some(({ isTls }) => !isTls);
}

function clientPort(credentials: LiveCredentials, config: Config, log: Log): TlsOptions {
  const { clientCertAllowedCn: commonNames, clientCertAllowedHostname: hosts } = config;
  const optional = config.trustedCaFile === null ? "ignored" : "optional";
  return {
    credentials,
    clientCertificates: config.clientCertAuth ? "required" : optional,
    check: certificateCheck(credentials.revocations, { commonNames, hosts }),
    identifies: config.clientCertUsers,
    allowPlain: config.allowPlain,
    onRefused: throttled((address: string, why: string) => {
      log.warn(`refused: a client at ${address}: ${why}`);
    }),
  };
}

function peerPort(credentials: LiveCredentials, config: Config, log: Log): TlsOptions {
  return {
    credentials,
    clientCertificates: config.peerAutoTls ? "ignored" : "required",
    check: peerCheck(credentials, config),
    identifies: !config.peerSkipNameCheck,
    allowPlain: config.allowPlain,
    onRefused: throttled((address: string, why: string) => {
      log.warn(`refused: ${address} at --peer-listen: ${why}`);
    }),
  };
}

function peerCheck({ revocations }: LiveCredentials, config: Config) {
  const { peerCertAllowedCn: commonNames, peerCertAllowedHostname: hosts } = config;
  return certificateCheck(revocations, { commonNames, hosts });
}

function expiriesOf(ports: Readonly<Record<string, LiveCredentials | null>>) {
  const ends = new Map<string, number>();
  for (const [port, credentials] of Object.entries(ports)) {
    if (credentials === null) continue;
    ends.set(port, Math.min(...credentials.current.validities.map(({ until }) => until)));
  }
  return ends;
}

async function clientFiles(config: Config, log: Log): Promise<TlsFiles> {
  const { certFile: cert, keyFile: key, trustedCaFile: ca, clientCrlFile: crl } = config;
  return cert === null || key === null
    ? { ...(await autoTlsFiles({ config, log }, "client")), ca, crl }
    : { cert, key, ca, crl };
}

async function peerFiles(config: Config, log: Log): Promise<TlsFiles> {
  const { peerCertFile: cert, peerKeyFile: key, peerTrustedCaFile: ca, peerCrlFile: crl } = config;
  if (cert === null || key === null) return autoTlsFiles({ config, log }, "peer");
  const { peerClientCertFile, peerClientKeyFile } = config;
  const files = { cert, key, ca, crl, isMutual: true };
  if (peerClientCertFile === null || peerClientKeyFile === null) return files;
  return { ...files, outgoing: { cert: peerClientCertFile, key: peerClientKeyFile } };
}

function connectorsWith(
  credentials: LiveCredentials | null,
  config: Config,
  { log, lookup }: { readonly log: Log; readonly lookup: LookupFunction },
) {
  return (name: NodeId, timeoutMs: number): buildConnector.connector => {
    if (credentials === null) {
      return racingConnector(buildConnector, { timeout: timeoutMs, allowH2: false, lookup });
    }
    const onProblem = throttled((text: string) => {
      log.error(`cannot reach ${name} at ${text}`);
    });
    return createConnector({
      credentials,
      verifies: !config.peerAutoTls,
      check: peerCheck(credentials, config),
      // In etcd the scheme of a peer URL decides, which lets members move to TLS one by one.
      allowPlain: config.peerSchemeSelectsTls || mayConnectPlain(config, config.peerListen),
      name,
      timeoutMs,
      lookup,
      onProblem,
    });
  };
}
