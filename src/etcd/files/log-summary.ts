/**
 * Summarizes etcd's WAL: the member and cluster ids, and the requests not yet in the database.
 *
 * The database has all entries up to its consistent index. etcd 3.4 saves that index only together
 * with a change of keys or users, so it applies some entries again after a restart.
 */
import { ByteReader, MalformedError } from "../../lib/bytes.ts";
import type { BoltReader } from "./bolt-reader.ts";
import type { Steps } from "./key-scan.ts";
import { DecodedMessage } from "./protobuf.ts";
import { V2_FIELD } from "./v2-keys.ts";
import { Entry, type WalRecord } from "./wal.ts";

interface Position {
  readonly term: number;
  readonly index: number;
}

export interface PendingRequest {
  readonly index: number;
  /** An etcdserverpb.InternalRaftRequest. */
  readonly data: Uint8Array;
}

export interface LogSummary extends Omit<Extract<WalRecord, { type: "ids" }>, "type"> {
  /** Raft's current term. */
  readonly term: number;
  /** The last entry, whether or not it is committed. */
  readonly last: Position;
  /** The last entry that is in the database. */
  readonly applied: number;
  /** The requests after `applied` that can change data. */
  readonly pending: readonly PendingRequest[];
  /** False if entries after `applied` are missing, as etcd crashed while installing a snapshot. */
  readonly isComplete: boolean;
}

/** Request fields that change no data: id, header, reads, sign-ins, member versions and URLs. */
const WITHOUT_DATA = new Set([
  1, 3, 100, 1012, 1013, 1102, 1106, 1107, 1202, 1300, 1301, 1302, 9900,
]);

/** Throws MalformedError. */
export function* summarize(
  records: Iterable<WalRecord>,
  bolt: Pick<BoltReader, "get">,
): Steps<LogSummary> {
  const stored = bolt.get("meta", "consistent_index");
  const log = new Log(stored === null ? 0 : new ByteReader(stored).u64());
  let ids = null;
  let term = 0;
  for (const record of records) {
    if (record.type === "ids") ids = record;
    if (record.type === "state") term = record.term;
    if (record.type === "snapshot") log.addSnapshot(record);
    if (record.type !== "entry") continue;
    const request = record.kind === Entry.request ? new DecodedMessage(record.data) : null;
    log.append(record, request !== null && changesData(request) ? record.data : null);
    yield record.data.length;
  }
  if (ids === null) throw new MalformedError("it names no member");
  const { last, applied, pending, isComplete } = log;
  return {
    memberId: ids.memberId,
    clusterId: ids.clusterId,
    term: Math.max(term, last.term),
    last,
    applied,
    pending,
    isComplete,
  };
}

/** The Raft log, rebuilt from the WAL records. */
class Log {
  readonly applied: number;
  readonly pending: PendingRequest[] = [];
  last: Position = { term: 0, index: 0 };
  /** All entries after this index are in the files. */
  #base = 0;
  /** The first known entry of each term. */
  #termStarts: Position[] = [];

  constructor(applied: number) {
    this.applied = applied;
  }

  get isComplete(): boolean {
    return this.#base <= this.applied;
  }

  /**
   * Appends an entry, truncating any conflicting suffix. `request` is null if it changes no data.
   */
  append({ term, index }: Position, request: Uint8Array | null): void {
    if (index > this.last.index + 1) this.#termStarts = [];
    if (index > this.last.index + 1 || index <= this.#base) this.#base = index - 1;
    for (const list of [this.pending, this.#termStarts]) {
      while ((list.at(-1)?.index ?? -1) >= index) list.pop();
    }
    if (this.#termStarts.at(-1)?.term !== term) this.#termStarts.push({ term, index });
    if (request !== null && index > this.applied) {
      this.pending.push({ index, data: new Uint8Array(request) });
    }
    this.last = { term, index };
  }

  /** A member's own snapshot matches its log. One from the leader replaces the log. */
  addSnapshot({ term, index }: Position): void {
    const known = this.#termStarts.findLast((start) => start.index <= index)?.term ?? term;
    if (index <= this.last.index && known === term) return;
    this.pending.length = 0;
    this.last = { term, index };
    this.#termStarts = [this.last];
    this.#base = index;
  }
}

function changesData({ present }: DecodedMessage): boolean {
  return !present.includes(V2_FIELD) && present.some((field) => !WITHOUT_DATA.has(field));
}
