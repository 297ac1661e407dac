/** Waiting for an expectation, for as long as a busy machine may need. */
import type { Socket } from "node:net";
import { vi } from "vitest";

/** It costs nothing where all is well. */
const PATIENCE_MS = 60_000;

/** Tries `check` again and again until it does not throw, and returns what it returns. */
export function eventually<T>(check: () => T | Promise<T>): Promise<T> {
  return vi.waitFor(check, { timeout: PATIENCE_MS, interval: 10 });
}

/** Resolves when the connection is closed, also by a reset, which is an answer like any other. */
export function closed(socket: Socket): Promise<void> {
  socket.on("error", () => {});
  return new Promise((resolve) => {
    socket.once("close", () => resolve());
  });
}
