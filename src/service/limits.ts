/** The limits of the service. */
import type { PlainCommand } from "../kv/command.ts";
import { isKeySize, KEY_BYTES_MAX } from "../kv/key.ts";
import type { Operation } from "../kv/operation.ts";
import type { KeyRange } from "../kv/query.ts";
import type { Retention } from "../kv/retention.ts";
import type { WatchLimits } from "../watch/limits.ts";
import { ServiceError } from "../request/errors.ts";
import type { WriteLimits } from "./writes.ts";

export interface ServiceLimits {
  readonly writes: WriteLimits;
  /** The timeout of calls from this node to the leader. */
  readonly callTimeoutMs: number;
  /** Null: only clients compact the history. */
  readonly retention: Retention | null;
  /** Whether the operator has set a quota, in place of the default. */
  readonly isQuotaSet?: boolean;
  readonly valueBytesMax: number;
  /** Of one user or address. Null: no limit. */
  readonly requestsPerSecond: number | null;
  /** How long a token for a password stays valid without use. By default, 5 minutes. */
  readonly sessionMs?: number;
  /** Replaces some of the default limits. */
  readonly watches?: Partial<WatchLimits>;
}

const MIB = 1024 * 1024;

export function serviceLimits(
  electionMs: number,
  settings: Omit<ServiceLimits, "writes" | "callTimeoutMs">,
): ServiceLimits {
  return {
    // A leader takes about as many writes in a second.
    writes: { writesMax: 20_000, bytesMax: 128 * MIB },
    // A leader that works answers much sooner, and clients do not wait too long for an error.
    callTimeoutMs: 4 * electionMs,
    ...settings,
  };
}

/** Throws a ServiceError if a key or a value is too long, or a key is empty. */
export function mustFit(change: PlainCommand | Operation, valueBytesMax: number): void {
  if (change.type === "txn") {
    for (const compare of change.compares) mustFitKey(compare);
    for (const each of [...change.success, ...change.failure]) mustFit(each, valueBytesMax);
    return;
  }
  if ("key" in change) mustFitKey(change);
  if (change.type === "put" && change.value.length > valueBytesMax) {
    const most = `a value has at most ${valueBytesMax} bytes`;
    throw new ServiceError("VALUE_TOO_LARGE", `${most}, and this one has ${change.value.length}`);
  }
}

/** A single key must be one that can be stored. The bounds of a range may have any length. */
function mustFitKey({ key, end }: KeyRange): void {
  if (end !== undefined || isKeySize(key.length)) return;
  const text = `a key has 1 to ${KEY_BYTES_MAX} bytes, and this one has ${key.length}`;
  throw new ServiceError(key.length === 0 ? "INVALID_KEY" : "KEY_TOO_LONG", text);
}
