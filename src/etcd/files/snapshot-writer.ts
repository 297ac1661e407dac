/**
 * Writes a frozen state as an etcd snapshot: a bbolt file followed by its SHA-256.
 *
 * Like a file from etcd 3.4, it has no storage version and no members, so every version from 3.4 on
 * can restore it.
 */
import { createHash } from "node:crypto";
import { lacksBcrypt } from "../../core/kv/auth/password-hash.ts";
import type { Key } from "../../core/kv/mvcc/key.ts";
import type { FrozenFields, FrozenStore, KeysView } from "../../core/kv/snapshot/writer.ts";
import { VersionsByRevision } from "../../core/kv/mvcc/by-revision.ts";
import { hasImportedMetadata, isLive } from "../../core/kv/mvcc/version.ts";
import { byteStringToBytes } from "../../lib/bytes.ts";
import { authDataOf, authRecordsOf, roleRecordOf, userRecordOf } from "./auth-records.ts";
import { type NewRecord, type NewRecords, boltRecord, writeBolt } from "./bolt-writer.ts";
import { QUORATE_BUCKET, quorateBucketRecords } from "./quorate-bucket.ts";
import { quoteName } from "./limit-violations.ts";
import { keyRecordOf, leaseRecordOf, revisionMarkerRecord, revisionString } from "./records.ts";

/** About a millisecond of work. */
const PAUSE_STEPS = 512;
const PIECE_BYTES_MAX = 128 * 1024;
const PAUSE = new Uint8Array();
const NAMED_USERS_MAX = 10;
const EMPTY_BUCKETS = ["alarm", "cluster", "members", "members_removed"];

interface Plan {
  /** The key versions that precede the history. */
  readonly bases: VersionsByRevision;
  /** For some keys, the revision before which their records are left out. */
  readonly cuts: ReadonlyMap<Key, number>;
  readonly compactRevision: number;
}

/**
 * Yields the snapshot in chunks, or empty chunks as pauses. Keep the view open until the end.
 * `onSize` gets the size without the checksum, before the first byte.
 */
export function* etcdSnapshot(
  state: Omit<FrozenStore, "chunks" | "release">,
  onSize?: (bytes: number) => void,
): Generator<Uint8Array, void> {
  const { view, fields } = state;
  const plan = yield* planOf(view);
  const auth = authDataOf(fields.users);
  const buckets = new Map<string, () => NewRecords>([
    ["key", () => keyRecords(view, plan)],
    ["meta", () => metaRecords(plan)],
    ["lease", () => mapped(fields.leases.values(), leaseRecordOf)],
    ["auth", () => authRecordsOf(auth)],
    ["authUsers", () => mapped(auth.users, userRecordOf)],
    ["authRoles", () => mapped(auth.roles, roleRecordOf)],
    [QUORATE_BUCKET, () => quorateBucketRecords(view, fields)],
    ...EMPTY_BUCKETS.map((name) => [name, () => []] as const),
  ]);
  const hash = createHash("sha256");
  for (const pages of writeBolt(buckets, onSize)) {
    if (pages.length === 0) yield PAUSE;
    for (let at = 0; at < pages.length; at += PIECE_BYTES_MAX) {
      const piece = pages.subarray(at, at + PIECE_BYTES_MAX);
      hash.update(piece);
      yield piece;
    }
  }
  yield hash.digest();
}

/** A warning that lists the users whose passwords etcd cannot verify, or null if there are none. */
export function passwordWarning({ users }: FrozenFields): string | null {
  const names = users.flatMap((each) => {
    return each.type === "user" && lacksBcrypt(each.passwordHash) ? [quoteName(each.name)] : [];
  });
  if (names.length === 0) return null;
  return (
    `etcd cannot verify the passwords of ${names.length} users in this snapshot, such as ` +
    `${names.slice(0, NAMED_USERS_MAX).join(", ")}, because an earlier release stored them. ` +
    "They are converted when the users sign in or get a new password. quorate restore keeps them"
  );
}

/**
 * etcd reads a key's version and creation revision from its first record, and derives later ones.
 * If an import set them in a later change, that change must become the key's first record, and the
 * history before it is marked as compacted.
 */
function* planOf(view: KeysView): Generator<Uint8Array, Plan> {
  const bases = new VersionsByRevision();
  const cuts = new Map<Key, number>();
  let { compactRevision } = view;
  let steps = 0;
  for (const step of view.baseVersions()) {
    if (typeof step === "object") bases.add(step);
    if (step === "pause" || ++steps % PAUSE_STEPS === 0) yield PAUSE;
  }
  let hasDeleted = false;
  for (const change of view.changes()) {
    if (++steps % PAUSE_STEPS === 0) yield PAUSE;
    // After a bulk deletion, `prev` does not link to the key's earlier versions.
    hasDeleted ||= !isLive(change);
    if (!isLive(change) || !hasImportedMetadata(change)) continue;
    const { key, prev, modRevision } = change;
    if (!hasDeleted && (prev === null || !isLive(prev))) continue;
    cuts.set(key, modRevision);
    compactRevision = modRevision;
  }
  return { bases, cuts, compactRevision };
}

function* keyRecords(view: KeysView, { bases, cuts }: Plan): NewRecords {
  let revision = 1;
  let position = 0;
  for (const changes of [bases, view.changes()]) {
    for (const change of changes) {
      if (cuts.size > 0 && change.modRevision < (cuts.get(change.key) ?? 0)) {
        yield null;
        continue;
      }
      position = change.modRevision === revision ? position + 1 : 0;
      revision = change.modRevision;
      yield keyRecordOf(change, position);
    }
  }
  // etcd continues from the revision of the last record.
  if (revision < view.revision) yield revisionMarkerRecord(view.revision);
}

function metaRecords({ compactRevision }: Plan): NewRecords {
  if (compactRevision === 0) return [];
  const revision = byteStringToBytes(revisionString(compactRevision));
  return [boltRecord("finishedCompactRev", revision), boltRecord("scheduledCompactRev", revision)];
}

function* mapped<Item>(items: Iterable<Item>, encode: (item: Item) => NewRecord): NewRecords {
  for (const item of items) yield encode(item);
}
