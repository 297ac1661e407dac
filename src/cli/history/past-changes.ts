/** Reads the changes between two revisions from the cluster's history, through a watch. */
import type { Caller } from "../../client/transport/caller.ts";
import { LinkedController } from "../../client/linked-controller.ts";
import { batchesOf, checkOptions } from "../../client/watch/watch.ts";
import type { Change } from "../output/change-output.ts";
import { CommandError, EXIT } from "../exit.ts";

interface Wanted {
  readonly key: string | undefined;
  readonly prefix?: string | undefined;
  readonly previous?: boolean;
  readonly since: number;
  readonly until: number;
  /** Each of these ends the watch. */
  readonly signals?: readonly AbortSignal[];
}

/** Yields the changes of each revision after `since` and up to `until`. */
export async function* pastChanges(
  caller: Caller,
  { until, signals = [], ...options }: Wanted,
): AsyncGenerator<readonly Change[], void> {
  checkOptions(options);
  const ending = new LinkedController(...signals);
  const batches = batchesOf(caller, { ...options, signal: ending.signal });
  try {
    for (let next = await batches.next(); !next.done; next = await batches.next()) {
      const { events } = next.value;
      if (events.some(({ type }) => type === "reset")) {
        throw new CommandError("the history was compacted meanwhile: try again", EXIT.failed);
      }
      if (next.value.revision > until) return;
      yield events.filter((event) => "key" in event);
      if (next.value.revision === until) return;
    }
  } finally {
    // A stream that ends without an abort would make the caller leave its node.
    ending.abort();
    await batches.return();
  }
}
