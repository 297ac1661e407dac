/**
 * Makes a prefix as it was: compares two ordered streams of keys, and writes the differences in
 * conditional transactions. The command line and the console share this file. Keys and values are
 * byte strings, with one character per byte.
 *
 * An undo runs in the client, so the server needs neither a permission for it nor a log entry of
 * unbounded size, and the earlier state can come from a backup. It skips the keys of locks, because
 * a delete would free a held lock, and a put would block a released one.
 */
import { bytesOf } from "./byte-string.ts";

/** Sends a request, and resolves to its JSON. Errors have `code` and `status`. */
export type Send = (method: "GET" | "POST", path: string, body?: object) => Promise<unknown>;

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
 * it has a granted lease, which only a copy skips.
 */
export type SkipReason = LockReason | "lease_ended" | "leased";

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
}

/**
 * `changed` means that another client has changed the key since it was compared. `lease_denied`
 * means that its lease has other keys, which the user may not write.
 */
export type StepResult = "done" | "changed" | "too_large" | "lease_denied" | SkipReason;

export interface Outcome {
  readonly step: Step;
  readonly result: StepResult;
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
/** The limits of `POST /v1/txn`. */
const TXN_KEYS_MAX = 128;
const TXN_JSON_BYTES_MAX = 8 * 1024 * 1024;
/** The size of one of several transactions. Other writes can pass between them. */
const BATCH_BYTES_MAX = 1024 * 1024;
const TOO_LARGE = 413;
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
    const body = { keys: [{ key: btoa(target.key), encoding: "base64" }] };
    const found = await send("POST", `/v1/batch/get?revision=${revision}`, body);
    for (const item of (found as { items: (ItemJson | null)[] }).items) {
      if (item !== null) yield stateOf(item);
    }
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

/**
 * Yields the steps that turn the `current` keys into the `earlier` ones, in key order. With
 * `rewritesEqual`, a key that is the same in both gets a step too.
 */
export async function* stepsBetween(
  earlier: AsyncIterator<KeyState, void>,
  current: AsyncIterator<KeyState, void>,
  {
    withCurrentValues = false,
    rewritesEqual = false,
  }: { readonly withCurrentValues?: boolean; readonly rewritesEqual?: boolean } = {},
): AsyncGenerator<Step, void, void> {
  const next = async (keys: typeof earlier) => (await keys.next()).value ?? null;
  let [old, now] = [await next(earlier), await next(current)];
  while (old !== null || now !== null) {
    const isOld = old !== null && (now === null || old.key <= now.key);
    const isNow = now !== null && (old === null || now.key <= old.key);
    const step = stepOf(isOld ? old : null, isNow ? now : null, rewritesEqual);
    const currentValue = withCurrentValues && isNow ? now?.value : undefined;
    if (step !== null) yield currentValue === undefined ? step : { ...step, currentValue };
    if (isOld) old = await next(earlier);
    if (isNow) now = await next(current);
  }
}

/**
 * Writes the steps, and yields the outcome of each. With `isAtomic`, steps that fit one transaction
 * are not divided. Steps that free space come first, so `readSteps` may be called several times. If
 * it fails or is stopped, a new comparison yields the steps that remain.
 */
export async function* applySteps(
  send: Send,
  readSteps: () => AsyncIterable<Step> | Iterable<Step>,
  { isAtomic = true }: { readonly isAtomic?: boolean } = {},
): AsyncGenerator<Outcome, void, void> {
  const ranks = new Set([0]);
  async function* stepsByRank(): AsyncGenerator<Step, void> {
    for (const wanted of [0, 1, 2, 3]) {
      if (!ranks.has(wanted)) continue;
      for await (const step of readSteps()) {
        const rank = rankOf(step);
        ranks.add(rank);
        if (rank === wanted) yield step;
      }
    }
  }
  // A batch spans ranks, so that a small undo is one transaction.
  yield* applyInOrder(send, stepsByRank(), { isAtomic });
}

/** A TTL counts only for the cluster's quota, so a step can free one quota and use another. */
function rankOf({ bytes, currentBytes, addedTtls }: Step): number {
  if (bytes <= currentBytes) return addedTtls <= 0 ? 0 : 2;
  return addedTtls < 0 ? 1 : 3;
}

async function* applyInOrder(
  send: Send,
  steps: AsyncIterable<Step>,
  { isAtomic }: { readonly isAtomic: boolean },
): AsyncGenerator<Outcome, void> {
  let waiting: Step[] = [];
  let bytes = 0;
  let isDivided = !isAtomic;
  for await (const step of steps) {
    if (step.reason !== undefined) {
      yield { step, result: step.reason };
      continue;
    }
    waiting.push(step);
    bytes += step.bytes;
    if (mayFitOneTransaction(waiting.length, bytes)) continue;
    isDivided = true;
    const full = batchesOf(waiting);
    waiting = full.pop() ?? [];
    bytes = bytesToWrite(waiting);
    for (const batch of full) yield* applyBatch(send, batch);
  }
  const rest = !isDivided && fitsOneTransaction(waiting) ? [waiting] : batchesOf(waiting);
  for (const batch of rest) yield* applyBatch(send, batch);
}

/** A node accepts a single value even if its base64 exceeds the limit of a body. */
export function fitsOneTransaction(steps: readonly Step[]): boolean {
  if (steps.length <= 1) return true;
  if (!mayFitOneTransaction(steps.length, bytesToWrite(steps))) return false;
  return JSON.stringify(transactionOf(steps)).length <= TXN_JSON_BYTES_MAX;
}

/** The part of `fitsOneTransaction` that encodes nothing. */
function mayFitOneTransaction(keys: number, bytes: number): boolean {
  return keys <= TXN_KEYS_MAX && bytes <= TXN_JSON_BYTES_MAX;
}

export function bytesToWrite(steps: readonly Step[]): number {
  return steps.reduce((sum, { bytes }) => sum + bytes, 0);
}

/** Divides steps into small transactions, and keeps their order. */
export function batchesOf(steps: readonly Step[], keysMax = TXN_KEYS_MAX): Step[][] {
  const batches: Step[][] = [];
  let bytes = 0;
  for (const step of steps) {
    const batch = batches.at(-1);
    bytes += step.bytes;
    if (batch !== undefined && batch.length < keysMax && bytes <= BATCH_BYTES_MAX) {
      batch.push(step);
    } else {
      batches.push([step]);
      bytes = step.bytes;
    }
  }
  return batches;
}

function stepOf(old: KeyState | null, now: KeyState | null, rewritesEqual: boolean): Step | null {
  const key = (old ?? now)?.key ?? "";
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
  const { key, modRevision, value: currentValue } = state;
  const sizes = { bytes: 0, currentBytes: sizeOf(state), addedTtls: hasTtl(state) ? -1 : 0 };
  return { key, action: "delete", modRevision, value: "", lease: null, currentValue, ...sizes };
}

function sizeOf(state: KeyState | null): number {
  return state === null ? 0 : state.key.length + state.value.length;
}

function hasTtl(state: KeyState | null): boolean {
  return (state?.lease?.expiresAt ?? null) !== null;
}

/** Null if there is no TTL, or if it has run out. */
function ttlLeftMs({ expiresAt }: KeyLease): number | null {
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
  // One digit is also the id in decimal. The key of a lock has no value.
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

/** Halves a refused batch until the keys that caused the refusal are alone. */
async function* applyBatch(send: Send, batch: readonly Step[]): AsyncGenerator<Outcome, void> {
  if (batch.length === 0) return;
  const result = await write(send, batch);
  if (result === "done" || (result !== null && batch.length === 1)) {
    for (const step of batch) yield { step, result };
    return;
  }
  const half = Math.ceil(batch.length / 2);
  yield* applyBatch(send, batch.slice(0, half));
  yield* applyBatch(send, batch.slice(half));
}

/** Resolves to null if there is no space for several steps at once. */
async function write(send: Send, batch: readonly Step[]): Promise<StepResult | null> {
  const txn = transactionOf(batch);
  if (txn.success.includes(null)) return "lease_ended";
  try {
    const { succeeded } = (await send("POST", "/v1/txn", txn)) as { succeeded: boolean };
    return succeeded ? "done" : "changed";
  } catch (error) {
    const { code, status } = error as { code?: unknown; status?: unknown };
    if (code === "LEASE_NOT_FOUND") return "lease_ended";
    if (code === "PERMISSION_DENIED" && batch.some(({ lease }) => lease !== null)) {
      // The denial of a key, unlike that of a lease, stops the undo.
      await checkWritable(send, batch);
      return "lease_denied";
    }
    if (code === "NO_SPACE" && batch.length > 1) return null;
    if (status === TOO_LARGE) return "too_large";
    throw error;
  }
}

/**
 * Rejects if the server refuses the keys or values of the steps, and writes nothing. It checks the
 * permissions and sizes of a transaction even if its comparison fails, as this one always does.
 */
export async function checkWritable(send: Send, batch: readonly Step[]): Promise<void> {
  const steps = batch.map((step) => ({
    ...step,
    lease: null,
    modRevision: Number.MAX_SAFE_INTEGER,
  }));
  await send("POST", "/v1/txn", transactionOf(steps));
}

/** Writes the steps unless one of their keys has changed. An expired step's operation is null. */
export function transactionOf(steps: readonly Step[]): {
  readonly compare: readonly object[];
  readonly success: readonly (object | null)[];
} {
  return { compare: steps.map(compareOf), success: steps.map(operationOf) };
}

/** The part of a request's body that `transactionOf` fills with keys and values, in base64. */
interface PutsJson {
  readonly success?: readonly { readonly put?: { readonly key: string; readonly value: string } }[];
}

/** The size of the keys and values that a body of `Send` writes. It is 0 for a read. */
export function bytesWrittenBy({ success = [] }: PutsJson = {}): number {
  const sizes = success.map(({ put }) =>
    put === undefined ? 0 : decodedLength(put.key) + decodedLength(put.value),
  );
  return sizes.reduce((sum, bytes) => sum + bytes, 0);
}

/** Whether a body of `Send` is a transaction that `batchesOf` would have divided. */
export function exceedsBatch(body: PutsJson = {}): boolean {
  return (body.success?.length ?? 0) > 1 && bytesWrittenBy(body) > BATCH_BYTES_MAX;
}

function decodedLength(base64: string): number {
  const padding = Number(base64.endsWith("=")) + Number(base64.endsWith("=="));
  return (base64.length / 4) * 3 - padding;
}

function compareOf({ key, modRevision }: Step) {
  return { key: btoa(key), key_encoding: "base64", mod_revision: modRevision };
}

/** Returns null if the TTL has run out since the comparison. */
function operationOf({ key, action, value, lease }: Step) {
  const named = { key: btoa(key), key_encoding: "base64" };
  if (action === "delete") return { delete: named };
  const put = { ...named, value: btoa(value), encoding: "base64" };
  if (lease === null) return { put };
  if (lease === "keep") return { put: { ...put, ttl: "keep" } };
  if (!lease.hasEnded && lease.id !== null) return { put: { ...put, lease: lease.id } };
  const leftMs = ttlLeftMs(lease);
  return leftMs === null ? null : { put: { ...put, ttl: leftMs / 1_000 } };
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
