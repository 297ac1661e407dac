/** Runs the long work of a call in slices, within the call's memory and time. */
import type { IncrementalRead } from "../../core/kv/mvcc/range.ts";
import type { Scheduler } from "../../lib/scheduler.ts";
import type { Call } from "./call.ts";
import { ServiceError } from "./errors.ts";
import { INLINE_WORK_BYTES } from "./limits.ts";
import { noMemoryError } from "./memory.ts";
import { cancelled } from "./scope.ts";

/** Resolves when the next slice of this kind of work may run. */
export function nextSlice(scheduler: Scheduler, what: string): Promise<void> {
  return new Promise((resolve) => scheduler.defer(what, resolve));
}

/** Reserves memory for a read, and resolves when its first slice may run. */
export async function waitForFirstSlice(
  scheduler: Scheduler,
  call: Call,
  bytes = 0,
): Promise<void> {
  const reserved = call.scope?.reserve(bytes, deadlineOf(call)) ?? null;
  if (reserved !== null) await reserved;
  await nextSlice(scheduler, "a read");
  const error = abortReason(scheduler, call);
  if (error !== null) throw error;
}

/**
 * Runs the first slice immediately, and schedules the others. Await `waitForFirstSlice` first.
 * Rejects with OVERLOADED if a result of `resultBytes` does not fit in memory.
 */
export async function inSlices<Result>(
  scheduler: Scheduler,
  call: Call & { readonly resultBytes?: number },
  slices: IncrementalRead<Result>,
): Promise<Result> {
  const { resultBytes = 0 } = call;
  const memory = call.scope?.layer.memory;
  if (memory?.canHold(resultBytes) === false) throw noMemoryError();
  let next = slices.next();
  while (next.done !== true) {
    await nextSlice(scheduler, "a long read");
    // Writes may have taken the memory that was free at the start.
    const isFull = memory?.canHold(resultBytes, 0) === false;
    const error = isFull ? noMemoryError() : abortReason(scheduler, call);
    next = error === null ? slices.next() : slices.throw(error);
  }
  return next.value;
}

/** The largest result that may be built in one piece: the `work` pool, but at least 24 MiB. */
export function resultBytesMax({ scope }: Call): number {
  return Math.max(scope?.layer.memory.sizeOf("work") ?? 0, 24 * 1024 * 1024);
}

/** Accounts for a result that exceeds its reservation. Throws `errorOf()` if there is no room. */
export function reserveBeyondEstimate(
  { scope }: Call,
  bytes: number,
  errorOf = noMemoryError,
): void {
  if (scope === undefined || bytes <= Math.max(INLINE_WORK_BYTES, scope.reservedBytes)) return;
  if (!scope.buffer(bytes)) throw errorOf();
}

/**
 * If the client set no timeout, the scope's deadline is later than the call's, and limits queuing.
 */
function deadlineOf({ deadline, scope }: Call): Call["deadline"] {
  const later = scope?.deadline ?? deadline;
  return later > deadline ? later : deadline;
}

function abortReason({ clock }: Scheduler, call: Call): ServiceError | null {
  if (call.scope?.isClosed === true) return cancelled();
  if (clock.now() < deadlineOf(call)) return null;
  const text = "the read did not finish in time: use a smaller range or a longer timeout";
  return new ServiceError("READ_TIMEOUT", text);
}
