/**
 * Derives etcd's members from Raft's records: the newest snapshot, and the log entries after it.
 *
 * The database's bucket `members` is not reliable. etcd 3.5.1 to 3.5.19 never update a record in
 * it, and a restore by etcd 3.4 leaves the members of the old cluster there. It is used only for
 * what the log does not say.
 */
import { MalformedError } from "../../lib/bytes.ts";
import type { BoltReader } from "./bolt-reader.ts";
import {
  decodeMember,
  decodeMemberChange,
  type EtcdMember,
  type MemberChange,
  type RaftSnapshot,
} from "./member-records.ts";
import type { WalRecord } from "./wal.ts";

export interface Membership {
  /** Sorted by id. */
  readonly members: readonly EtcdMember[];
  readonly removed: readonly bigint[];
}

export interface MembershipSources {
  readonly bolt: Pick<BoltReader, "get">;
  /** Returns null if the snapshot's file does not exist. */
  readonly readSnapshot: (position: SnapshotRecord) => RaftSnapshot | null;
}

type SnapshotRecord = Extract<WalRecord, { type: "snapshot" }>;
type LoggedChange = MemberChange & { readonly index: number };

interface State {
  readonly members: Map<bigint, EtcdMember>;
  readonly removed: Set<bigint>;
  /** Learners whose peer URLs were updated. Older versions of etcd then list them as voters. */
  readonly updatedLearners: Set<bigint>;
}

/** Collects the records of a log that concern members. Its methods throw MalformedError. */
export class MembershipLog {
  readonly #sources: MembershipSources;
  readonly #snapshots: SnapshotRecord[] = [];
  readonly #changes: LoggedChange[] = [];

  constructor(sources: MembershipSources) {
    this.#sources = sources;
  }

  /** Yields all records unchanged, and remembers the snapshots and membership changes. */
  *collect(records: Iterable<WalRecord>): Generator<WalRecord, void> {
    for (const record of records) {
      if (record.type === "snapshot") this.#snapshots.push(record);
      if (record.type === "entry") {
        while ((this.#changes.at(-1)?.index ?? 0) >= record.index) this.#changes.pop();
        const change = decodeMemberChange(record.kind, record.data);
        if (change !== null) this.#changes.push({ ...change, index: record.index });
      }
      yield record;
    }
  }

  /** The newest snapshot up to this index, or null if there is none or its file is missing. */
  snapshotAt(index: number): (RaftSnapshot & { readonly index: number }) | null {
    const record = this.#snapshotRecordAt(index);
    const snapshot = record.index === 0 ? null : this.#sources.readSnapshot(record);
    return snapshot && { ...snapshot, index: record.index };
  }

  /** The members after the entry at this index, which must not precede the database's index. */
  at(index: number): Membership {
    const record = this.#snapshotRecordAt(index);
    const state = this.#restore(record, this.snapshotAt(index));
    for (const change of this.#changes) {
      const isDue = change.index > record.index && change.index <= index;
      if (isDue && this.#isAccepted(state, change)) apply(state, change);
    }
    return {
      members: [...state.members.values()].toSorted((a, b) => compare(a.id, b.id)),
      removed: [...state.removed].toSorted(compare),
    };
  }

  #snapshotRecordAt(index: number): SnapshotRecord {
    const record = this.#snapshots.findLast((each) => each.index <= index);
    if (record === undefined) throw new MalformedError("the log has no snapshot to begin with");
    return record;
  }

  /** Raft's ConfState decides who is a member and who votes. The v2 store has names and URLs. */
  #restore(record: SnapshotRecord, snapshot: RaftSnapshot | null): State {
    const { voters, learners } = snapshot ?? record;
    if (record.index > 0 && voters.length === 0) {
      throw new MalformedError(`the .snap file of entry ${record.index} is missing`);
    }
    const members = new Map<bigint, EtcdMember>();
    const updatedLearners = new Set<bigint>();
    for (const id of [...voters, ...learners]) {
      const listed = snapshot?.members.find((each) => each.id === id) ?? this.#stored(id);
      if (listed === null) throw new MalformedError(`member ${id.toString(16)} has no record`);
      // After a restore, only the entry that adds a member has its name.
      const added = this.#changes.find((each) => each.type === "add" && each.id === id);
      const name = listed.name === "" && added?.type === "add" ? added.name : listed.name;
      const isLearner = learners.includes(id);
      members.set(id, { ...listed, name, isLearner });
      if (isLearner && !listed.isLearner) updatedLearners.add(id);
    }
    return { members, removed: new Set(snapshot?.removed), updatedLearners };
  }

  /** Repeats etcd's validation, because the log also contains changes that etcd rejected. */
  #isAccepted({ members, removed, updatedLearners }: State, change: LoggedChange): boolean {
    const member = members.get(change.id);
    const others = [...members.values()].filter(({ id }) => id !== change.id);
    const isTaken = (url: string) => others.some(({ peerUrls }) => peerUrls.includes(url));
    switch (change.type) {
      case "add": {
        if (member !== undefined || removed.has(change.id)) return false;
        if (change.peerUrls.some(isTaken)) return false;
        const isExtraLearner = change.isLearner && others.some(({ isLearner }) => isLearner);
        return !isExtraLearner || this.#acceptedExtraLearner(change);
      }
      case "promote":
        if (member?.isLearner !== true) return false;
        return !updatedLearners.has(change.id) || this.#promotedUpdatedLearner(change);
      case "update":
        return member !== undefined && !change.peerUrls.some(isTaken);
      case "remove":
      case "publish":
        return member !== undefined;
    }
  }

  /**
   * Whether etcd accepted another learner. Its limit is a setting, so infer this from the effects.
   */
  #acceptedExtraLearner({ id, index }: LoggedChange): boolean {
    const stored = this.#stored(id);
    const later = this.#changes.filter((each) => each.id === id && each.index > index);
    // A retry within the same second has the same member id, and etcd may have accepted the retry
    // instead.
    const isRetried = later.some(({ type }) => type === "add");
    if (isRetried) return stored?.isLearner === true;
    const wasRemoved = this.#sources.bolt.get("members_removed", id.toString(16)) !== null;
    return stored !== null || wasRemoved || later.some(({ type }) => type === "publish");
  }

  /**
   * Whether etcd promoted an updated learner. This varies by version, so use the stored ConfState.
   */
  #promotedUpdatedLearner({ id, index }: LoggedChange): boolean {
    const { bolt } = this.#sources;
    const applied = bolt.get("meta", "consistent_index")?.readBigUInt64BE() ?? 0n;
    if (index > applied) return bolt.get("meta", "storageVersion") !== null;
    // JSON.parse would round the ids.
    const voters = /"voters":\[([\d,]*)\]/.exec(String(bolt.get("meta", "confState")))?.[1] ?? "";
    return voters.split(",").includes(String(id));
  }

  #stored(id: bigint): EtcdMember | null {
    const json = this.#sources.bolt.get("members", id.toString(16));
    return json === null ? null : decodeMember(id, json.toString());
  }
}

function apply({ members, removed, updatedLearners }: State, change: LoggedChange): void {
  const { type, index: _index, ...fields } = change;
  const { id } = change;
  if (type === "remove") {
    members.delete(id);
    removed.add(id);
    return;
  }
  const blank = { name: "", peerUrls: [], clientUrls: [], isLearner: false };
  const member = { ...blank, ...members.get(id), ...fields };
  members.set(id, type === "promote" ? { ...member, isLearner: false } : member);
  if (type === "update" && member.isLearner) updatedLearners.add(id);
}

function compare(a: bigint, b: bigint): number {
  return a < b ? -1 : 1;
}
