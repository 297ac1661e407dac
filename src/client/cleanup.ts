/** Requests that give up a lock or a place in its queue, which other clients wait for. */
import type { Caller } from "./caller.ts";
import { QuorateError } from "./error.ts";

/** Runs `send`, which must be safe to repeat. If the client is closed, uses new connections. */
export async function evenIfClosed(
  caller: Caller,
  send: (caller: Caller) => Promise<unknown>,
): Promise<void> {
  try {
    await send(caller);
  } catch (error) {
    if (!(error instanceof QuorateError) || error.code !== "CLOSED") throw error;
    const reopened = caller.reopen();
    await send(reopened).finally(() => reopened.close());
  }
}
