/** Runs a node as a child process, and captures its log. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { productionEnv } from "../../dev/local-cluster/production-env.ts";
import { until } from "./until.ts";

const ROOT = join(import.meta.dirname, "..", "..");

const SOURCE = join(ROOT, "src", "main.ts");
/** The bundle that the test setup built, or the source when run outside Vitest. */
export const PROGRAM = process.env["TEST_PROGRAM"] ?? SOURCE;

/** A performance warning. A busy machine can cause one at any time. */
const EVENT_LOOP_WARNING = /^the event loop was blocked for/;

/** Also a performance warning, which a busy disk can cause at any time. */
const SLOW_DISK = /^the disk or the machine is slow/;

/** Throws if a node has logged a contained exception. In a listener, that fails the whole run. */
export function throwOnInternalError(line: string): void {
  if (line.includes("internal error in ")) throw new Error(`a node has a bug: ${line}`);
}

/**
 * Keeps only QUORATE_TIMEOUT from the QUORATE_* variables, and drops extra CAs, which slow down
 * startup. It also drops `_`, which would tell commands that they run under nohup.
 */
export function cleanEnv(): NodeJS.ProcessEnv {
  const isKept = (name: string) => !/^(QUORATE_(?!TIMEOUT$)|NODE_EXTRA_CA_CERTS$|_$)/.test(name);
  return Object.fromEntries(Object.entries(process.env).filter(([name]) => isKept(name)));
}

/** A line of the log. */
export interface LogLine {
  readonly level: string;
  readonly msg: string;
}

/** How a process ended. */
export interface Exit {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
}

/** How to start a node. */
export interface LaunchOptions {
  /**
   * Modules to preload, relative to the repository root. They may patch source modules, so the node
   * then runs from source instead of from the bundle.
   */
  readonly imports?: readonly string[];
  readonly program?: string;
  /** Additional environment variables. */
  readonly env?: NodeJS.ProcessEnv;
  /**
   * Starts the node as an operator does, for benchmarks. It inherits the environment and the
   * output, so no log is captured. It gets no IPC channel, and so re-executes itself.
   */
  readonly standalone?: boolean;
}

/** A running node. Unless it is standalone, it exits when the test process exits, at the latest. */
export class NodeProcess {
  readonly lines: LogLine[] = [];
  /** The standard error output, which is normally empty. */
  stderr = "";
  readonly exited: Promise<Exit>;
  exit: Exit | null = null;
  readonly #child: ChildProcess;

  constructor(args: readonly string[], options: LaunchOptions = {}) {
    const { imports = [], program = PROGRAM, standalone = false } = options;
    const before = standalone ? imports : ["src/testing/exit-with-parent.ts", ...imports];
    const file = imports.length > 0 ? SOURCE : program;
    const flags = before.flatMap((file) => ["--import", join(ROOT, file)]);
    const env = { ...(standalone ? process.env : cleanEnv()), ...options.env };
    const child: ChildProcess = spawn(process.execPath, [...flags, file, ...args], {
      env: standalone ? env : productionEnv(file, args, env),
      stdio: standalone ? "inherit" : ["ignore", "pipe", "pipe", "ipc"],
    });
    this.#child = child;
    if (child.stdout !== null) {
      createInterface(child.stdout).on("line", (line) => {
        this.lines.push(JSON.parse(line) as LogLine);
        throwOnInternalError(line);
      });
    }
    child.stderr?.setEncoding("utf8").on("data", (text: string) => {
      this.stderr += text;
    });
    this.exited = once(child, "close").then(([code, signal]) => {
      this.exit = { code, signal } as Exit;
      return this.exit;
    });
  }

  get pid(): number {
    if (this.#child.pid === undefined) throw new Error("the process did not start");
    return this.#child.pid;
  }

  signal(name: NodeJS.Signals): void {
    this.#child.kill(name);
  }

  /** Sends a message to a preloaded module, and returns its reply. */
  async ask<Reply>(message: object): Promise<Reply> {
    this.#child.send(message);
    const [reply] = await once(this.#child, "message", { signal: AbortSignal.timeout(120_000) });
    return reply as Reply;
  }

  /** Sends SIGKILL, and waits for the exit. */
  async kill(): Promise<void> {
    this.signal("SIGKILL");
    await this.exited;
  }

  /** The messages of one log level, except warnings about a blocked event loop. */
  messages(level: string): string[] {
    const lines = this.lines.filter(
      (line) => line.level === level && !EVENT_LOOP_WARNING.test(line.msg),
    );
    return lines.map(({ msg }) => msg);
  }

  /** The warnings that do not depend on the speed of the machine. */
  warnings(): string[] {
    return this.messages("warn").filter((msg) => !SLOW_DISK.test(msg));
  }

  /** The warnings about a blocked event loop. They are for reports: no test fails on them. */
  longTurns(): string[] {
    return this.lines.map(({ msg }) => msg).filter((msg) => EVENT_LOOP_WARNING.test(msg));
  }

  /** Waits for a log message that matches, and returns it. */
  async waitForLog(pattern: RegExp, timeoutMs?: number): Promise<string> {
    const find = () => this.lines.find(({ msg }) => pattern.test(msg))?.msg ?? null;
    return until(`a line like ${String(pattern)}`, find, timeoutMs);
  }
}
