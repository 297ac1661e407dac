/**
 * Self-signed certificates for `--auto-tls`. They provide encryption, but no authentication.
 *
 * A replaced certificate and its key stay as `old-*`, so that they can be put back if a wrong clock
 * has caused the replacement.
 *
 * A certificate is replaced shortly before it expires, and at a start with a host that it does not
 * name. Clients that trust the old certificate then need the new one.
 */
import { createPrivateKey, X509Certificate } from "node:crypto";
import { existsSync, renameSync, statSync, writeFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { createDirectory, syncIfSupported } from "../../lib/files.nodejs.ts";
import { readFileBytes } from "../../lib/read-input.nodejs.ts";
import { urlHostname, isValidForAnyHost } from "../../lib/tls.nodejs.ts";
import type { Config } from "../config/config.ts";
import { asAddress } from "../config/values.ts";
import type { Log } from "../process/log.ts";
import type { TlsFiles } from "./credentials.ts";
import { DAY_MS, expiryOf } from "./validity.ts";

/** The folder of the certificate files, relative to the data directory. */
const FOLDER = "auto-tls";
/** A replacement locks out the clients that trust the old certificate, so it comes this late. */
const TRUSTED_MARGIN_MS = 60_000;
/** Peers verify nothing, so a certificate for them alone is replaced before any warning is due. */
const PEER_MARGIN_SHARE = 1 / 2;

type Pair = Pick<TlsFiles, "cert" | "key">;
type Port = "client" | "peer";

interface AutoTls {
  readonly config: Config;
  readonly log: Pick<Log, "warn">;
}

/** The files for a port, which are created or replaced if necessary. */
export async function autoTlsFiles(auto: AutoTls, port: Port): Promise<TlsFiles> {
  const files = auto.config.usesEtcdCertificateFiles
    ? await etcdPair(auto, port)
    : await ownPair(auto);
  return { ...files, ca: null, crl: null };
}

/** Replaces the files of a running node if the certificate that it serves is about to expire. */
export async function renewAutoTls(
  auto: AutoTls,
  port: Port,
  served: X509Certificate,
): Promise<void> {
  if (!isRenewalDue(served, auto.config)) return;
  try {
    await autoTlsFiles(auto, port);
  } catch (error) {
    auto.log.warn(`cannot replace the self-signed certificate: ${(error as Error).message}`);
  }
}

function isRenewalDue(certificate: X509Certificate, { autoTls, autoTlsDays }: Config): boolean {
  const marginMs = autoTls ? TRUSTED_MARGIN_MS : autoTlsDays * DAY_MS * PEER_MARGIN_SHARE;
  return expiryOf(certificate) - Date.now() <= marginMs;
}

function ownPaths({ dataDir }: Config): Pair {
  return { cert: join(dataDir, FOLDER, "node.crt"), key: join(dataDir, FOLDER, "node.key") };
}

/**
 * Returns Quorate's own certificate and key, which both ports share. They are replaced if the
 * certificate lacks an address or is about to expire.
 */
async function ownPair(auto: AutoTls): Promise<Pair> {
  const { config } = auto;
  const files = ownPaths(config);
  const hosts = advertisedHosts(config);
  const certificate = loadValidCertificate(files, config);
  const isUsable =
    certificate !== null && hosts.every((host) => isValidForAnyHost(certificate, [host]));
  if (!isUsable) await create(files, hosts, auto);
  return files;
}

/** Uses etcd's file paths, because probes refer to them, and clients may trust that certificate. */
async function etcdPair(auto: AutoTls, port: Port): Promise<Pair> {
  const { config } = auto;
  const folder = join(config.dataDir, "fixtures", port);
  const files = { cert: join(folder, "cert.pem"), key: join(folder, "key.pem") };
  if (loadValidCertificate(files, config) === null) {
    const listening = config[`${port}Listen`].map((address) => asAddress(address).host);
    await create(files, [...new Set([...advertisedHosts(config), ...listening])], auto);
  }
  // Version 0.2.0 used Quorate's own pair in this mode too, and existing clients trust it.
  return existsSync(ownPaths(config).cert) ? ownPair(auto) : files;
}

function advertisedHosts({ name, clientUrls, peerUrls }: Config): readonly string[] {
  return [
    ...new Set([...[...clientUrls, ...peerUrls].map(urlHostname), name, "localhost", "127.0.0.1"]),
  ];
}

async function create(
  files: Pair,
  hosts: readonly string[],
  { config, log }: AutoTls,
): Promise<void> {
  // Imported lazily, because most nodes never need the certificate library.
  const { validityPeriod: periodOf, selfSign } = await import("./certs/authority.ts");
  const subject = { name: config.name, hosts };
  // If the clock is ahead for a moment, the new certificate must still be valid afterwards.
  const { from } = periodOf(0, Math.min(Date.now(), performance.timeOrigin + performance.now()));
  const { certificate, key } = await selfSign(subject, { ...periodOf(config.autoTlsDays), from });
  const mayBeTrusted = config.autoTls && existsSync(files.cert);
  createDirectory(dirname(files.cert), syncIfSupported);
  // The old pair stays in place until both new files are written, because the disk may be full.
  writeFileSync(`${files.key}.tmp`, key, { mode: 0o600 });
  writeFileSync(`${files.cert}.tmp`, certificate);
  const paths = [files.key, files.cert];
  for (const path of paths) syncIfSupported(`${path}.tmp`);
  for (const path of paths.filter(existsSync)) {
    // `copyFileSync` needs chmod, which some folders refuse.
    const old = join(dirname(path), `old-${basename(path)}`);
    writeFileSync(old, readFileBytes(path), { mode: statSync(path).mode });
    syncIfSupported(old);
  }
  for (const path of paths) renameSync(`${path}.tmp`, path);
  syncIfSupported(dirname(files.cert));
  if (mayBeTrusted) log.warn(`replaced ${files.cert}: clients that trust it need the new file`);
}

/** Returns null unless the files are a matching pair that needs no renewal. */
function loadValidCertificate({ cert, key }: Pair, config: Config): X509Certificate | null {
  try {
    const certificate = new X509Certificate(readFileBytes(cert));
    if (!certificate.checkPrivateKey(createPrivateKey(readFileBytes(key)))) return null;
    return isRenewalDue(certificate, config) ? null : certificate;
  } catch {
    // A file is missing, or a power loss has left it incomplete.
    return null;
  }
}
