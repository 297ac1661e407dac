/** Requests that give up a lock or a place in its queue, which other clients wait for. */
import { combineFailures } from "../transport/call-failures.ts";
import type { Caller } from "../transport/caller.ts";
import { now } from "../clock.ts";
import { QuorateError } from "../error.ts";

const RELEASE = { kind: "release" } as const;

/**
 * Runs `send`, which must be safe to repeat. If the client is closed, uses new connections for the
 * rest of the timeout.
 */
export async function evenIfClosed(
  caller: Caller,
  timeoutMs: number,
  send: (caller: Caller, timeoutMs: number) => Promise<unknown>,
): Promise<void> {
  const startedAt = now();
  try {
    await send(caller, timeoutMs);
  } catch (error) {
    if (!(error instanceof QuorateError) || error.code !== "CLOSED") throw error;
    const reopened = caller.reopen();
    const leftMs = Math.max(1, timeoutMs - (now() - startedAt));
    try {
      await send(reopened, leftMs);
    } catch (second) {
      // The interrupted request may have been applied.
      throw second instanceof QuorateError ? combineFailures([error, second], RELEASE) : second;
    } finally {
      await reopened.close();
    }
  }
}
