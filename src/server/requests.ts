/** Creates the request layer of a node, with its log lines and its metrics. */
import { clientServerLimits } from "../http/limits.ts";
import { Guard, type GuardDeps } from "../lib/guard.ts";
import { nodeClock } from "../lib/clock.nodejs.ts";
import { Scheduler } from "../lib/scheduler.ts";
import type { WorkProfiler } from "./process/work-profiler.ts";
import { RequestLayer } from "../net/request/scope.ts";
import type { FreeMemory } from "./process/free-memory.ts";
import { failStop } from "./process/lifetime.ts";
import type { Log } from "./process/log.ts";
import { counter, gauge, type Metrics, type MetricTable } from "./monitoring/registry.ts";
import { throttled } from "./process/throttle.ts";

const REQUEST_METRICS: MetricTable<{ requests: RequestLayer; bytesMax: number }> = {
  quorate_internal_errors_total: counter(
    "The number of requests that failed with an internal error.",
    ({ requests }) => requests.errorCount,
  ),
  quorate_open_requests: gauge(
    "Requests and streams in progress.",
    ({ requests }) => requests.open.taken,
  ),
  quorate_request_memory_bytes: gauge(
    "The memory that requests hold.",
    ({ requests }) => requests.memory.bytes,
  ),
  quorate_request_memory_limit_bytes: gauge(
    "The memory budget for requests.",
    ({ bytesMax }) => bytesMax,
  ),
};

export function createGuard(log: Log, report: GuardDeps["report"]): Guard {
  return new Guard({ failStop: (error) => failStop(log, error), report });
}

export function createRequestLayer(
  { log, turns, free }: { log: Log; turns: WorkProfiler; free: FreeMemory },
  metrics: Metrics,
  bytesMax: number,
): RequestLayer {
  const guard = createGuard(log, (error, what) => requests.report(error, what));
  const requests: RequestLayer = new RequestLayer({
    scheduler: new Scheduler(nodeClock, (what) => turns.begin(what), guard),
    memory: { bytesMax, stallTimeoutMs: clientServerLimits.stallTimeoutMs, isFree: free.has },
    onError: throttled((error: unknown, what: string) => {
      log.error(
        { err: error },
        `internal error in ${what}: the node continues; please report this bug`,
      );
    }),
  });
  metrics.register(REQUEST_METRICS, { requests, bytesMax });
  return requests;
}
