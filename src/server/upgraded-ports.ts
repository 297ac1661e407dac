/** Lets a node with a data directory of version 0.1.0 listen without TLS: see open-ports.ts. */
import { decodeType } from "../kv/command.ts";
import { mayHaveFirstRelease } from "../kv/quota.ts";
import { asIndex } from "../raft/types.ts";
import { replaceFile } from "../storage/disk.ts";
import type { Parts } from "./assemble.ts";
import type { Config } from "./config.ts";
import { StartError } from "./lifetime.ts";
import type { Log } from "./log.ts";
import { INSECURE_FILE, openPortProblem } from "./open-ports.ts";

const NOTE = "Data of Quorate 0.1.0. Delete this file to require TLS or --insecure.\n";

/** Commands that 0.1.0 did not have. Every later cluster or restore starts with one of them. */
const LATER_COMMANDS: ReadonlySet<string> = new Set(["quota", "format", "bump"]);

/** Call it before the node runs. Rejects with StartError if the node needs `--insecure`. */
export async function checkOpenPorts(parts: Parts, config: Config, log: Log): Promise<void> {
  const problem = openPortProblem(config);
  if (problem === null) return;
  if (!parts.disk.list().includes(INSECURE_FILE)) {
    if (!isFromFirstRelease(parts)) throw new StartError(problem);
    const file = { name: INSECURE_FILE, bytes: Buffer.from(NOTE) };
    await new Promise<void>((resolve) => replaceFile(parts.disk, file, resolve));
  }
  log.warn(`${problem}. Starting anyway, because the data directory is from version 0.1.0`);
}

function isFromFirstRelease({ self, store, opened }: Parts): boolean {
  if (!self.joined || !mayHaveFirstRelease(store)) return false;
  const { log } = opened.raft.core;
  for (let at = log.applied + 1; at <= log.lastIndex; at++) {
    const { kind, data } = log.entryAt(asIndex(at));
    if (kind === "command" && LATER_COMMANDS.has(decodeType(data))) return false;
  }
  return true;
}
