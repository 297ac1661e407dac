/** Archives the last writes of a stopping node, or logs which are missing. */
import type { Clock } from "../../lib/clock.ts";
import type { Log } from "../../lib/log.ts";

/** The delay before the next attempt. A stop has only seconds. */
const RETRY_MS = 250;

export interface Progress {
  readonly index: number;
  readonly revision: number;
}

export interface Flush {
  readonly clock: Clock;
  readonly log: Log;
  /** Resolves when the node acknowledges no more writes. It still applies those of its peers. */
  readonly drained: Promise<void>;
  readonly timeoutMs: number;
  applied(): Progress;
  /** How far the location is known to restore this node's log. */
  restorable(): Progress;
  /** Takes the next step towards that. It may hang. Resolves to whether another is due now. */
  tick(): Promise<boolean>;
}

export async function flushArchive(flush: Flush): Promise<void> {
  const { clock, log } = flush;
  let last: Progress | undefined;
  const drained = flush.drained.then(() => void (last = flush.applied()));
  const goal = (): Progress => last ?? flush.applied();
  const isSafe = (): boolean => flush.restorable().index >= goal().index;
  const isDone = (): boolean => isLate || (last !== undefined && isSafe());
  let isLate = false;
  const timeout = Promise.withResolvers<void>();
  const cancel = clock.after(flush.timeoutMs, () => {
    isLate = true;
    timeout.resolve();
  });
  const delay = () => new Promise<void>((resolve) => clock.after(RETRY_MS, resolve));
  while (!isDone()) {
    const isDue = !isSafe() && (await Promise.race([flush.tick(), timeout.promise]));
    if (isDue !== true && !isDone())
      await Promise.race([delay(), last === undefined ? drained : timeout.promise]);
  }
  cancel();
  const warning = describeMissing(flush.restorable(), goal());
  if (warning !== null) log.warn(warning);
  // With a short timeout, the node may still acknowledge writes.
  await drained;
  const final = describeMissing(flush.restorable(), goal());
  if (final !== null && final !== warning) log.warn(final);
}

/** Returns null if the location has everything up to `goal`. */
function describeMissing(restorable: Progress, goal: Progress): string | null {
  if (restorable.index >= goal.index) return null;
  const [from, to] = [restorable.revision + 1, goal.revision];
  const what = from > to ? `the log entries after revision ${to}` : `revisions ${from} to ${to}`;
  return (
    `${what} may be missing in --backup-to, because this node could not archive them within ` +
    "--stop-timeout: keep its data directory until a member has archived them"
  );
}
