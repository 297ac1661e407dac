/**
 * What etcd's log says about its database: whose it is, and whether it lacks a change.
 *
 * The database has all entries up to its consistent index. etcd 3.4 saves that index only together
 * with a change, so even after a clean stop the log may go on with entries that changed nothing.
 */
import type { Key } from "../kv/mvcc/key.ts";
import { ByteReader, MalformedError } from "../lib/bytes.ts";
import type { EtcdDatabase } from "./database.ts";
import type { Steps } from "./key-scan.ts";
import { Fields } from "./protobuf.ts";
import { Entry, type WalRecord } from "./wal.ts";

export interface LogSummary extends Omit<Extract<WalRecord, { type: "ids" }>, "type"> {
  readonly term: number;
  readonly commit: number;
  readonly lastIndex: number;
  /** The database is complete up to this entry. */
  readonly completeTo: number;
  /** The last entry that is known to be committed. */
  readonly committed: number;
  readonly hasV2Writes: boolean;
}

/** Fields of etcdserverpb.InternalRaftRequest. */
const Request = {
  v2: 2,
  deleteRange: 5,
  compaction: 7,
  grant: 8,
  revoke: 9,
  enableAuth: 1000,
  disableAuth: 1011,
} as const;
/** The id, the header, reads, sign-ins, alarms, checkpoints, and versions and URLs of members. */
const WITHOUT_DATA = new Set([
  1, 3, 10, 11, 100, 1012, 1013, 1102, 1106, 1107, 1202, 1300, 1301, 1302,
]);

/** Throws MalformedError. */
export function* summarize(
  records: Iterable<WalRecord>,
  database: EtcdDatabase,
): Steps<LogSummary> {
  const stored = database.bolt.get("meta", "consistent_index");
  const applied = stored === null ? 0 : new ByteReader(stored).u64();
  let ids = null;
  let state = { term: 0, commit: 0 };
  let [lastIndex, completeTo, hasV2Writes] = [0, applied, false];
  for (const record of records) {
    if (record.type === "ids") ids = record;
    if (record.type === "state") state = record;
    if (record.type !== "entry") continue;
    const { index, kind, data } = record;
    lastIndex = index;
    const fields = new Fields(data);
    hasV2Writes ||= kind === Entry.request && isV2Write(fields);
    completeTo = Math.max(applied, Math.min(completeTo, index - 1));
    // An unapplied change of members shows when the members compare their data.
    const isNext = index === completeTo + 1;
    if (isNext && (kind !== Entry.request || changesNothing(fields, database))) completeTo = index;
    yield data.length;
  }
  if (ids === null) throw new MalformedError("it names no member");
  const { term, commit } = state;
  return {
    memberId: ids.memberId,
    clusterId: ids.clusterId,
    term,
    commit,
    lastIndex,
    completeTo,
    committed: Math.max(commit, applied),
    hasV2Writes,
  };
}

/** Whether applying the request would certainly leave the database as it is. */
function changesNothing(request: Fields, { keys, leases, auth }: EtcdDatabase): boolean {
  if (request.present.includes(Request.v2)) return true;
  return request.present.every((field) => {
    if (WITHOUT_DATA.has(field)) return true;
    if (field === Request.enableAuth) return auth.isEnabled;
    if (field === Request.disableAuth) return !auth.isEnabled;
    const body = request.message(field);
    if (field === Request.grant) return leases.has(body.uint64(2));
    if (field === Request.revoke) return !leases.has(body.uint64(1));
    if (field === Request.compaction) {
      return body.uint64(1) <= keys.compactRevision || body.uint64(1) > keys.revision;
    }
    if (field !== Request.deleteRange) return false;
    const [key, end] = [body.string(1) as Key, body.string(2)];
    const first = keys.firstLiveFrom(key);
    return first === null || (end === "" ? first !== key : end !== "\0" && first >= end);
  });
}

/** A request of the v2 API is an entry by itself, or a field of one. Clients' keys are below /1. */
function isV2Write(request: Fields): boolean {
  if (!request.present.includes(Request.v2)) return false;
  const v2 = /^[A-Z]*$/.test(request.string(2)) ? request : request.message(2);
  return ["PUT", "POST"].includes(v2.string(2)) && v2.string(3).startsWith("/1/");
}
