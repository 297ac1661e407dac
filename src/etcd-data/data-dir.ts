/**
 * Reads the data directory of a stopped etcd, and never writes to it.
 *
 * ```
 * member/snap/db               the database
 * member/snap/TERM-INDEX.snap  the members at that entry, and the keys of the v2 API
 * member/wal/*.wal             the log; while etcd runs there is a *.tmp too, which a crash leaves
 * ```
 */
import { existsSync, readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { z } from "zod";
import { MalformedError, type Uint64 } from "../lib/bytes.ts";
import { BoltReader, type ByteSource } from "./bolt-reader.ts";
import type { EtcdDatabase } from "./database.ts";
import { openFile } from "./files.ts";
import type { Steps } from "./key-scan.ts";
import { type LogSummary, summarize } from "./log-summary.ts";
import { UnsupportedError } from "./obstacles.ts";
import { Fields } from "./protobuf.ts";
import { membersIn, walRecords } from "./wal.ts";

export interface EtcdPaths {
  readonly member: string;
  readonly database: string;
  readonly wal: string;
}

export interface EtcdMember {
  readonly id: bigint;
  /** Empty: it was added, and has not started. */
  readonly name: string;
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
  readonly isLearner: boolean;
}

export interface EtcdCluster {
  readonly clusterId: bigint;
  /** The member that the directory belongs to. */
  readonly memberId: bigint;
  /** By id. */
  readonly members: readonly EtcdMember[];
  readonly term: number;
  readonly hasV2Keys: boolean;
}

const memberJson = z.object({
  name: z.string().default(""),
  peerURLs: z.array(z.string()).min(1),
  clientURLs: z.array(z.string()).default([]),
  isLearner: z.boolean().default(false),
});
const v2KeysJson = z.object({
  Root: z.object({ Children: z.object({ 1: z.object({ Children: z.looseObject({}) }) }) }),
});

export function etcdPathsOf(dataDir: string, walDir: string | null): EtcdPaths {
  const member = join(dataDir, "member");
  return { member, database: join(member, "snap", "db"), wal: walDir ?? join(member, "wal") };
}

/** Changes whenever etcd runs on the database, and may change when that is copied. */
export function stampOf({ database }: EtcdPaths): string {
  const file = openFile(database);
  try {
    return `${new BoltReader(file).transaction} ${file.size} ${statSync(database).mtimeMs}`;
  } finally {
    file.close();
  }
}

/**
 * Reads the log, and checks that the database has every change that etcd may have acknowledged.
 * Throws MalformedError if a file is damaged, and UnsupportedError if the database is incomplete.
 */
export function* readCluster(paths: EtcdPaths, database: EtcdDatabase): Steps<EtcdCluster> {
  const names = existsSync(paths.wal) ? readdirSync(paths.wal).toSorted() : [];
  const files = names.filter((name) => name.endsWith(".wal"));
  if (files.length === 0) {
    throw new UnsupportedError(
      `etcd's log is not in ${paths.wal}: give the --wal-dir that etcd had, or make a new ` +
        `directory with quorate restore ${paths.database}`,
    );
  }
  const log = yield* summarize(walRecords(opened(paths.wal, files)), database);
  const snapshot = readSnap(paths, log);
  const members = membersOf(database, log, snapshot.members);
  // After a crash the commit index on disk is out of date, and later entries may be acknowledged.
  const hasCrashed = names.some((name) => name.endsWith(".tmp"));
  const needed = hasCrashed ? Math.max(log.commit, log.lastIndex) : log.commit;
  if (log.completeTo < needed) {
    throw new UnsupportedError(
      `etcd's database is incomplete: it has the log up to entry ${log.completeTo} of ${needed}. ` +
        "Start etcd again on all members, stop its clients, write one key, and stop etcd " +
        "with SIGTERM",
    );
  }
  const [clusterId, memberId] = [BigInt(log.clusterId), BigInt(log.memberId)];
  const hasV2Keys = log.hasV2Writes || snapshot.hasV2Keys;
  return { clusterId, memberId, members, term: log.term, hasV2Keys };
}

function* opened(folder: string, names: readonly string[]): Generator<ByteSource, void> {
  for (const name of names) {
    const file = openFile(join(folder, name));
    try {
      yield file;
    } finally {
      file.close();
    }
  }
}

/** The ids of the members at the newest snapshot. */
function readSnap(
  paths: EtcdPaths,
  { snapshot }: LogSummary,
): { readonly members: readonly Uint64[]; readonly hasV2Keys: boolean } {
  const { term = 0, index = 0, members = [] } = snapshot ?? {};
  const name = [term, index].map((number) => number.toString(16).padStart(16, "0")).join("-");
  const path = join(paths.member, "snap", `${name}.snap`);
  if (!existsSync(path)) return { members, hasV2Keys: false };
  const content = new Fields(readFileSync(path)).message(2);
  const v2Keys = v2KeysJson.safeParse(jsonIn(content.bytes(1))).data?.Root.Children[1].Children;
  return {
    members: membersIn(content.message(2).message(1)),
    hasV2Keys: Object.keys(v2Keys ?? {}).length > 0,
  };
}

/**
 * The database lists the members. But a restore by etcd 3.4 leaves those of the old cluster there,
 * and adds the new ones only when they start. So Raft's records decide which ids count.
 */
function membersOf(
  database: EtcdDatabase,
  log: LogSummary,
  atSnapshot: readonly Uint64[],
): EtcdMember[] {
  const { bolt } = database;
  const later = log.added.filter(({ index }) => index > (log.snapshot?.index ?? 0));
  const ids = new Set([...atSnapshot, ...later.map(({ id }) => id)]);
  const members = [...ids].flatMap((id) => {
    const hex = id.toString(16);
    const isRestored = atSnapshot.includes(id) && bolt.get("members_removed", hex) === null;
    const added = isRestored ? log.added.find((each) => each.id === id) : undefined;
    const json = bolt.get("members", hex) ?? added?.json;
    return json === undefined ? [] : [decodeMember(id, json)];
  });
  return members.toSorted((a, b) => (a.id < b.id ? -1 : 1));
}

function decodeMember(id: Uint64, json: Uint8Array): EtcdMember {
  const { data } = memberJson.safeParse(jsonIn(json));
  if (data === undefined) throw new MalformedError(`the record of member ${id.toString(16)}`);
  const { name, peerURLs, clientURLs, isLearner } = data;
  return { id: BigInt(id), name, peerUrls: peerURLs, clientUrls: clientURLs, isLearner };
}

/** Null: it is not JSON. */
function jsonIn(bytes: Uint8Array): unknown {
  try {
    return JSON.parse(Buffer.from(bytes).toString());
  } catch {
    return null;
  }
}
