/** All that a node needs for TLS, on both ports and for its own connections. */
import { Agent, type buildConnector, type Dispatcher, getGlobalDispatcher } from "undici";
import type { TlsOptions } from "../../net/tls.ts";
import type { NodeId } from "../../raft/types.ts";
import type { Config } from "../config.ts";
import type { Log } from "../log.ts";
import { throttled } from "../report.ts";
import { autoFiles } from "./auto-tls.ts";
import { connectorWith } from "./connector.ts";
import type { TlsFiles } from "./credentials.ts";
import { LiveCredentials } from "./live-credentials.ts";
import { portsWithTls } from "./tls-settings.ts";

export interface Security {
  /** Makes each port speak TLS. Null: it does not. */
  readonly clientPort: TlsOptions | null;
  readonly peerPort: TlsOptions | null;
  /** Opens connections to the peer ports of others. Null: this node has no certificate to show. */
  readonly connectorTo: ((peer: NodeId, timeoutMs: number) => buildConnector.connector) | null;
  /** For requests to the client ports of others. */
  readonly dispatcher: Dispatcher;
  /** When the certificate of each port ends, in milliseconds since 1970. */
  readonly certificateEnds: () => ReadonlyMap<string, number>;
}

/** The requests have shorter timeouts of their own. */
const CONNECT_MS = 10_000;

/** Rejects with StartError if a file is of no use. */
export async function openSecurity(config: Config, log: Log): Promise<Security> {
  const has = portsWithTls(config);
  const open = (files: TlsFiles) => LiveCredentials.open(files, log);
  const clients = has.clients ? await open(await clientFiles(config)) : null;
  const peers = has.peers ? await open(await peerFiles(config)) : null;
  if ((has.clients || has.peers) && config.allowPlain) log.warn(PLAIN_LINE);
  const own = clients ?? peers;
  const verifies = clients === null ? !config.peerAutoTls : !config.autoTls;
  const dispatcher =
    own === null
      ? getGlobalDispatcher()
      : new Agent({
          connect: connectorWith({
            credentials: own,
            verifies,
            // If this node's client port has no TLS, those of the others may have none.
            allowPlain: config.allowPlain || clients === null,
            timeoutMs: CONNECT_MS,
          }),
        });
  const listener = (
    credentials: LiveCredentials,
    clientCertificates: TlsOptions["clientCertificates"],
    nameOf: (address: string) => string,
  ) => {
    const onRefused = throttled((address: string, why: string) => {
      log.warn(`refused: ${nameOf(address)}: ${why}`);
    });
    const { allowPlain } = config;
    return { credentials, clientCertificates, allowPlain, onRefused };
  };
  const { clientCertAuth, trustedCaFile, peerAutoTls } = config;
  const optional = trustedCaFile === null ? "ignored" : "optional";
  const ofClients = clientCertAuth ? "required" : optional;
  const ofPeers = peerAutoTls ? "ignored" : "required";
  return {
    clientPort: clients && listener(clients, ofClients, (address) => `a client at ${address}`),
    peerPort: peers && listener(peers, ofPeers, (address) => `${address} at --peer-listen`),
    connectorTo: peers === null ? null : connectorsWith(peers, config, log),
    dispatcher,
    certificateEnds: () => endsOf({ clients, peers }),
  };
}

function endsOf(ports: Readonly<Record<string, LiveCredentials | null>>) {
  const ends = new Map<string, number>();
  for (const [port, credentials] of Object.entries(ports)) {
    if (credentials === null) continue;
    ends.set(port, Date.parse(credentials.current.certificate.validTo));
  }
  return ends;
}

const PLAIN_LINE =
  "--allow-plain: anyone can still use this node without TLS. Leave it out when all use https://";

async function clientFiles(config: Config): Promise<TlsFiles> {
  const { certFile: cert, keyFile: key, trustedCaFile: ca, clientCrlFile: crl } = config;
  return cert === null || key === null
    ? { ...(await autoFiles(config)), ca, crl }
    : { cert, key, ca, crl };
}

async function peerFiles(config: Config): Promise<TlsFiles> {
  const { peerCertFile: cert, peerKeyFile: key, peerTrustedCaFile: ca, peerCrlFile: crl } = config;
  return cert === null || key === null ? autoFiles(config) : { cert, key, ca, crl };
}

function connectorsWith(
  credentials: LiveCredentials,
  { peerAutoTls, allowPlain }: Config,
  log: Log,
) {
  return (name: NodeId, timeoutMs: number): buildConnector.connector => {
    const onProblem = throttled((text: string) => {
      log.error(`cannot reach ${name} at ${text}`);
    });
    return connectorWith({
      credentials,
      verifies: !peerAutoTls,
      allowPlain,
      name,
      timeoutMs,
      onProblem,
    });
  };
}
