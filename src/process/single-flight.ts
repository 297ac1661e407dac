/** Keeps repeated background work from overlapping itself. */

/** Returns a function that starts `work`, unless its last run is still in progress. */
export function oneAtATime(work: () => Promise<void>): () => void {
  let running: Promise<unknown> | null = null;
  return () => {
    running ??= work().finally(() => (running = null));
  };
}
