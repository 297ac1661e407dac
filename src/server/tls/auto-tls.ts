/** Self-signed certificates for `--auto-tls`. They provide encryption, but no authentication. */
import { createPrivateKey, X509Certificate } from "node:crypto";
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { urlHostname, isValidForAnyHost } from "../../lib/node-tls.ts";
import type { Config } from "../config/config.ts";
import { asAddress } from "../config/values.ts";
import type { TlsFiles } from "./credentials.ts";

/** The folder of the certificate files, relative to the data directory. */
const FOLDER = "auto-tls";
const DAY_MS = 86_400_000;
/** A certificate that expires within this many days is replaced at the next start. */
const RENEW_BEFORE_DAYS = 90;

type Pair = Pick<TlsFiles, "cert" | "key">;

/** The files for a port, which are created or replaced if necessary. */
export async function autoTlsFiles(config: Config, port: "client" | "peer"): Promise<TlsFiles> {
  const files = config.usesEtcdCertificateFiles
    ? await etcdPair(config, port)
    : await ownPair(config);
  return { ...files, ca: null, crl: null };
}

function ownPaths({ dataDir }: Config): Pair {
  return { cert: join(dataDir, FOLDER, "node.crt"), key: join(dataDir, FOLDER, "node.key") };
}

/**
 * Returns Quorate's own certificate and key, which both ports share. They are replaced if the
 * certificate lacks an address or expires soon.
 */
async function ownPair(config: Config): Promise<Pair> {
  const files = ownPaths(config);
  const hosts = advertisedHosts(config);
  const certificate = loadValidCertificate(files, RENEW_BEFORE_DAYS);
  const isUsable =
    certificate !== null && hosts.every((host) => isValidForAnyHost(certificate, [host]));
  if (!isUsable) await create(files, hosts, config);
  return files;
}

/** Uses etcd's file paths, because probes refer to them, and clients may trust that certificate. */
async function etcdPair(config: Config, port: "client" | "peer"): Promise<Pair> {
  const folder = join(config.dataDir, "fixtures", port);
  const files = { cert: join(folder, "cert.pem"), key: join(folder, "key.pem") };
  if (loadValidCertificate(files, 0) === null) {
    const listening = config[`${port}Listen`].map((address) => asAddress(address).host);
    await create(files, [...new Set([...advertisedHosts(config), ...listening])], config);
  }
  // Version 0.2.0 used Quorate's own pair in this mode too, and existing clients trust it.
  return existsSync(ownPaths(config).cert) ? ownPair(config) : files;
}

function advertisedHosts({ name, clientUrls, peerUrls }: Config): readonly string[] {
  return [
    ...new Set([...[...clientUrls, ...peerUrls].map(urlHostname), name, "localhost", "127.0.0.1"]),
  ];
}

async function create(files: Pair, hosts: readonly string[], config: Config): Promise<void> {
  // Imported lazily, because most nodes never need the certificate library.
  const { validityPeriod: periodOf, selfSign } = await import("./certs/authority.ts");
  const subject = { name: config.name, hosts };
  const { certificate, key } = await selfSign(subject, periodOf(config.autoTlsDays));
  mkdirSync(dirname(files.cert), { recursive: true, mode: 0o700 });
  rmSync(files.key, { force: true });
  writeFileSync(files.key, key, { mode: 0o600 });
  writeFileSync(files.cert, certificate);
}

/** Returns null unless the files are a matching pair that is valid for `days` more days. */
function loadValidCertificate({ cert, key }: Pair, days: number): X509Certificate | null {
  try {
    const certificate = new X509Certificate(readFileSync(cert));
    if (!certificate.checkPrivateKey(createPrivateKey(readFileSync(key)))) return null;
    return Date.parse(certificate.validTo) - Date.now() > days * DAY_MS ? certificate : null;
  } catch {
    // A file is missing, or a power loss has left it incomplete.
    return null;
  }
}
