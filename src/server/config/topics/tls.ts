/** The settings of TLS, for clients and between nodes. */
import { z } from "zod";
import { booleanValue, cipherSuites, stringList, wholeNumber } from "../values.ts";
import { file, type SettingsTable } from "./setting.ts";

/** Defines an allowlist of names. An empty list allows any name. */
function names(help: string) {
  return { value: "name,…", help, byDefault: "any", parse: stringList(), unset: [] } as const;
}

function tlsVersion(help: string, byDefault: string) {
  const parse = z.enum(["TLS1.2", "TLS1.3"], "use TLS1.2 or TLS1.3");
  return { value: "version", help, byDefault, parse } as const;
}

/** Defines a boolean setting that is off by default. */
function booleanSwitch(help: string) {
  return {
    value: "bool",
    help,
    byDefault: "false",
    parse: booleanValue(),
    isSwitch: true,
  } as const;
}

export const clientTls = {
  certFile: file("The TLS certificate for client connections."),
  keyFile: file("The private key of --cert-file."),
  trustedCaFile: file("The certificate authorities that client certificates are verified against."),
  clientCertAuth: booleanSwitch("Require a certificate from every client."),
  clientCertUsers: {
    value: "bool",
    help: "Authenticate a client as the user that is the common name of its certificate.",
    byDefault: "true",
    parse: booleanValue(),
  },
  clientCertAllowedCn: names("Accept only client certificates with one of these common names."),
  clientCertAllowedHostname: names("Accept only client certificates for one of these hosts."),
  clientCrlFile: file("The revocation list for client certificates."),
  autoTls: booleanSwitch("Use TLS for clients, with a self-signed certificate."),
} as const satisfies SettingsTable;

export const peerTls = {
  peerCertFile: file("The TLS certificate for connections between nodes."),
  peerKeyFile: file("The private key of --peer-cert-file."),
  peerClientCertFile: file("A separate certificate for outgoing connections to other nodes."),
  peerClientKeyFile: file("The private key of --peer-client-cert-file."),
  peerTrustedCaFile: file("The certificate authorities that other nodes are verified against."),
  peerCertAllowedCn: names("Accept only peer certificates with one of these common names."),
  peerCertAllowedHostname: names("Accept only peer certificates for one of these hosts."),
  peerSkipNameCheck: booleanSwitch("Do not require that a connecting node's certificate names it."),
  peerCrlFile: file("The revocation list for peer certificates."),
  peerAutoTls: booleanSwitch("Encrypt connections between nodes, without verifying certificates."),
} as const satisfies SettingsTable;

export const commonTls = {
  autoTlsDays: {
    value: "days",
    help: "How long self-signed certificates are valid.",
    byDefault: "365",
    parse: wholeNumber(1, 36_500),
  },
  tlsMinVersion: tlsVersion("The lowest TLS version to accept: TLS1.2 or TLS1.3.", "TLS1.2"),
  tlsMaxVersion: tlsVersion("The highest TLS version to accept: TLS1.2 or TLS1.3.", "TLS1.3"),
  cipherSuites: {
    value: "name,…",
    help: "The cipher suites to allow for TLS 1.2, by their IANA names.",
    byDefault: "those of Node.js",
    parse: cipherSuites(),
    unset: [],
  },
  allowPlain: booleanSwitch(
    "Also accept connections without TLS, while a cluster migrates to TLS.",
  ),
  insecure: booleanSwitch(
    "Let other machines connect without TLS, or without certificates and authentication.",
  ),
} as const satisfies SettingsTable;
