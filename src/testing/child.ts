/** Runs the program as a child process that ends with its parent. `make run` uses this too. */
import { type ChildProcess, spawn } from "node:child_process";
import type { Socket } from "node:net";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";

/** In the package, this code is bundled into a file of the folder `testing`. */
const IS_SOURCE = import.meta.url.endsWith(".ts");
const PRELOAD = IS_SOURCE ? "exit-with-parent.ts" : "exit-with-parent.js";
const PROGRAM = IS_SOURCE ? "../main.ts" : "../quorate.js";

export interface ChildOptions {
  readonly env: NodeJS.ProcessEnv;
  /** Receives each line of the standard output and the standard error. */
  readonly onLine: (line: string) => void;
  /** A folder that the child deletes if its parent exits first. */
  readonly temporaryFolder?: string;
}

export class Child {
  /** Resolves with the cause, such as `exit code 1`, when all output has been read. */
  readonly ended: Promise<string>;
  readonly #process: ChildProcess;
  readonly #outputs: readonly Socket[];

  constructor(args: readonly string[], { env, onLine, temporaryFolder }: ChildOptions) {
    const preload = new URL(PRELOAD, import.meta.url);
    if (temporaryFolder !== undefined) preload.searchParams.set("delete", temporaryFolder);
    const program = fileURLToPath(new URL(PROGRAM, import.meta.url));
    // Use a separate process group, so that Ctrl-C reaches only the parent.
    const child = spawn(process.execPath, ["--import", preload.href, program, ...args], {
      detached: true,
      windowsHide: true,
      env,
      stdio: ["ignore", "pipe", "pipe", "ipc"],
    });
    this.#process = child;
    this.#outputs = [child.stdout, child.stderr].filter(Boolean) as Socket[];
    for (const output of this.#outputs) createInterface(output).on("line", onLine);
    this.ended = new Promise((resolve) => {
      child.on("error", (error) => resolve(error.message));
      child.once("close", (code, signal) => resolve(signal ?? `exit code ${code}`));
    });
  }

  /** Lets the parent exit while the child runs. */
  unref(): void {
    for (const handle of [this.#process, this.#process.channel, ...this.#outputs]) handle?.unref();
  }

  /** Sends the signal at once, and resolves when the process has ended. */
  async end(signal: NodeJS.Signals): Promise<void> {
    this.#process.kill(signal);
    await this.ended;
  }
}
