/** Reads a data directory without changing or locking it, so a node may run there. */
import { Buffer } from "node:buffer";
import { statSync } from "node:fs";
import { cut, oneLine, type Output, type Row, textIn } from "../cli/output.ts";
import { decodeCommand } from "../kv/commands/command.ts";
import { SnapshotReader } from "../kv/snapshot/reader.ts";
import { must } from "../lib/assert.ts";
import { bytesOf, MalformedError, NewerError } from "../lib/bytes.ts";
import { type NodeIdentity, readIdentity } from "../node/identity.ts";
import { type Entry, decodeRecoveryRequest } from "../raft/entry.ts";
import { decodeConfiguration } from "../raft/membership.ts";
import type { Configuration } from "../raft/types.ts";
import { roleOf } from "../cluster/cluster-view.ts";
import type { ReadableDisk } from "../storage/disk.ts";
import { NodeFolder } from "../storage/node-disk.ts";
import { recoverLog } from "../storage/recovery.ts";
import { segmentSequence } from "../storage/segment.ts";
import { type SnapshotFile, snapshotPosition, verifySnapshot } from "../storage/snapshot-files.ts";
import { DamageError, StorageError } from "../storage/storage-error.ts";
import { QUARANTINE_FILE } from "../server/quarantine.ts";

/** A snapshot file without damage, and the revisions that it covers. */
interface InspectedSnapshot extends SnapshotFile {
  readonly revision: number;
  readonly compactRevision: number;
}

export interface Inspected {
  /** Null: it is missing or damaged. */
  readonly identity: NodeIdentity | null;
  /** The newest in the log, committed or not; without one, the newest snapshot's or the first. */
  readonly configuration: Configuration | null;
  /** Oldest first. */
  readonly snapshots: readonly InspectedSnapshot[];
  /** The log, up to where it is damaged. */
  readonly entries: readonly Entry[];
  /** One line for each damaged file. */
  readonly problems: readonly string[];
}

/** A running node may remove a file before it is read. Then the directory is read again. */
const READS_MAX = 5;

/** Throws StorageError if the directory has no data of a node, or data of a newer version. */
export function inspect(path: string): Inspected {
  checkIsDirectory(path);
  for (let read = 1; ; read++) {
    try {
      return inspectDisk(new NodeFolder(path), path);
    } catch (error) {
      const { code } = ((error as Error).cause ?? {}) as NodeJS.ErrnoException;
      if (code !== "ENOENT" || read === READS_MAX) throw error;
    }
  }
}

function checkIsDirectory(path: string): void {
  const stats = statSync(path, { throwIfNoEntry: false });
  if (stats === undefined) throw new StorageError(`${path} does not exist`);
  if (!stats.isDirectory()) throw new StorageError(`${path} is a file, not a data directory`);
}

function inspectDisk(disk: ReadableDisk, path: string): Inspected {
  const names = disk.list();
  const problems: string[] = [];
  const reading = <T>(name: string, read: () => T): T | null => {
    try {
      return read();
    } catch (error) {
      if (error instanceof NewerError) throw new StorageError(`${name}: ${error.message}`);
      if (!(error instanceof MalformedError || error instanceof DamageError)) throw error;
      problems.push(error instanceof DamageError ? error.message : `${name}: ${error.message}`);
      return null;
    }
  };
  const identity = reading("identity", () => readIdentity(disk));
  const snapshots = names
    .filter((name) => snapshotPosition(name) !== null)
    .flatMap((name) => reading(name, () => inspectSnapshot(disk, name)) ?? []);
  const files = names.flatMap((name) => {
    const sequence = segmentSequence(name);
    return sequence === null ? [] : [{ sequence, read: () => disk.read(name) }];
  });
  const log = recoverLog(files);
  if (log.kind === "problem") {
    if (log.isNewer) throw new StorageError(log.line);
    problems.push(log.line);
  }
  for (const name of names) {
    if (name.endsWith(".damaged")) problems.push(`${name} is damaged and no longer used`);
    if (name === QUARANTINE_FILE) problems.push("the node is quarantined: its state diverged");
  }
  if (identity === null && problems.length === 0) {
    throw new StorageError(`${path} is not a node's data directory`);
  }
  const last = log.entries.findLast(({ kind }) => kind === "config");
  const configuration =
    last === undefined
      ? (snapshots.at(-1)?.meta.configuration ?? identity?.bootstrap ?? null)
      : decodeConfiguration(last.data);
  return { identity, configuration, snapshots, entries: log.entries, problems };
}

/** Reads the whole file. Throws MalformedError if it is damaged. */
export function inspectSnapshot(disk: ReadableDisk, name: string): InspectedSnapshot {
  const state = new SnapshotReader(() => {});
  const onChunk = (chunk: Uint8Array) => {
    if (state.header === null) state.feed(chunk);
  };
  const file = verifySnapshot(disk, name, { onChunk });
  const { revision, compactRevision } = must(state.header, "a snapshot begins with its header");
  return { ...file, revision, compactRevision };
}

/** Prints tables or JSON, with the entries `from` to `to`. */
export function show(
  { identity, configuration, snapshots, entries, problems }: Inspected,
  { from, to }: { readonly from: number; readonly to: number },
  output: Output,
): void {
  const print = (type: string, rows: readonly Row[], more: readonly object[] = []) => {
    output.lines(rows.map((row, at) => ({ row, data: { type, ...row, ...more[at] } })));
  };
  if (identity !== null) {
    const { id, cluster, incarnation, since } = identity;
    const recovering = since === null;
    const row = { node: id, cluster, incarnation, recovering: recovering ? "yes" : "no" };
    print("node", [row], [{ recovering }]);
  }
  if (configuration !== null) {
    const { members } = configuration;
    print(
      "member",
      members.map((member) => {
        const { id, peerUrl: peer_url, epoch: since } = member;
        return { member: id, role: roleOf(configuration, member), peer_url, since };
      }),
      members.map(({ incarnation }) => ({ incarnation })),
    );
  }
  print(
    "snapshot",
    snapshots.map(({ name, bytes, meta: { index, term }, revision, compactRevision }) => {
      return { snapshot: name, index, term, revision, compact_revision: compactRevision, bytes };
    }),
  );
  const shown = entries.filter(({ index }) => index >= from && index <= to);
  const contents = shown.map(contentOf);
  print(
    "entry",
    shown.map(({ index, term, kind }, at) => {
      return { index, term, kind, content: inWords(contents[at] ?? {}) };
    }),
    contents.map((content) => ({ content })),
  );
  for (const problem of problems) {
    output.sayPainted(output.paint("red", oneLine(problem)), { type: "problem", problem });
  }
}

/** The content for a person: `put key=a value=1`. */
function inWords({ type, ...fields }: Readonly<Record<string, unknown>>): string {
  const words = Object.entries(fields).flatMap(([name, value]) => {
    if (value === false || (Array.isArray(value) && value.length === 0)) return [];
    return [`${name}=${typeof value === "string" ? value : JSON.stringify(value)}`];
  });
  return cut([...(typeof type === "string" ? [type] : []), ...words].join(" "));
}

/** The decoded entry, for JSON. If it cannot be decoded, the field `problem` says why. */
function contentOf({ kind, data }: Entry): Readonly<Record<string, unknown>> {
  try {
    if (kind === "command") return plain(decodeCommand(data));
    if (kind === "config") return plain(decodeConfiguration(data));
    return kind === "recovery" ? plain(decodeRecoveryRequest(data)) : {};
  } catch (error) {
    if (error instanceof MalformedError) return { problem: error.message };
    throw error;
  }
}

/** Hashes of passwords and tokens, which somebody could try to guess. */
const SECRETS: ReadonlySet<string> = new Set(["passwordHash", "hash", "token"]);

/** Names as in all JSON of this program, and values that JSON can hold. */
function plain(fields: object): Record<string, unknown> {
  const named = Object.entries(fields).map(([name, value]) => {
    const shown = SECRETS.has(name) && value !== null ? "(hidden)" : plainValue(value);
    return [name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`), shown];
  });
  return Object.fromEntries(named) as Record<string, unknown>;
}

/** Keys and values become text. If they are not UTF-8, they become base64. */
function plainValue(value: unknown): unknown {
  if (value instanceof Uint8Array) {
    return textIn(value) ?? { base64: Buffer.from(value).toString("base64") };
  }
  // Each character of a key is one of its bytes.
  if (typeof value === "string") return plainValue(bytesOf(value));
  if (typeof value === "bigint") return String(value);
  if (Array.isArray(value)) return value.map(plainValue);
  return typeof value === "object" && value !== null ? plain(value) : value;
}
