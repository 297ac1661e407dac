/**
 * Plans an undo: compares ordered streams of keys, and yields the steps that undo-writes.ts writes.
 * The command line and the console share the files of the undo. Keys and values are byte strings,
 * with one character per byte.
 *
 * An undo runs in the client, so the server needs neither a permission for it nor a log entry of
 * unbounded size, and the earlier state can come from a backup. It skips the keys of locks, because
 * a delete would free a held lock, and a put would block a released one.
 */
import { bytesOf } from "../byte-string.ts";

/** Sends a request, and resolves to its JSON. Rejects with a `Failure`. */
export type Send = (method: "GET" | "POST", path: string, body?: object) => Promise<unknown>;

/** The fields that the errors of the client and of the console have in common. */
export interface Failure {
  readonly code?: string;
  readonly status?: number;
  readonly outcome?: string;
  readonly retryable?: boolean;
}

/** One key, or all keys with a prefix. */
export type Target = { readonly key: string } | { readonly prefix: string };

/** The lease of a key. A key with a TTL has a lease of its own, which ends when the key changes. */
export interface KeyLease {
  /** Null if it is not known. */
  readonly id: number | string | null;
  /** Whether no key can be attached to it any more. */
  readonly hasEnded: boolean;
  /** When the TTL runs out or would have, in the time of `performance.now`. Null without a TTL. */
  readonly expiresAt: number | null;
}

/** A key in one of the two states. */
export interface KeyState {
  readonly key: string;
  readonly value: string;
  readonly modRevision: number;
  readonly lease: KeyLease | null;
}

/** `lock`: the key belongs to a lock or an election. `maybe_lock`: its name is ambiguous. */
export type LockReason = "lock" | "maybe_lock";

/**
 * Why a key is left as it is. `lease_ended` means that it would have expired. `leased` means that
 * it has a granted lease, which only a copy skips. `changed` means that the step would overwrite a
 * later write.
 */
export type SkipReason = LockReason | "lease_ended" | "leased" | "changed";

/** What to do to one key. */
export interface Step {
  readonly key: string;
  readonly action: "create" | "update" | "delete" | "skip";
  readonly reason?: SkipReason;
  /** The key's mod revision when it was compared, or 0 if it did not exist. */
  readonly modRevision: number;
  /** The earlier value and lease, for `create` and `update`. `keep` is the key's current lease. */
  readonly value: string;
  readonly lease: KeyLease | "keep" | null;
  /** The size of the key and its value after and before the step; 0 if it does not exist. */
  readonly bytes: number;
  readonly currentBytes: number;
  /** 1 if the key gets a TTL, and -1 if it loses one. */
  readonly addedTtls: number;
  /** The value that the step replaces. It is present only on request. */
  readonly currentValue?: string;
  /** For a moved key: the delete of its source, which must be in the same transaction. */
  readonly removal?: Step;
}

export type Steps = AsyncIterable<Step> | Iterable<Step>;

/** The keys of a target at one revision, in order. */
export type KeyStates = AsyncIterator<KeyState, void>;

/** The keys of a target just before a change, just after it, and now. */
export interface ChangeStates {
  /** The revision of the change. */
  readonly revision: number;
  readonly before: KeyStates;
  readonly after: KeyStates;
  readonly current: KeyStates;
}

interface StepOptions {
  readonly withCurrentValues?: boolean;
}

interface ChangeOptions extends StepOptions {
  /** Called for each key of the change, even if it needs no step. */
  readonly onKey?: () => void;
}

interface ItemJson {
  readonly key: string;
  readonly key_encoding?: "base64";
  readonly value: string;
  readonly encoding: "utf8" | "base64";
  readonly mod_revision: number;
  readonly lease?: number | string;
  readonly ttl_ms?: number;
  readonly lease_ended?: true;
}

const PAGE_KEYS = 1_000;
/** The server takes the ids of the leases of TTLs from this one on. */
const TTL_LEASE_ID_MIN = 2 ** 52;
/** The shortest TTL that the API accepts. */
const TTL_MIN_MS = 100;
/** Two TTLs count as equal if they differ by less, as each read and write of one takes time. */
const TTL_TOLERANCE_MS = 2_000;
/** A place in the queue of one of Quorate's own locks or elections. */
const LOCK_KEY = /^locks\/[^/]+\/[^/]+$/;
/** The HTTP API counts its lease ids from 1. The ids that an etcd API generates are above this. */
const COUNTED_LEASE_ID_MAX = 2 ** 32;

/** Drops the targets that another one covers, so that no key is compared twice. */
export function distinctTargets(targets: readonly Target[]): readonly Target[] {
  const covers = (outer: Target, inner: Target) =>
    "prefix" in outer
      ? nameOf(inner).startsWith(outer.prefix)
      : "key" in inner && inner.key === outer.key;
  return targets.reduce<Target[]>((kept, next) => {
    if (kept.some((each) => covers(each, next))) return kept;
    return [...kept.filter((each) => !covers(next, each)), next];
  }, []);
}

function nameOf(target: Target): string {
  return "key" in target ? target.key : target.prefix;
}

/** Yields the keys of a target at a revision, in order. */
export async function* keysAt(
  send: Send,
  { revision, ...target }: Target & { readonly revision: number },
): AsyncGenerator<KeyState, void, void> {
  if ("key" in target) {
    for await (const state of statesAt(send, [target.key], revision)) if (state) yield state;
    return;
  }
  const range = `key_encoding=base64&prefix=${encodeURIComponent(btoa(target.prefix))}`;
  const first = `/v1/kv?${range}&revision=${revision}&limit=${PAGE_KEYS}`;
  for (let path: string | null = first; path !== null; ) {
    const page = (await send("GET", path)) as { items: ItemJson[]; cursor: string | null };
    for (const item of page.items) yield stateOf(item);
    path = page.cursor === null ? null : `${first}&cursor=${page.cursor}`;
  }
}

/** Yields the state of each of the keys, now or at a revision. A missing key is null. */
export async function* statesAt(
  send: Send,
  keys: readonly string[],
  revision?: number,
): AsyncGenerator<KeyState | null, void, void> {
  const path = revision === undefined ? "/v1/batch/get" : `/v1/batch/get?revision=${revision}`;
  for (let [from, count] = [0, PAGE_KEYS]; from < keys.length; ) {
    const page = keys.slice(from, from + count);
    const body = { keys: page.map((key) => ({ key: btoa(key), encoding: "base64" })) };
    try {
      const found = await send("POST", path, body);
      for (const item of (found as { items: (ItemJson | null)[] }).items) {
        yield item && stateOf(item);
      }
      from += page.length;
    } catch (error) {
      // The values may be too large for one response.
      if (page.length === 1 || (error as Failure).code !== "VALUE_TOO_LARGE") throw error;
      count = Math.ceil(page.length / 2);
    }
  }
}

/** Yields the steps that turn the `current` keys into the `earlier` ones, in key order. */
export async function* stepsBetween(
  earlier: KeyStates,
  current: KeyStates,
  { withCurrentValues = false }: StepOptions = {},
): AsyncGenerator<Step, void, void> {
  for await (const [old = null, now = null] of joined([earlier, current])) {
    const step = stepOf(old, now, false);
    if (step !== null) yield withCurrentValues ? withCurrentValue(step, now) : step;
  }
}

/**
 * Yields the steps that take back one change, in key order. They cover only the keys that the
 * change wrote or deleted. A key that differs from what the change left is skipped, unless it is in
 * its earlier state again.
 */
export async function* stepsOfChange(
  { revision, before, after, current }: ChangeStates,
  { withCurrentValues = false, onKey = () => {} }: ChangeOptions = {},
): AsyncGenerator<Step, void, void> {
  for await (const [old = null, left = null, now = null] of joined([before, after, current])) {
    if (!isChangedBy(revision, old, left)) continue;
    onKey();
    const step = stepOf(old, now, false);
    if (step === null) continue;
    if (step.action !== "skip" && !isSameState(left, now)) yield skipOf(step, "changed");
    else yield withCurrentValues ? withCurrentValue(step, now) : step;
  }
}

/** Whether a revision has written or deleted a key, given its states just before and after. */
export function isChangedBy(
  revision: number,
  old: KeyState | null,
  left: KeyState | null,
): boolean {
  return left === null ? old !== null : left.modRevision === revision;
}

/** Whether a key is in the state that a step would give it. */
export function isResultOf({ action, value, lease }: Step, now: KeyState | null): boolean {
  if (action === "delete" || now === null) return action === "delete" && now === null;
  return (
    now.value === value && (lease === "keep" ? now.lease !== null : isSameLease(lease, now.lease))
  );
}

/** Yields the states of each key in several ordered streams. Null stands for a missing key. */
export async function* joined(
  streams: readonly KeyStates[],
): AsyncGenerator<readonly (KeyState | null)[], void, void> {
  const heads: (KeyState | null)[] = [];
  for (const stream of streams) heads.push((await stream.next()).value ?? null);
  for (;;) {
    const [key] = heads.flatMap((head) => head?.key ?? []).sort();
    if (key === undefined) return;
    const states = heads.map((head) => (head?.key === key ? head : null));
    yield states;
    for (const [at, stream] of streams.entries()) {
      if (states[at] !== null) heads[at] = (await stream.next()).value ?? null;
    }
  }
}

export function withCurrentValue(step: Step, now: KeyState | null): Step {
  return now === null ? step : { ...step, currentValue: now.value };
}

/** Leaves the key of a step as it is. */
export function skipOf({ key, modRevision, currentBytes }: Step, reason: SkipReason): Step {
  const unwritten = { value: "", lease: null, bytes: 0, addedTtls: 0 };
  return { key, action: "skip", reason, modRevision, currentBytes, ...unwritten };
}

function isSameState(one: KeyState | null, other: KeyState | null): boolean {
  if (one === null || other === null) return one === other;
  if (one.value !== other.value) return false;
  return one.modRevision === other.modRevision || isSameLease(one.lease, other.lease);
}

/**
 * Returns the step that turns `now` into `old`. If they are the same, it returns null, except with
 * `rewritesEqual`.
 */
export function stepOf(
  old: KeyState | null,
  now: KeyState | null,
  rewritesEqual: boolean,
): Step | null {
  const key = (old ?? now)?.key;
  if (key === undefined) return null;
  const hasLease = old !== null && now !== null && isSameLease(old.lease, now.lease);
  const isExpired = !hasLease && old?.lease?.hasEnded === true && ttlLeftMs(old.lease) === null;
  // A key that has moved from an ended lease to another one counts as unchanged.
  const hasMoved = isExpired && now !== null && now.lease !== null;
  if (!rewritesEqual && old?.value === now?.value && (hasLease || hasMoved)) return null;
  const currentBytes = sizeOf(now);
  const modRevision = now?.modRevision ?? 0;
  const unwritten = { key, modRevision, value: "", lease: null, bytes: 0, currentBytes };
  const reason = lockReasonIn(now) ?? lockReasonIn(old) ?? (isExpired ? "lease_ended" : null);
  if (reason !== null) return { ...unwritten, action: "skip", reason, addedTtls: 0 };
  const addedTtls = Number(hasTtl(old)) - Number(hasTtl(now));
  if (old === null) return { ...unwritten, action: "delete", addedTtls };
  const lease = hasLease && old.lease !== null ? "keep" : old.lease;
  const action = now === null ? "create" : "update";
  return { ...unwritten, action, value: old.value, lease, bytes: sizeOf(old), addedTtls };
}

export function deletionOf(state: KeyState): Step {
  const { key, modRevision } = state;
  const sizes = { bytes: 0, currentBytes: sizeOf(state), addedTtls: hasTtl(state) ? -1 : 0 };
  return { key, action: "delete", modRevision, value: "", lease: null, ...sizes };
}

function sizeOf(state: KeyState | null): number {
  return state === null ? 0 : state.key.length + state.value.length;
}

function hasTtl(state: KeyState | null): boolean {
  return (state?.lease?.expiresAt ?? null) !== null;
}

/** Null if there is no TTL, or if it has run out. */
export function ttlLeftMs({ expiresAt }: KeyLease): number | null {
  const left = expiresAt === null ? 0 : Math.floor(expiresAt - performance.now());
  return left > 0 ? Math.max(left, TTL_MIN_MS) : null;
}

function isSameLease(old: KeyLease | null, now: KeyLease | null): boolean {
  if (old === null || now === null) return old === now;
  if (old.id !== null && old.id === now.id) return true;
  if (old.expiresAt === null || now.expiresAt === null) return false;
  return Math.abs(old.expiresAt - now.expiresAt) < TTL_TOLERANCE_MS;
}

export function lockReasonIn(state: KeyState | null): LockReason | null {
  if (state === null || state.lease === null) return null;
  return lockReasonOf(state.key, state.lease.id, { hasValue: state.value !== "" });
}

/**
 * Returns null for an ordinary key with this lease. The store does not mark the keys of etcd's
 * locks, because clients write them too. So this judges whether a name can match its lease by
 * chance. Programs number their keys from 1, just as the HTTP API numbers its leases.
 */
export function lockReasonOf(
  key: string,
  lease: KeyLease["id"] | bigint,
  { hasValue }: { readonly hasValue: boolean },
): LockReason | null {
  if (!isLockKey(key, lease)) return null;
  if (LOCK_KEY.test(key) || Number(lease) > COUNTED_LEASE_ID_MAX) return "lock";
  const name = key.slice(key.lastIndexOf("/") + 1);
  // One digit is also the id in decimal. The key of a lock has no value. That of an election has
  // one, so it counts as an ordinary key if its client has chosen a lease id below 10.
  if (/^\d$/.test(name)) return hasValue ? null : "maybe_lock";
  const isCommonName = /^(\d+|[a-f])$/.test(name);
  return isCommonName ? "maybe_lock" : "lock";
}

/** Whether a key with this lease is named like a lock's. etcd's end in the lease's id, in hex. */
export function isLockKey(key: string, lease: KeyLease["id"] | bigint): boolean {
  const isOfEtcd = lease !== null && key.endsWith(`/${BigInt(lease).toString(16)}`);
  return isOfEtcd || LOCK_KEY.test(key);
}

/** Whether `isLockKey` is true for some lease. */
export function mayBeLockKey(key: string): boolean {
  return /\/[1-9a-f][0-9a-f]{0,15}$/.test(key) || LOCK_KEY.test(key);
}

function stateOf(item: ItemJson): KeyState {
  const { lease: id = null, ttl_ms: ttlMs, lease_ended: hasEnded = false } = item;
  const isTtl = id === null || (typeof id === "number" && id >= TTL_LEASE_ID_MIN);
  const expiresAt = isTtl && ttlMs !== undefined ? performance.now() + ttlMs : null;
  return {
    key: bytesOf(item.key, item.key_encoding),
    value: bytesOf(item.value, item.encoding),
    modRevision: item.mod_revision,
    lease: ttlMs === undefined && !hasEnded ? null : { id, hasEnded, expiresAt },
  };
}
