/** A sink for callers that only need to know that something changed, not what. */
import type { WatchFailure, WatchSink } from "./watcher.ts";

export interface ChangeListener {
  readonly onChange: () => void;
  /** All changes up to `revision` were reported. */
  readonly onProgress?: (revision: number) => void;
  readonly onFailure: (failure: WatchFailure) => void;
  readonly onAbort: () => void;
}

/** The sink discards the events, so it never applies back pressure and needs no keep-alives. */
export function notifyingSink(listener: ChangeListener): WatchSink {
  return {
    hasRoom: () => true,
    events: () => {
      listener.onChange();
      return true;
    },
    progress: (revision) => {
      listener.onProgress?.(revision);
      return true;
    },
    keepAlive: () => true,
    fail: (failure) => listener.onFailure(failure),
    abort: () => listener.onAbort(),
  };
}
