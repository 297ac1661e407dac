/**
 * Receives stop signals, and finds out whether they were sent to the whole process group, as by a
 * terminal, systemd or `timeout`. A signal does not tell, so a `cat` in the group is a witness.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { unlessRefused } from "../lib/node-system.ts";
import { SHUTDOWN_SIGNALS } from "../server/process/signals.ts";

const SIGNALS: readonly NodeJS.Signals[] = [...SHUTDOWN_SIGNALS, "SIGQUIT"];
/** systemd and `timeout` signal this process first, and the others within this time. */
const SPREAD_MS = 200;

/** Calls `onStop` once for each stop. Returns a function that stops listening. */
export function onStopSignal(
  onStop: (signal: NodeJS.Signals, isForGroup: Promise<boolean>) => void,
): () => void {
  const spreading = new Set<NodeJS.Signals>();
  let verdict = Promise.resolve(false);
  let dismiss = unlessRefused(startWitness);
  const judge = async (): Promise<boolean> => {
    await sleep(SPREAD_MS, null, { ref: false });
    spreading.clear();
    const wasSignalled = dismiss?.() ?? false;
    dismiss &&= unlessRefused(startWitness);
    return wasSignalled;
  };
  const listener = (signal: NodeJS.Signals): void => {
    if (spreading.size === 0) verdict = judge();
    if (!spreading.has(signal)) onStop(signal, verdict);
    spreading.add(signal);
  };
  for (const signal of SIGNALS) process.on(signal, listener);
  return () => {
    for (const signal of SIGNALS) process.off(signal, listener);
    void dismiss?.();
    dismiss = null;
  };
}

/** Returns a function that ends the witness, and tells whether a signal has done so before. */
function startWitness(): () => Promise<boolean> {
  const cat = spawn("cat", { stdio: ["pipe", "ignore", "ignore"] });
  const exited = once(cat, "exit").catch(() => []);
  return async () => {
    cat.stdin?.destroy();
    await exited;
    return cat.signalCode !== null;
  };
}
