/**
 * Refuses to listen beyond loopback without TLS. Version 0.1.0 allowed that, so a node with one of
 * its data directories only gets a warning: an upgrade must not take a cluster down.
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
  const problem = missingTlsMessage(config);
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

/** Returns an error message if a non-loopback listener has neither TLS nor `--insecure`. */
function missingTlsMessage(config: Config): string | null {
  const [open] = (["clientListen", "peerListen"] as const).flatMap((key) => {
    const hosts = config[key].filter(({ isTls }) => !isTls).map((at) => asAddress(at).host);
    return hosts.filter((host) => !isLoopback(host)).map((host) => `--${flagOf(key)} ${host}`);
  });
  if (config.insecure || open === undefined) return null;
  return (
    `${open} has no TLS: anyone who can reach it could read and change everything. Create ` +
    "certificates with quorate certs, or add --insecure if only trusted machines can reach it"
  );
}

function isFromFirstRelease({ self, store, opened }: NodeComponents): boolean {
  if (!self.joined || !mayIncludeFirstRelease(store)) return false;
  return !opened.raft.core.log.hasUnappliedCommand((data) => LATER_COMMANDS.has(decodeType(data)));
}
