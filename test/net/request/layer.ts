/** A request layer for tests, and requests without a protocol. */
import { nodeClock } from "../../../src/lib/clock.nodejs.ts";
import { Scheduler } from "../../../src/lib/scheduler.ts";
import { RequestLayer, runRequest } from "../../../src/net/request/scope.ts";

function rethrow(error: unknown): void {
  queueMicrotask(() => {
    throw error;
  });
}

/** Unless `onError` is given, a contained exception fails the test run. */
export function testLayer({
  bytesMax = 512 * 1024 * 1024,
  stallTimeoutMs = 5_000,
  scheduler = new Scheduler(nodeClock),
  onError = rethrow,
  isFree = (_bytes: number): boolean => true,
} = {}): RequestLayer {
  return new RequestLayer({ scheduler, memory: { bytesMax, stallTimeoutMs, isFree }, onError });
}

/** A request whose client reads only when the test triggers it. */
export function openRequest(layer: RequestLayer, client = "192.0.2.1") {
  const seen = { written: [] as Uint8Array[], errors: [] as Error[], isAborted: false };
  const scope = runRequest(layer, {
    name: "a test",
    client,
    serve() {},
    isExpected: () => false,
    fail: (error) => void seen.errors.push(error),
    write: (bytes) => void seen.written.push(bytes),
    abort: () => void (seen.isAborted = true),
  });
  return Object.assign(seen, { scope });
}
