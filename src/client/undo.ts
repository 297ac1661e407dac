/**
 * Makes a prefix as it was: compares two ordered streams of keys, and writes the differences in
 * conditional transactions. The command line and the console share this file, so it imports
 * nothing. Keys and values are byte strings, with one character per byte.
 */

/** Sends a request, and resolves to its JSON. Errors have `code` and `status`. */
export type Send = (method: "GET" | "POST", path: string, body?: object) => Promise<unknown>;

/** One key, or all keys with a prefix. */
export type Target = { readonly key: string } | { readonly prefix: string };

/** The id of a lease, `ended`, or `own`: the one that the key has now, such as that of its TTL. */
export type KeyLease = { readonly id: number | string } | "own" | "ended" | null;

/** A key in one of the two states. */
export interface KeyState {
  readonly key: string;
  readonly value: string;
  readonly modRevision: number;
  readonly lease: KeyLease;
}

/** What to do to one key. `skip` means that the earlier version's lease has ended. */
export interface Step {
  readonly key: string;
  readonly action: "create" | "update" | "delete" | "skip";
  /** The key's mod revision when it was compared, or 0 if it did not exist. */
  readonly modRevision: number;
  /** The earlier value and lease. They matter only for `create` and `update`. */
  readonly value: string;
  readonly lease: KeyLease;
}

/** `changed` means that another client has changed the key since it was compared. */
export type StepResult = "done" | "changed" | "lease_ended" | "too_large";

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
/** The limit of `POST /v1/txn`. */
const BATCH_KEYS_MAX = 128;
const BATCH_BYTES_MAX = 1024 * 1024;
const TOO_LARGE = 413;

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

export function nameOf(target: Target): string {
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

/** Yields the steps that turn the `current` keys into the `earlier` ones, in key order. */
export async function* stepsBetween(
  earlier: AsyncIterator<KeyState, void>,
  current: AsyncIterator<KeyState, void>,
): AsyncGenerator<Step, void, void> {
  const next = async (keys: typeof earlier) => (await keys.next()).value ?? null;
  let [old, now] = [await next(earlier), await next(current)];
  while (old !== null || now !== null) {
    const isOld = old !== null && (now === null || old.key <= now.key);
    const isNow = now !== null && (old === null || now.key <= old.key);
    const step = stepOf(isOld ? old : null, isNow ? now : null);
    if (step !== null) yield step;
    if (isOld) old = await next(earlier);
    if (isNow) now = await next(current);
  }
}

/**
 * Writes the steps in batches, and yields the outcome of each. If it fails or is stopped, a new
 * comparison yields the steps that remain.
 */
export async function* applySteps(
  send: Send,
  steps: AsyncIterable<Step> | Iterable<Step>,
): AsyncGenerator<Outcome, void, void> {
  let batch: Step[] = [];
  let bytes = 0;
  for await (const step of steps) {
    if (step.action === "skip") {
      yield { step, result: "lease_ended" };
      continue;
    }
    const size = step.key.length + step.value.length;
    if (batch.length === BATCH_KEYS_MAX || bytes + size > BATCH_BYTES_MAX) {
      yield* applyBatch(send, batch);
      [batch, bytes] = [[], 0];
    }
    batch.push(step);
    bytes += size;
  }
  yield* applyBatch(send, batch);
}

function stepOf(old: KeyState | null, now: KeyState | null): Step | null {
  const modRevision = now?.modRevision ?? 0;
  if (old === null) {
    return now && { key: now.key, action: "delete", modRevision, value: "", lease: null };
  }
  const { key, value, lease } = old;
  const hasLease = now !== null && isSameLease(lease, now.lease);
  if (hasLease && now.value === value) return null;
  if (lease === "ended") return { key, action: "skip", modRevision, value: "", lease };
  const action = now === null ? "create" : "update";
  return { key, action, modRevision, value, lease: hasLease && lease !== null ? "own" : lease };
}

/** A key that has moved from an ended lease to another one counts as unchanged. */
function isSameLease(old: KeyLease, now: KeyLease): boolean {
  if (old === null || now === null) return old === now;
  if (old === "ended" || now === "ended") return true;
  return old === "own" || now === "own" ? old === now : old.id === now.id;
}

/** Halves a refused batch until the keys that caused the refusal are alone. */
async function* applyBatch(send: Send, batch: readonly Step[]): AsyncGenerator<Outcome, void> {
  if (batch.length === 0) return;
  const result = await write(send, batch);
  if (result === "done" || batch.length === 1) {
    for (const step of batch) yield { step, result };
    return;
  }
  const half = Math.ceil(batch.length / 2);
  yield* applyBatch(send, batch.slice(0, half));
  yield* applyBatch(send, batch.slice(half));
}

async function write(send: Send, batch: readonly Step[]): Promise<StepResult> {
  const txn = { compare: batch.map(compareOf), success: batch.map(operationOf) };
  try {
    const { succeeded } = (await send("POST", "/v1/txn", txn)) as { succeeded: boolean };
    return succeeded ? "done" : "changed";
  } catch (error) {
    const { code, status } = error as { code?: unknown; status?: unknown };
    if (code === "LEASE_NOT_FOUND") return "lease_ended";
    if (status === TOO_LARGE) return "too_large";
    throw error;
  }
}

function compareOf({ key, modRevision }: Step) {
  return { key: btoa(key), key_encoding: "base64", mod_revision: modRevision };
}

function operationOf({ key, action, value, lease }: Step) {
  const named = { key: btoa(key), key_encoding: "base64" };
  if (action === "delete") return { delete: named };
  const expiry = typeof lease === "string" ? { ttl: "keep" } : { lease: lease?.id };
  return { put: { ...named, value: btoa(value), encoding: "base64", ...expiry } };
}

function stateOf(item: ItemJson): KeyState {
  const hidden = item.lease_ended ? "ended" : item.ttl_ms === undefined ? null : "own";
  return {
    key: bytesOf(item.key, item.key_encoding),
    value: bytesOf(item.value, item.encoding),
    modRevision: item.mod_revision,
    lease: item.lease === undefined ? hidden : { id: item.lease },
  };
}

function bytesOf(text: string, encoding: string | undefined): string {
  if (encoding === "base64") return atob(text);
  return text.replace(/[\u0080-\uffff]+/g, (run) => {
    return Array.from(new TextEncoder().encode(run), (byte) => String.fromCharCode(byte)).join("");
  });
}
