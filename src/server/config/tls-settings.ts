/** Validates the TLS settings, and warns about weak combinations. */
import type { SettingValues } from "./settings.ts";
import { opensslCiphers } from "./cipher-suites.ts";

/** The part of Config that is read here. */
interface TlsSettings extends Omit<SettingValues, "clientUrl" | "peerUrl"> {
  readonly peerUrl: string;
  readonly peerSchemeSelectsTls: boolean;
}

type Listener = SettingValues["clientListen"][number];

/** Whether the node has a certificate for each port. */
export function portsWithTls(
  config: Pick<TlsSettings, "certFile" | "autoTls" | "peerCertFile" | "peerAutoTls">,
) {
  return {
    clients: config.certFile !== null || config.autoTls,
    peers: config.peerCertFile !== null || config.peerAutoTls,
  };
}

type Rule = readonly [isBroken: boolean, text: string];

/** Returns a one-line message for the first invalid combination, or null if there is none. */
export function tlsSettingsProblem(config: TlsSettings): string | null {
  const rules = [...rulesForFiles(config), ...rulesForLimits(config), ...rulesForUrls(config)];
  return rules.find(([isBroken]) => isBroken)?.[1] ?? null;
}

function rulesForFiles(config: TlsSettings): readonly Rule[] {
  const { certFile, keyFile, trustedCaFile, clientCrlFile, clientCertAuth, autoTls } = config;
  const { peerCertFile, peerKeyFile, peerTrustedCaFile, peerCrlFile, peerAutoTls } = config;
  const { peerClientCertFile, peerClientKeyFile } = config;
  const isAlone = (one: string | null, other: string | null) => one !== null && other === null;
  return [
    [isAlone(certFile, keyFile), "--cert-file needs its private key: add --key-file"],
    [isAlone(keyFile, certFile), "--key-file needs its certificate: add --cert-file"],
    [isAlone(peerCertFile, peerKeyFile), "--peer-cert-file needs its key: add --peer-key-file"],
    [isAlone(peerKeyFile, peerCertFile), "--peer-key-file needs --peer-cert-file"],
    [
      isAlone(peerCertFile, peerTrustedCaFile),
      "nodes check each other's certificates: add --peer-trusted-ca-file",
    ],
    [autoTls && certFile !== null, "--auto-tls creates a certificate: omit --cert-file"],
    [
      peerAutoTls && peerCertFile !== null,
      "--peer-auto-tls creates a certificate: omit --peer-cert-file",
    ],
    [isAlone(trustedCaFile, certFile) && !autoTls, "--trusted-ca-file needs TLS: add --cert-file"],
    [clientCertAuth && trustedCaFile === null, "--client-cert-auth needs --trusted-ca-file"],
    [isAlone(clientCrlFile, trustedCaFile), "--client-crl-file needs --trusted-ca-file"],
    [isAlone(peerCrlFile, peerCertFile), "--peer-crl-file needs --peer-cert-file"],
    [
      (peerClientCertFile === null) !== (peerClientKeyFile === null),
      "--peer-client-cert-file and --peer-client-key-file must be given together",
    ],
    [isAlone(peerClientCertFile, peerCertFile), "--peer-client-cert-file needs --peer-cert-file"],
  ];
}

function rulesForLimits(config: TlsSettings): readonly Rule[] {
  const { tlsMinVersion, tlsMaxVersion, cipherSuites } = config;
  const ofClients = [...config.clientCertAllowedCn, ...config.clientCertAllowedHostname];
  const ofPeers = [...config.peerCertAllowedCn, ...config.peerCertAllowedHostname];
  const hasNoSuite = cipherSuites.length > 0 && opensslCiphers(cipherSuites).length === 0;
  return [
    [
      ofClients.length > 0 && !config.clientCertAuth,
      "--client-cert-allowed-cn and --client-cert-allowed-hostname need --client-cert-auth",
    ],
    [
      ofPeers.length > 0 && config.peerCertFile === null,
      "--peer-cert-allowed-cn and --peer-cert-allowed-hostname need --peer-cert-file",
    ],
    [tlsMinVersion > tlsMaxVersion, "--tls-min-version is higher than --tls-max-version"],
    [
      hasNoSuite && tlsMaxVersion === "TLS1.2",
      "--cipher-suites has no supported suite for TLS 1.2, which --tls-max-version requires",
    ],
  ];
}

function rulesForUrls(config: TlsSettings): readonly Rule[] {
  const { peerUrl, allowPlain, peerSchemeSelectsTls, clientListen, peerListen, metricsListen } =
    config;
  const { clients, peers } = portsWithTls(config);
  const hasTls = (listeners: readonly Listener[]) => listeners.some(({ isTls }) => isTls);
  const isHttps = peerUrl.startsWith("https:");
  const acceptsPlain = allowPlain || peerListen.some(({ isTls }) => !isTls);
  const needs = "has an https address: add --cert-file and --key-file";
  return [
    [hasTls(clientListen) && !clients, `--client-listen ${needs}`],
    [hasTls(metricsListen) && !clients, `--metrics-listen ${needs}`],
    [
      hasTls(peerListen) && !peers,
      "--peer-listen has an https address: add --peer-cert-file and --peer-key-file",
    ],
    // Under `quorate etcd`, the next two mismatches are allowed, because a proxy may terminate TLS.
    [
      isHttps && !peers && !peerSchemeSelectsTls,
      `the peer URL ${peerUrl} needs TLS: add --peer-cert-file, or use http://`,
    ],
    [
      !isHttps && !acceptsPlain && !peerSchemeSelectsTls,
      `the peer URL ${peerUrl} is plain HTTP, but the peer port requires TLS: use https://, or ` +
        "add --allow-plain while the cluster moves to TLS",
    ],
  ];
}

/** Returns warnings about TLS settings that give less protection than an operator would expect. */
export function tlsWarnings(config: TlsSettings): readonly string[] {
  const { clients, peers } = portsWithTls(config);
  const hasPlain = (listeners: readonly Listener[]) => listeners.some(({ isTls }) => !isTls);
  const rules: readonly Rule[] = [
    [
      (clients || peers) && config.allowPlain,
      "--allow-plain: anyone can still use this node without TLS. Remove it when all use https://",
    ],
    [
      config.trustedCaFile !== null && !config.clientCertAuth,
      "--trusted-ca-file without --client-cert-auth: unlike in etcd, clients without a " +
        "certificate are accepted. Add --client-cert-auth to require one",
    ],
    [
      clients && hasPlain(config.clientListen),
      "a client address has the scheme http: clients need neither TLS nor a certificate there",
    ],
    [
      peers && hasPlain(config.peerListen),
      "a peer address has the scheme http: nodes need neither TLS nor a certificate there",
    ],
  ];
  return rules.filter(([applies]) => applies).map(([, text]) => text);
}
