/** Preload under which no `setTimeout` fires while the file `TEST_GATE` exists. */
import { existsSync } from "node:fs";

const gate = process.env["TEST_GATE"] ?? "";
const { setTimeout: original } = globalThis;

function gated(callback: (...args: unknown[]) => void, delayMs?: number, ...args: unknown[]) {
  const timer = original(() => (existsSync(gate) ? timer.refresh() : callback(...args)), delayMs);
  return timer;
}

Object.assign(globalThis, { setTimeout: gated });
