/** A client's write, from the reservation of memory for its result to that result. */
import type { PlainCommand } from "../core/kv/commands/command.ts";
import { resultBytes, type SuccessResult } from "../core/kv/commands/result.ts";
import type { KvStore } from "../core/kv/store.ts";
import type { Scheduler } from "../lib/scheduler.ts";
import type { Call } from "../net/request/call.ts";
import { ServiceError } from "../net/request/errors.ts";
import { workingMemoryBytes } from "../net/request/limits.ts";
import { inSlices, reserveBeyondEstimate, resultBytesMax } from "../net/request/slices.ts";
import { type Propagation, SHORT_PROPAGATION_MS } from "./auth/propagation.ts";
import type { ReadBarrier } from "./leader/read-barrier.ts";
import { returnedBytes } from "./estimates.ts";
import type { Reads, WithExpiry } from "./reads.ts";
import { noMemoryForResult, refusalError } from "./refusals.ts";
import type { Writer } from "./writes.ts";

export interface WriteCommandDeps {
  readonly store: KvStore;
  readonly scheduler: Scheduler;
  readonly readBarrier: Pick<ReadBarrier, "waitLinearizable" | "checkForwarding">;
  readonly writer: Pick<Writer, "propose">;
  readonly propagation: Pick<Propagation, "complete">;
  readonly reads: Pick<Reads, "expiryOfWritten">;
}

export interface WriteResult extends WithExpiry<SuccessResult> {
  /** Set on a replay if the values that the write has read are no longer in the history. */
  readonly areValuesOmitted?: true;
}

export async function writeCommand(
  deps: WriteCommandDeps,
  command: PlainCommand,
  call: Call,
): Promise<WriteResult> {
  const { store, readBarrier, writer, propagation, reads } = deps;
  // Apply cannot require an author, because automatic compactions have none. So this node
  // authorizes the request itself, after catching up with the auth state.
  if (command.type === "compact") await readBarrier.waitLinearizable(call);
  else if (!call.mayForward) await readBarrier.checkForwarding(call);
  const { idempotencyKey: key, deadline } = call;
  const whole = key === null ? command : ({ type: "once", key, command } as const);
  const reserved = call.scope?.reserve(workingMemoryBytes(returnedBytes(store, command)), deadline);
  if (reserved) await reserved;
  const applied = await writer.propose(whole, call, deadline);
  if (!applied.ok) throw refusalError(applied);
  // Otherwise a follower could still serve a watch from a compacted revision.
  if (command.type === "compact") await propagation.complete(deadline, SHORT_PROPAGATION_MS);
  const result = applied.isReplay ? await withValues(deps, { command, applied }, call) : applied;
  if (result.txn !== undefined || result.isReplay)
    reserveBeyondEstimate(call, resultBytes(result), noMemoryForResult);
  const lease = result.current?.lease;
  return lease === undefined ? result : { ...result, expiry: reads.expiryOfWritten(lease) };
}

/**
 * Completes a replayed result from the history. The store has just authorized the repeated command,
 * so the client may read these values.
 */
async function withValues(
  { store, scheduler }: WriteCommandDeps,
  { command, applied }: { readonly command: PlainCommand; readonly applied: SuccessResult },
  call: Call,
): Promise<WriteResult> {
  try {
    const slices = store.readReplay(command, applied, resultBytesMax(call));
    return (await inSlices(scheduler, call, slices)) ?? { ...applied, areValuesOmitted: true };
  } catch (cause) {
    if (!(cause instanceof ServiceError)) throw cause;
    // The error of a read would say that the write was not applied.
    const text = "the write was applied, but this node cannot read its result now";
    const advice = "repeat it with the same idempotency key";
    throw new ServiceError("COMMIT_TIMEOUT", `${text}: ${advice}`, { cause });
  }
}
