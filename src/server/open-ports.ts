/**
 * Refuses to listen beyond loopback without TLS. Version 0.1.0 allowed that, so a node with one of
 * its data directories only gets a warning: an upgrade must not take a cluster down.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { RESERVE } from "../storage/disk.ts";
import { type Address, asAddress, isLoopback, type SocketFile } from "./config-values.ts";
import { portsWithTls, type TlsSettings } from "./tls/tls-settings.ts";

/** Keeps the exception across restarts, when the directory no longer looks like one of 0.1.0. */
export const INSECURE_FILE = "allow-insecure";

interface PortSettings extends TlsSettings {
  readonly clientListen: Address | SocketFile;
  readonly peerListen: Address;
  readonly insecure: boolean;
}

/** Without TLS, passwords and data can be read on their way, and nodes can be impersonated. */
export function openPortProblem(config: PortSettings): string | null {
  const { peerListen, insecure } = config;
  const clientListen = asAddress(config.clientListen);
  const hasTls = portsWithTls(config);
  const open = [
    !hasTls.clients && !isLoopback(clientListen.host) && `--client-listen ${clientListen.host}`,
    !hasTls.peers && !isLoopback(peerListen.host) && `--peer-listen ${peerListen.host}`,
  ].find((each) => each !== false);
  if (insecure || open === undefined) return null;
  return (
    `${open} has no TLS: whoever reaches it could read and change everything. Make certificates ` +
    "with quorate certs, or add --insecure if only machines that you trust reach it"
  );
}

/** A first check, by file names: 0.1.0 kept no reserve. `checkOpenPorts` then checks the data. */
export function mayBeFromFirstRelease(dataDir: string): boolean {
  const has = (name: string) => existsSync(join(dataDir, name));
  return has(INSECURE_FILE) || (has("identity.json") && !has(RESERVE));
}
