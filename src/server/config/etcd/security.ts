/** Translates etcd's settings for TLS, origins, host names and tokens. */
import { existsSync } from "node:fs";
import { isIPv6 } from "node:net";
import { parseList } from "../../../lib/parse.ts";
import { ConfigError } from "../config.ts";
import { hostOf } from "../values.ts";
import type { FlagName } from "./flags.ts";
import type { Translation } from "./translation.ts";
import { CLIENT_ALLOWED_CN } from "./sources.ts";

const CLIENT_TLS_FLAGS = [
  "cert-file",
  "key-file",
  "trusted-ca-file",
  "client-cert-auth",
  "client-crl-file",
  "client-cert-allowed-hostname",
  CLIENT_ALLOWED_CN,
] as const;
const PEER_FILE_FLAGS = ["peer-cert-file", "peer-key-file", "peer-trusted-ca-file"] as const;
const PEER_TLS_FLAGS = [
  ...PEER_FILE_FLAGS,
  "peer-client-cert-file",
  "peer-client-key-file",
  "peer-client-cert-auth",
  "peer-crl-file",
  "peer-cert-allowed-cn",
  "peer-cert-allowed-hostname",
] as const;

const TOKEN_SECONDS_MAX = 366 * 86_400;

/** Call it after `translateAddresses`, and before flags are copied. Throws ConfigError. */
export function translateSecurity(to: Translation): void {
  dropUnusedTls(to);
  translateTls(to);
  translateHosts(to);
  to.copy("allowOrigin", "cors");
  to.set("insecure", true, "listen-client-urls");
  const seconds = Math.min(to.number("auth-token-ttl"), TOKEN_SECONDS_MAX);
  if (seconds !== 0) to.set("authTokenTtl", seconds, "auth-token-ttl");
}

/** Ignores TLS flags if no listen URL uses https, as etcd does. Templates often set them anyway. */
function dropUnusedTls(to: Translation): void {
  if (
    !to.hasListenScheme("https", "clientListen") &&
    !to.hasListenScheme("https", "metricsListen")
  ) {
    to.ignore(CLIENT_TLS_FLAGS, "no client URL uses TLS");
  }
  // During a migration to TLS, a plaintext member still needs its certificate to reach the others.
  const hasFiles = PEER_FILE_FLAGS.every((flag) => existsSync(to.get(flag)?.text ?? ""));
  if (!to.hasListenScheme("https", "peerListen") && !hasFiles) {
    to.ignore(PEER_TLS_FLAGS, "--listen-peer-urls does not use TLS");
  }
}

function translateTls(to: Translation): void {
  const has = (flag: FlagName) => to.get(flag) !== null;
  // In etcd, a CA file alone requires client certificates, but does not map them to users.
  const namesUsers = to.isOn("client-cert-auth");
  if (namesUsers || has("trusted-ca-file")) to.set("clientCertAuth", true, "client-cert-auth");
  to.set("clientCertUsers", namesUsers, "client-cert-auth");
  to.copy("clientCertAllowedCn", CLIENT_ALLOWED_CN);
  if (to.isOn("auto-tls") && !has("cert-file")) to.set("autoTls", true, "auto-tls");
  if (to.isOn("peer-auto-tls") && !has("peer-cert-file")) {
    to.set("peerAutoTls", true, "peer-auto-tls");
  }
  const verifying = (["peer-client-cert-auth", "peer-trusted-ca-file"] as const).find((flag) => {
    return has(flag) && to.get(flag)?.text !== "false";
  });
  if (verifying !== undefined && !has("peer-cert-file")) {
    throw new ConfigError(
      `${to.get(verifying)?.where} needs --peer-cert-file: without it, no member is verified`,
    );
  }
  const years = to.number("self-signed-cert-validity");
  if (years !== 0) to.set("autoTlsDays", 365 * Math.min(years, 100), "self-signed-cert-validity");
}

/** Translates `--host-whitelist`. Entries that can never match are dropped with a warning. */
function translateHosts(to: Translation): void {
  // etcd checks the Host header only on connections without TLS.
  const given = to.hasListenScheme("http", "clientListen") ? to.get("host-whitelist") : null;
  const hosts = (parseList(given?.text ?? "*", (entry) => entry) ?? []).flatMap((entry) => {
    // The Host header is compared without its port.
    const name = isIPv6(entry) ? `[${entry}]` : entry.replace(/:\d+$/, "");
    const host = entry === "*" ? entry : hostOf(name);
    if (host === null)
      to.warn(`${JSON.stringify(entry)} in ${given?.where} is ignored: not a host`);
    return host ?? [];
  });
  if (hosts.length > 0) to.set("allowHost", hosts.join(), "host-whitelist");
}
