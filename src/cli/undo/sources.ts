/** Where an undo reads the earlier state: the cluster's history, or a backup. */
import { type PastState, readStore } from "../../backup/reading/read-store.ts";
import { QuorateError } from "../../client/error.ts";
import {
  type KeyLease,
  type KeyState,
  type KeyStates,
  keysAt,
  type Send,
  type Target,
} from "../../client/undo/undo.ts";
import { validateLeaseId } from "../../client/values.ts";
import { type Key, keyAfter, prefixEnd } from "../../core/kv/mvcc/key.ts";
import { type Page, runToCompletion } from "../../core/kv/mvcc/range.ts";
import type { KeyValue, LeaseId } from "../../core/kv/mvcc/version.ts";
import { byteString } from "../../lib/bytes.ts";
import { formatTime } from "../../lib/time.nodejs.ts";
import { CommandError, EXIT } from "../exit.ts";
import { historyAt } from "../history/revision-times.ts";
import type { Session } from "../session.ts";
import { formatLocalTime, type PointInTime, withLocalTimes } from "../arguments/times.ts";

type Opener = Pick<Session, "caller" | "warn">;

export interface SourceFlags {
  readonly change?: number;
  readonly to?: PointInTime | "latest";
  readonly from?: string;
  readonly identity?: string;
}

/** An earlier state, and the history around it. */
export interface Source {
  /** The revision to return to. With `--change`, it is the one before the change. */
  readonly revision: number;
  /** When that revision was written, in RFC 3339; null if that is unknown. */
  readonly time: string | null;
  /** Names that revision or the change for the user, as in "revision 7 (2026-05-04T14:05:00Z)". */
  readonly label: string;
  keys(target: Target, revision: number): KeyStates;
}

/** The number of leases whose existence is cached. */
const CACHED_LEASES_MAX = 10_000;
const PAGE_KEYS = 1_000;
const PAGE_BYTES = 2 * 1024 * 1024;

/** Rejects with CommandError, OperatorError or QuorateError. */
export function openSource(session: Opener, send: Send, flags: SourceFlags): Promise<Source> {
  const { from, change } = flags;
  const wanted = change === undefined ? flags : { ...flags, to: { revision: change } };
  if (from !== undefined) return openBackup(session, send, { ...wanted, from });
  return openHistory(session, send, wanted).catch((error: unknown) => {
    if (!(error instanceof QuorateError) || error.code !== "REVISION_COMPACTED") throw error;
    const later = change === undefined ? "choose a later --to, or " : "";
    const text = `${withLocalTimes(error.message)}; ${later}use a backup with --from`;
    throw new CommandError(text, EXIT.failed);
  });
}

async function openHistory({ caller }: Opener, send: Send, flags: SourceFlags): Promise<Source> {
  const { to, change } = flags;
  const named = await historyAt(caller, to);
  const label = labelOf(named.revision, named.time === null ? null : Date.parse(named.time));
  const earlier = change === undefined ? named : await historyAt(caller, { revision: change - 1 });
  return {
    revision: earlier.revision,
    time: earlier.time,
    label,
    keys: (target, revision) => keysAt(send, { ...target, revision }),
  };
}

async function openBackup(
  { warn }: Opener,
  send: Send,
  { from, to, change, identity }: SourceFlags & { readonly from: string },
): Promise<Source> {
  // A location may have the backups of several clusters.
  const { cluster_id: cluster } = (await send("GET", "/v1/cluster")) as { cluster_id: string };
  const past = await readStore(from, to, { identityFile: identity, cluster, onWarning: warn });
  const { store, file } = past;
  const earlier = change === undefined ? past.revision : change - 1;
  if (store.problemAt(earlier) !== null) {
    const text = `${file} lacks the state before revision ${past.revision}: use an older backup`;
    throw new CommandError(text, EXIT.failed);
  }
  const time = change === undefined ? past.time : store.times.timeOf(earlier);
  return {
    revision: earlier,
    time: time === null ? null : formatTime(time),
    label: `${labelOf(past.revision, past.time)} from ${file}`,
    keys: (target, revision) => keysOf({ ...past, revision }, target, send),
  };
}

function labelOf(revision: number, time: number | null): string {
  return `revision ${revision} (${time === null ? "time unknown" : formatLocalTime(time)})`;
}

async function* keysOf(
  past: PastState,
  target: Target,
  send: Send,
): AsyncGenerator<KeyState, void> {
  const known = new Map<LeaseId, KeyLease>();
  const leaseOf = async (id: LeaseId): Promise<KeyLease> => {
    if (known.size === CACHED_LEASES_MAX) known.clear();
    const lease = known.get(id) ?? (await currentLease(send, id));
    known.set(id, lease);
    return lease;
  };
  for (const { key, value, modRevision, lease } of storedKeys(past, target)) {
    const now = lease === undefined ? null : (ttlOf(past, lease) ?? (await leaseOf(lease)));
    yield { key, value: byteString(value), modRevision, lease: now };
  }
}

/** Returns null unless the lease is that of a TTL, which has kept running since the backup. */
function ttlOf({ store: { leases, times } }: PastState, id: LeaseId): KeyLease | null {
  const lease = leases.findIncludingHidden(id);
  const deadline = lease?.isTtlLease ? lease.deadline : leases.ended.deadlineOf(id);
  if (deadline === null) return null;
  // A backup without times cannot tell how much of the TTL is left.
  const leftMs = (times.clocks.timeAt(deadline) ?? 0) - Date.now();
  return { id: Number(id), hasEnded: true, expiresAt: performance.now() + leftMs };
}

function* storedKeys({ store, revision }: PastState, target: Target): Generator<KeyValue> {
  const start = ("key" in target ? target.key : target.prefix) as Key;
  const order = { by: "key", isReverse: false } as const;
  const query = {
    end: "key" in target ? keyAfter(start) : prefixEnd(start),
    limit: PAGE_KEYS,
    keysOnly: false,
    countOnly: false,
    order,
  };
  for (let key: Key | null = start; key !== null; ) {
    const page: Page = runToCompletion(store.readPage({ ...query, key }, revision, PAGE_BYTES));
    yield* page.items;
    key = page.next;
  }
}

async function currentLease(send: Send, id: LeaseId): Promise<KeyLease> {
  const lease = { id: validateLeaseId("a lease", String(id)), expiresAt: null };
  try {
    await send("GET", `/v1/leases/${id}`);
    return { ...lease, hasEnded: false };
  } catch (error) {
    if (!(error instanceof QuorateError) || error.code !== "LEASE_NOT_FOUND") throw error;
    return { ...lease, hasEnded: true };
  }
}
