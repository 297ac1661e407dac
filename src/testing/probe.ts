/** Asks a child process to send an HTTP request. Its counterpart is probe-responder.ts. */
import type { ChildProcess } from "node:child_process";

const TIMEOUT_MS = 5_000;

export interface Probe {
  readonly id: number;
  readonly url: string;
}

export interface ProbeResult {
  readonly id: number;
  readonly body: string | null;
}

/** Resolves to the body of a successful response, or else to null. */
export async function sendProbe(child: ChildProcess, probe: Probe): Promise<string | null> {
  // Test runners fake timers, but not `Atomics.waitAsync`.
  const cell = new Int32Array(new SharedArrayBuffer(4));
  const waited = Atomics.waitAsync(cell, 0, 0, TIMEOUT_MS).value;
  const endWait = (): void => void Atomics.notify(cell, 0);
  let body: string | null = null;
  const onMessage = (result: ProbeResult): void => {
    if (result.id !== probe.id) return;
    body = result.body;
    endWait();
  };
  child.on("message", onMessage).on("close", endWait);
  // If the channel is closed, the child has ended, and "close" ends the wait.
  child.send(probe, () => {});
  await waited;
  child.off("message", onMessage).off("close", endWait);
  return body;
}
