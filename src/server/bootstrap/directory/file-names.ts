/** Recognizes a node's own files in its data directory. */
import { IDENTITY_FILE, PEERS_FILE, QUARANTINE_FILE } from "../../../core/driver/identity.ts";
import { RESERVE_FILE } from "../../../core/storage/disk.ts";
import { isEndMarker } from "../../../core/storage/end-marker.ts";
import { segmentSequence } from "../../../core/storage/segment.ts";
import { snapshotPosition } from "../../../core/storage/snapshot-files.ts";
import type { NodeFiles } from "./startup-decision.ts";

/** Stores a joining node's incarnation, so that the cluster recognizes the node on a retry. */
export const JOIN_FILE = "joining.txt";
/** Releases up to 0.12.0 wrote this file into a directory of 0.1.0. It has no effect. */
const INSECURE_FILE = "allow-insecure";
/** Names the cluster that this one was restored from. */
export const ORIGIN_FILE = "origin.txt";
/** Names the other cluster that has called a lone founder as its member. */
export const CALLER_FILE = "caller.txt";

const FIXED_NAMES: ReadonlySet<string> = new Set([
  IDENTITY_FILE,
  PEERS_FILE,
  QUARANTINE_FILE,
  RESERVE_FILE,
  JOIN_FILE,
  INSECURE_FILE,
  ORIGIN_FILE,
  CALLER_FILE,
]);

/** Whether a node creates files with this name, including temporary and damaged ones. */
export function isNodeFile(name: string): boolean {
  const base = name.replace(/(\.\d+)?\.tmp$|\.damaged(\.\d+)?$/, "");
  return (
    FIXED_NAMES.has(base) ||
    isLogOrSnapshot(base) ||
    isEndMarker(name) ||
    name.startsWith("incoming-")
  );
}

export function classifyNodeFiles(names: readonly string[]): NodeFiles {
  if (names.includes(IDENTITY_FILE)) return "complete";
  if (names.some((name) => isLogOrSnapshot(name.replace(/\.damaged$/, "")))) return "no-identity";
  return names.includes(JOIN_FILE) ? "joining" : "none";
}

/** Whether a node has run in a directory with these files, even if its data is gone. */
export function hasRunIn(names: readonly string[]): boolean {
  return names.some((name) => name === PEERS_FILE || isEndMarker(name) || isLogOrSnapshot(name));
}

export function isLogOrSnapshot(name: string): boolean {
  return segmentSequence(name) !== null || snapshotPosition(name) !== null;
}
