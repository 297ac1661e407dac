/** Signal handling and exit codes during startup and shutdown. */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { type RunningServer, runUntilSignal } from "../../../src/server/process/lifetime.ts";
import type { Log } from "../../../src/server/process/log.ts";

const NAMES = ["exit", "uncaughtException", "SIGINT", "SIGTERM", "SIGHUP"] as const;
const lines: string[] = [];
const log = {
  info: (line: string) => lines.push(line),
  fatal: (line: string) => lines.push(line),
} as unknown as Log;
let before: Map<string, readonly unknown[]>;

class Ended extends Error {}
const exit = vi.spyOn(process, "exit").mockImplementation((code) => {
  throw new Ended(String(code));
});

beforeEach(() => {
  lines.length = 0;
  before = new Map(NAMES.map((name) => [name, process.listeners(name as "exit")]));
  vi.useFakeTimers();
});

afterEach(() => {
  vi.useRealTimers();
  for (const name of NAMES) {
    for (const listener of process.listeners(name as "exit")) {
      if (before.get(name)?.includes(listener) !== true) process.off(name, listener);
    }
  }
});

const signal = (name: NodeJS.Signals) => process.emit(name, name);

test.each(["SIGINT", "SIGTERM", "SIGHUP"] as const)(
  "%s shuts down gracefully and exits with 0",
  async (name) => {
    const stop = vi.fn(() => Promise.resolve());
    const ended = runUntilSignal(log, () => Promise.resolve({ stop }), { timeoutSeconds: 9 });
    signal(name);
    await expect(ended).rejects.toThrow(new Ended("0"));
    expect(stop).toHaveBeenCalledOnce();
    expect(lines).toEqual([`${name}: shutting down gracefully`, "stopped"]);
  },
);

test.each<[string, () => Promise<RunningServer>]>([
  ["startup", () => new Promise(() => {})],
  ["shutdown", () => Promise.resolve({ stop: () => new Promise(() => {}) })],
])("if %s hangs, SIGTERM exits with 1 before Docker's 10 s timeout", async (_what, begin) => {
  void runUntilSignal(log, begin, { timeoutSeconds: 9 });
  signal("SIGTERM");
  await vi.advanceTimersByTimeAsync(8_000);
  expect(exit).not.toHaveBeenCalledWith(1);
  await expect(vi.advanceTimersByTimeAsync(2_000)).rejects.toThrow(new Ended("1"));
  expect(lines.at(-1)).toBe("shutdown did not finish within 9 s: check that the disk responds");
});

test("a longer --stop-timeout lets a slow shutdown finish", async () => {
  const stop = () => new Promise<void>((resolve) => setTimeout(resolve, 20_000));
  const ended = runUntilSignal(log, () => Promise.resolve({ stop }), { timeoutSeconds: 30 });
  signal("SIGTERM");
  const exited = expect(ended).rejects.toThrow(new Ended("0"));
  await vi.advanceTimersByTimeAsync(21_000);
  await exited;
});
