/** Runs `quorate` as a child process, and parses its output. */
import { type ChildProcessWithoutNullStreams, spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { expect } from "vitest";
import { cleanEnv, PROGRAM } from "../support/node-process.ts";
import { until } from "../support/until.ts";

export { PROGRAM };
export const AS_TERMINAL = join(import.meta.dirname, "fake-tty.ts");

export interface Result {
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

export interface RunOptions {
  readonly input?: string | Uint8Array;
  /** Extra environment variables. The test's own `QUORATE_*` variables are not inherited. */
  readonly env?: Readonly<Record<string, string>>;
  /** In process only: standard input is a terminal, and this answers the question there. */
  readonly answer?: () => Promise<string>;
  /** Whether standard output looks like a terminal. */
  readonly terminal?: boolean;
  /** Whether the process runs without a controlling terminal, even if the tests have one. */
  readonly detached?: boolean;
}

/** A running `quorate` process, and its output so far. */
export class CliProcess {
  stdout = "";
  stderr = "";
  readonly ended: Promise<Result>;
  readonly #child: ChildProcessWithoutNullStreams;

  constructor(args: readonly string[], given: RunOptions = {}) {
    const { input = "", env = {}, terminal = false, detached = false } = given;
    const flags = terminal ? ["--import", AS_TERMINAL] : [];
    const child = spawn(process.execPath, [...flags, PROGRAM, ...args], {
      env: { ...cleanEnv(), ...env },
      detached,
    });
    this.#child = child;
    child.stdin.on("error", () => {}); // The process may exit before it reads all its input.
    child.stdin.end(input);
    child.stdout.setEncoding("utf8").on("data", (text: string) => {
      this.stdout += text;
    });
    child.stderr.setEncoding("utf8").on("data", (text: string) => {
      this.stderr += text;
    });
    this.ended = once(child, "close").then(([code]) => {
      return { code: code as number | null, stdout: this.stdout, stderr: this.stderr };
    });
  }

  /** Waits until standard output contains the text. */
  async printed(text: string): Promise<void> {
    await until(`the command prints ${text}`, () => this.stdout.includes(text));
  }

  signal(name: NodeJS.Signals): void {
    this.#child.kill(name);
  }

  /** Closes the read end of standard output, as `head` does. */
  closeOutput(): void {
    this.#child.stdout.destroy();
  }

  /** Waits for the first output, and stops reading standard output until the process exits. */
  async stopReading(): Promise<void> {
    const { stdout } = this.#child;
    stdout.pause();
    this.#child.once("exit", () => stdout.resume());
    await until("the command prints something", () => stdout.readableLength > 0);
  }

  async kill(): Promise<void> {
    this.signal("SIGKILL");
    await this.ended;
  }
}

/** Runs `quorate` until it exits. */
export function quorate(args: readonly string[], given: RunOptions = {}): Promise<Result> {
  return new CliProcess(args, given).ended;
}

/** Asserts that a command succeeded, and parses its JSON lines. */
export function parseJsonLines({ code, stdout, stderr }: Result): Record<string, unknown>[] {
  expect(stderr).toBe("");
  expect(code).toBe(0);
  const lines = stdout.split("\n").filter((line) => line !== "");
  return lines.map((line) => JSON.parse(line) as Record<string, unknown>);
}

/** Asserts that a command succeeded, and parses its only JSON line. */
export function printed(result: Result): Record<string, unknown> {
  const [first, ...more] = parseJsonLines(result);
  expect(more).toEqual([]);
  return first ?? {};
}
