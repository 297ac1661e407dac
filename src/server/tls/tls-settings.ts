/** What the settings say about TLS, and which of them do not go together. */

/** The settings about TLS, as in Config. */
export interface TlsSettings {
  readonly certFile: string | null;
  readonly keyFile: string | null;
  readonly trustedCaFile: string | null;
  readonly clientCertAuth: boolean;
  readonly clientCrlFile: string | null;
  readonly autoTls: boolean;
  readonly peerCertFile: string | null;
  readonly peerKeyFile: string | null;
  readonly peerTrustedCaFile: string | null;
  readonly peerCrlFile: string | null;
  readonly peerAutoTls: boolean;
  readonly allowPlain: boolean;
  readonly peerUrl: string;
}

/** Whether each port speaks TLS. */
export function portsWithTls(config: TlsSettings) {
  return {
    clients: config.certFile !== null || config.autoTls,
    peers: config.peerCertFile !== null || config.peerAutoTls,
  };
}

/** How URLs begin that follow from the addresses. While a cluster moves to TLS, nothing changes. */
export function schemesOf(config: TlsSettings) {
  const { clients, peers } = portsWithTls(config);
  const schemeOf = (hasTls: boolean) => (hasTls && !config.allowPlain ? "https" : "http");
  return { clients: schemeOf(clients), peers: schemeOf(peers) };
}

type Rule = readonly [isBroken: boolean, text: string];

/** The first mistake in one line; null: there is none. */
export function tlsSettingsProblem(config: TlsSettings): string | null {
  const broken = [...rulesForFiles(config), ...rulesForUrls(config)].find(([isBroken]) => isBroken);
  return broken === undefined ? null : broken[1];
}

function rulesForFiles(config: TlsSettings): readonly Rule[] {
  const { certFile, keyFile, trustedCaFile, clientCrlFile, clientCertAuth, autoTls } = config;
  const { peerCertFile, peerKeyFile, peerTrustedCaFile, peerCrlFile, peerAutoTls } = config;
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
    [autoTls && certFile !== null, "--auto-tls makes a certificate: leave out --cert-file"],
    [
      peerAutoTls && peerCertFile !== null,
      "--peer-auto-tls makes a certificate: leave out --peer-cert-file",
    ],
    [isAlone(trustedCaFile, certFile) && !autoTls, "--trusted-ca-file needs TLS: add --cert-file"],
    [clientCertAuth && trustedCaFile === null, "--client-cert-auth needs --trusted-ca-file"],
    [isAlone(clientCrlFile, trustedCaFile), "--client-crl-file needs --trusted-ca-file"],
    [isAlone(peerCrlFile, peerCertFile), "--peer-crl-file needs --peer-cert-file"],
  ];
}

function rulesForUrls(config: TlsSettings): readonly Rule[] {
  const { peerUrl, allowPlain } = config;
  const hasTls = portsWithTls(config).peers;
  const isHttps = peerUrl.startsWith("https:");
  return [
    [
      isHttps && !hasTls,
      `the other nodes are to speak TLS to ${peerUrl}: add --peer-cert-file, or write http://`,
    ],
    [
      !isHttps && hasTls && !allowPlain,
      `the other nodes are to speak plain HTTP to ${peerUrl}, which is for TLS: write https://, ` +
        "or add --allow-plain while the cluster moves to TLS",
    ],
  ];
}
