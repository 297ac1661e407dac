/** Runs a program of examples/, and collects its output. */
import { type ChildProcessByStdio, spawn } from "node:child_process";
import { once } from "node:events";
import type { Readable } from "node:stream";
import { onTestFinished } from "vitest";
import { until } from "../support/until.ts";

/** A running example, and the lines that it has printed. */
export class ExampleProcess {
  lines: readonly string[] = [];
  readonly #child: ChildProcessByStdio<null, Readable, null>;

  /** Starts the example, which is killed when the test ends. */
  constructor([program = "", ...args]: readonly string[], endpoints: readonly string[]) {
    const env = { ...process.env, QUORATE_ENDPOINTS: endpoints.join(",") };
    this.#child = spawn(program, args, { env, stdio: ["ignore", "pipe", "inherit"] });
    let text = "";
    this.#child.stdout.setEncoding("utf8").on("data", (part: string) => {
      text += part;
      this.lines = text.split("\n").slice(0, -1);
    });
    onTestFinished(() => this.end("SIGKILL").then(() => {}));
  }

  get hasEnded(): boolean {
    return this.#child.exitCode !== null || this.#child.signalCode !== null;
  }

  async printed(line: string): Promise<void> {
    await until(`the example prints: ${line}`, () => this.lines.includes(line));
  }

  /** Waits until this is the latest line of output. Earlier matching lines do not count. */
  async shows(line: string): Promise<void> {
    await until(`the last line is: ${line}`, () => this.lines.at(-1) === line);
  }

  signal(name: NodeJS.Signals): void {
    this.#child.kill(name);
  }

  /** Resolves with the exit code. */
  async end(signal?: NodeJS.Signals): Promise<number | null> {
    if (this.hasEnded) return this.#child.exitCode;
    const exited = once(this.#child, "exit");
    if (signal !== undefined) this.signal(signal);
    const [code] = (await exited) as [number | null];
    return code;
  }
}
