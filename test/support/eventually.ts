/** Helpers that wait for an assertion to pass, or for a socket to close. */
import type { Socket } from "node:net";
import { vi } from "vitest";

/** Long enough for a busy machine. Only failing tests wait this long. */
const TIMEOUT_MS = 60_000;

/** Retries `check` until it does not throw, and returns its result. */
export function eventually<T>(check: () => T | Promise<T>): Promise<T> {
  return vi.waitFor(check, { timeout: TIMEOUT_MS, interval: 10 });
}

/** Resolves when the connection closes, including by a reset. */
export function closed(socket: Socket): Promise<void> {
  socket.on("error", () => {});
  return new Promise((resolve) => {
    socket.once("close", () => resolve());
  });
}
