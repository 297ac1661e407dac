/** Updates a key without losing other writes: read, change, and write if unchanged. */
import { isUtf8 } from "node:buffer";
import {
  optional,
  validateOptions,
  validateString,
  validateTimeout,
  wrongType,
} from "./arguments.ts";
import { latestStartOf } from "./transport/attempts.ts";
import type { Caller, CallOptions } from "./transport/caller.ts";
import { now } from "./clock.ts";
import { QuorateError } from "./error.ts";
import { OPTIONS } from "./known-fields.ts";
import { backoffMs, pauseWhileOpen } from "./transport/retries.ts";
import {
  expiryFieldsOf,
  getKey,
  isConflict,
  type LifeOptions,
  parseJson,
  putKey,
  type PutResult,
  stringifyJson,
} from "./single-keys.ts";
import type { UpdateTurns } from "./update-turns.ts";
import type { Entry } from "./values.ts";

/** Returns the new value of a key. `current` is null if the key does not exist. */
export type Change<T> = (current: T | null) => T | PromiseLike<T>;

/** Without `ttlMs` and `lease`, the key keeps its TTL or lease. */
export interface UpdateOptions extends CallOptions, Pick<LifeOptions, "ttlMs" | "lease"> {}

export interface UpdateResult<T> extends Omit<PutResult, "previous"> {
  /** The value that was written. */
  readonly value: T;
}

/** Converts between the stored text and the values of `change`. */
export interface Codec<T> {
  readonly decode: (entry: Entry) => T;
  readonly encode: (value: T) => string;
}

/** The longest backoff as a fraction of the timeout, so that a short one allows many attempts. */
const BACKOFF_SHARE = 1 / 10;
/**
 * After this long in `change`, an update lets the next one begin, because it may hang or wait for
 * that very update. The condition of its put still prevents a lost change.
 */
const CHANGE_TURN_MS = 1_000;

/**
 * Finds a JSON number with many digits or a large exponent. A double holds all others exactly. It
 * can also match inside a string.
 */
const LONG_NUMBER = /(?:^|[\s:,[])-?(?:[\d.]{16}|[\d.]+e[-+]?\d{3})/i;

export const TEXT_CODEC: Codec<string> = {
  decode: ({ value }) => value,
  encode: (value) => validateString("the result of change", value),
};

export function jsonCodec<T>(): Codec<T> {
  return { decode: (entry) => parseExactJson(entry) as T, encode: stringifyJson };
}

export interface UpdateDeps {
  readonly caller: Caller;
  readonly turns: UpdateTurns;
}

interface Update<T> {
  readonly key: string;
  readonly change: Change<T>;
  readonly codec: Codec<T>;
}

export async function updateKey<T>(
  { caller, turns }: UpdateDeps,
  update: Update<T>,
  options: UpdateOptions,
): Promise<UpdateResult<T>> {
  const { key, change } = update;
  if (typeof change !== "function") throw wrongType("change", "a function", change);
  const { signal, ttlMs, lease } = validateOptions(options, OPTIONS.update);
  const timeoutMs = optional(validateTimeout, "timeoutMs", options.timeoutMs) ?? caller.timeoutMs;
  // Refuses an invalid expiry before `change` runs.
  expiryFieldsOf({ ttlMs, lease });
  const limits = { signal, ttlMs, lease, timeoutMs, endsAt: now() + timeoutMs };
  const wait = { until: latestStartOf(limits), signal };
  return await turns.run(key, wait, (endTurn) => {
    return retryConflicts(caller, { ...update, change: withTurnLimit(change, endTurn) }, limits);
  });
}

function withTurnLimit<T>(change: Change<T>, endTurn: () => void): Change<T> {
  return async (current) => {
    const timer = setTimeout(endTurn, CHANGE_TURN_MS);
    try {
      return await change(current);
    } finally {
      clearTimeout(timer);
    }
  };
}

async function retryConflicts<T>(
  caller: Caller,
  { key, change, codec }: Update<T>,
  options: UpdateOptions & { readonly timeoutMs: number; readonly endsAt: number },
): Promise<UpdateResult<T>> {
  const { signal, ttlMs, lease, timeoutMs } = options;
  let { endsAt } = options;
  const call = (): CallOptions => {
    return { signal, timeoutMs: Math.max(1, Math.min(timeoutMs, endsAt - now())) };
  };
  for (let attempt = 1; ; attempt++) {
    const entry = await getKey(caller, key, call());
    if (entry !== null && !isUtf8(entry.bytes)) throw inexactError(key, "is not UTF-8");
    const readAt = now();
    const value = await change(entry === null ? null : codec.decode(entry));
    // Otherwise a slow `change` would leave the put too little time to learn its outcome.
    endsAt += now() - readAt;
    const keepTtl = entry !== null && ttlMs === undefined && lease === undefined;
    const put = { ...call(), ifRevision: entry?.modRevision ?? 0, ttlMs, lease, keepTtl };
    try {
      return { ...(await putKey(caller, { key, value: codec.encode(value) }, put)), value };
    } catch (error) {
      const delayMs = backoffMs(attempt, timeoutMs * BACKOFF_SHARE);
      const hasTime = now() + delayMs < latestStartOf({ endsAt, timeoutMs });
      if (!isConflict(error) || !hasTime) throw error;
      await pauseWhileOpen(delayMs, caller.closed, signal);
    }
  }
}

/** Refuses a number that JavaScript would round, as `change` may not even look at its field. */
function parseExactJson(entry: Entry): unknown {
  // A reviver makes parsing many times slower.
  if (!LONG_NUMBER.test(entry.value)) return parseJson(entry);
  let isRounded = false;
  const parsed = parseJson(entry, (_name, value, { source } = {}) => {
    isRounded ||= typeof value === "number" && source !== undefined && !isExact(value, source);
    return value;
  });
  if (isRounded) throw inexactError(entry.key, "has a number that JavaScript would round");
  return parsed;
}

/** Whether `value` has the precision of the JSON number `source`, from which it was parsed. */
function isExact(value: number, source: string): boolean {
  if (/^-?\d{16,}$/.test(source)) return String(value) === source;
  if (!Number.isFinite(value)) return false;
  // Some languages print a double with 17 digits, such as 0.10000000000000001 for 0.1.
  const notations = [String(value), value.toPrecision(17)];
  return notations.map(significantDigitsOf).includes(significantDigitsOf(source));
}

function significantDigitsOf(number: string): string {
  return /[1-9](?:\d*[1-9])?/.exec(number.replace(/\.|e.*/gi, ""))?.[0] ?? "";
}

function inexactError(key: string, problem: string): QuorateError {
  const facts = { code: "INEXACT_VALUE", outcome: "not_applied", retryable: false } as const;
  const text = `the value of ${JSON.stringify(key)} ${problem}`;
  return new QuorateError(`${text}: use get, and put with ifRevision`, facts);
}
