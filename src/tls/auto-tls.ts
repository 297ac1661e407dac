/** Certificates that a node makes for itself. They encrypt, but do not say who is there. */
import { createPrivateKey, X509Certificate } from "node:crypto";
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { hostIn, isFor } from "../lib/node-tls.ts";
import type { Config } from "../config/config.ts";
import type { TlsFiles } from "./credentials.ts";

/** In the data directory. */
const FOLDER = "auto-tls";
const DAY_MS = 86_400_000;
/** A certificate that ends sooner is replaced at the next start. */
const LEFT_DAYS = 90;

/** The files, which are made if there are none, or if they are for another address. */
export async function autoFiles(config: Config): Promise<TlsFiles> {
  const { name, dataDir, clientUrls, peerUrls, autoTlsDays } = config;
  const folder = join(dataDir, FOLDER);
  const files = { cert: join(folder, "node.crt"), key: join(folder, "node.key") };
  const advertised = [...clientUrls, ...peerUrls].map(hostIn);
  const hosts = [...new Set([...advertised, name, "localhost", "127.0.0.1"])];
  if (!isUsable(files, hosts)) {
    // Imported here, as other nodes never need it.
    const { periodOf, selfSign } = await import("./certs/authority.ts");
    const { certificate, key } = await selfSign({ name, hosts }, periodOf(autoTlsDays));
    mkdirSync(folder, { recursive: true, mode: 0o700 });
    rmSync(files.key, { force: true });
    writeFileSync(files.key, key, { mode: 0o600 });
    writeFileSync(files.cert, certificate);
  }
  return { ...files, ca: null, crl: null };
}

function isUsable(
  { cert, key }: Pick<TlsFiles, "cert" | "key">,
  hosts: readonly string[],
): boolean {
  try {
    const certificate = new X509Certificate(readFileSync(cert));
    if (!certificate.checkPrivateKey(createPrivateKey(readFileSync(key)))) return false;
    const isLong = Date.parse(certificate.validTo) - Date.now() > LEFT_DAYS * DAY_MS;
    return isLong && hosts.every((host) => isFor(certificate, [host]));
  } catch {
    // A file is missing, or a power loss has left it incomplete.
    return false;
  }
}
