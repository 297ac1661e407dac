/**
 * Decides what a port beyond loopback needs, unless the node has `--insecure`. Both ports must
 * require TLS. The peer port must verify certificates, and the client port needs certificates or
 * authentication.
 *
 * Version 0.1.0 allowed ports without TLS, so a node with one of its data directories only gets a
 * warning about them: an upgrade must not take a cluster down.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { memberPathsOf } from "./bootstrap/directory/member-directory.ts";
import { INSECURE_FILE } from "./bootstrap/directory/file-names.ts";
import { decodeType } from "../core/kv/commands/command.ts";
import { mayIncludeFirstRelease } from "../core/kv/state.ts";
import { replaceFile, RESERVE_FILE } from "../core/storage/disk.ts";
import type { NodeComponents } from "./components.ts";
import { type Config, ConfigError } from "./config/config.ts";
import { asAddress, isLoopback } from "./config/values.ts";
import { OperatorError } from "../lib/operator-error.ts";
import type { Log } from "./process/log.ts";
import { flagOf } from "./config/settings.ts";

const MARKER_TEXT = "Data of Quorate 0.1.0. Delete this file to require TLS or --insecure.\n";

/**
 * Command types that 0.1.0 lacked. The log of any later cluster or restore starts with one of them.
 */
const LATER_COMMANDS: ReadonlySet<string> = new Set(["quota", "format", "bump"]);

/**
 * Call this before any port opens. Throws ConfigError if the node needs `--insecure`. A directory
 * without a reserve file may be from 0.1.0, but that can be confirmed only after its data is
 * loaded. The returned function performs that check, and rejects with OperatorError.
 */
export function checkInsecurePorts(
  config: Config,
): (parts: NodeComponents, log: Log) => Promise<void> {
  const problem = insecurePortMessage(config);
  if (problem === null) return async () => {};
  const places = [config.dataDir, memberPathsOf(config.dataDir).quorate];
  const has = (name: string) => places.some((place) => existsSync(join(place, name)));
  const isMarked = has(INSECURE_FILE);
  if (!isMarked && (!has("identity.json") || has(RESERVE_FILE))) throw new ConfigError(problem);
  return async (parts, log) => {
    if (!isMarked) {
      if (!isFromFirstRelease(parts)) throw new OperatorError(problem);
      const file = { name: INSECURE_FILE, bytes: Buffer.from(MARKER_TEXT) };
      await new Promise<void>((resolve) => replaceFile(parts.disk, file, resolve));
    }
    log.warn(`${problem}. Starting anyway, because the data directory is from version 0.1.0`);
  };
}

/**
 * Returns what a node waits for while authentication is disabled, as a noun phrase for the gate.
 * Returns null if the node may serve clients without authentication.
 */
export function protectionToWaitFor(config: Config): string | null {
  const isExposed = exposedListeners(config, "clientListen").some(({ isTls }) => isTls);
  if (!isExposed || config.insecure || config.clientCertAuth) return null;
  return (
    "authentication: other machines can reach --client-listen, and TLS alone lets anyone read " +
    "and change everything. To keep serving clients without credentials, restart this node with " +
    "--insecure. To protect the cluster, restart it with --client-cert-auth and " +
    "--trusted-ca-file, or enable authentication with --root-password. Both protections refuse " +
    "clients without credentials at once"
  );
}

/** Returns an error message if a listener needs `--insecure`, whatever the cluster's data is. */
function insecurePortMessage(config: Config): string | null {
  if (config.insecure) return null;
  const orInsecure = "or add --insecure if only trusted machines can reach it";
  const create = "Create certificates with quorate certs";
  const anyone = "anyone who can reach it could read and change everything";
  for (const key of ["clientListen", "peerListen"] as const) {
    for (const { host, isTls } of exposedListeners(config, key)) {
      const port = `--${flagOf(key)} ${host}`;
      if (!isTls) {
        return `${port} has no TLS: ${anyone}. ${create}, ${orInsecure}`;
      }
      if (config.allowPlain) {
        const problem = `${port} accepts connections without TLS: ${anyone}`;
        return `${problem}. Remove --allow-plain, ${orInsecure}`;
      }
      if (key === "peerListen" && config.peerAutoTls) {
        return (
          `${port} verifies no certificates with --peer-auto-tls: anyone who can reach it could ` +
          `pose as a member. ${create}, ${orInsecure}`
        );
      }
    }
  }
  return null;
}

/** The listeners of a port that other machines can reach. */
function exposedListeners(
  config: Config,
  key: "clientListen" | "peerListen",
): readonly { readonly host: string; readonly isTls: boolean }[] {
  return config[key]
    .map((at) => ({ host: asAddress(at).host, isTls: at.isTls === true }))
    .filter(({ host }) => !isLoopback(host));
}

function isFromFirstRelease({ self, store, opened }: NodeComponents): boolean {
  if (!self.joined || !mayIncludeFirstRelease(store)) return false;
  return !opened.raft.core.log.hasUnappliedCommand((data) => LATER_COMMANDS.has(decodeType(data)));
}
