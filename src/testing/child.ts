/** Runs the program as a child process that ends with its parent. `make run` uses this too. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import type { Socket } from "node:net";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { nodeExecutable } from "./node-executable.ts";
import { sendProbe } from "./probe.ts";

/** In the package, this code is bundled into a file of the folder `testing`. */
const IS_SOURCE = import.meta.url.endsWith(".ts");
const EXTENSION = IS_SOURCE ? "ts" : "js";
const PROGRAM = IS_SOURCE ? "../main.ts" : "../quorate.js";
/**
 * The compile cache is stored in the package, so that nodes leave no files in the temporary
 * directory. Cached files run as code, and this location has the same permissions as the program.
 * If the location is read-only, Node.js runs without a cache.
 */
const COMPILE_CACHE = `${IS_SOURCE ? "../.." : ".."}/node_modules/.cache/quorate`;
/** Most objects of a start survive, so collecting them in a small young generation wastes time. */
const YOUNG_GENERATION = "--min-semi-space-size=16";

/** A paused child cannot notice that its parent has exited, so this script resumes it then. */
const RESUME_SCRIPT =
  'process.stdin.on("close", () => process.kill(Number(process.argv[1]), "SIGCONT")).resume()';

export interface ChildOptions {
  readonly env: NodeJS.ProcessEnv;
  /** Receives each line of the standard output and the standard error. */
  readonly onLine: (line: string) => void;
  /** A folder that the child deletes if its parent exits first. */
  readonly temporaryFolder?: string;
}

export function compileCacheFolder(): string {
  return fileURLToPath(new URL(COMPILE_CACHE, import.meta.url));
}

export class Child {
  /** Resolves with the cause, such as `exit code 1`, when all output has been read. */
  readonly ended: Promise<string>;
  readonly #executable = nodeExecutable();
  readonly #process: ChildProcess;
  readonly #outputs: readonly Socket[];
  readonly #env: NodeJS.ProcessEnv;
  /** Runs `RESUME_SCRIPT` while the child is paused. */
  #resumer: ChildProcess | null = null;
  #probes = 0;

  constructor(args: readonly string[], { env, onLine, temporaryFolder }: ChildOptions) {
    const preload = new URL(`exit-with-parent.${EXTENSION}`, import.meta.url);
    if (temporaryFolder !== undefined) preload.searchParams.set("delete", temporaryFolder);
    const responder = new URL(`probe-responder.${EXTENSION}`, import.meta.url);
    const options = [YOUNG_GENERATION, "--import", preload.href, "--import", responder.href];
    const program = fileURLToPath(new URL(PROGRAM, import.meta.url));
    // Use a separate process group, so that Ctrl-C reaches only the parent.
    const child = spawn(this.#executable, [...options, program, ...args], {
      detached: true,
      windowsHide: true,
      env,
      stdio: ["ignore", "pipe", "pipe", "ipc"],
      // Bun's default is a format that Node.js cannot read.
      serialization: "json",
    });
    this.#process = child;
    this.#env = env;
    this.#outputs = [child.stdout, child.stderr].filter(Boolean) as Socket[];
    for (const output of this.#outputs) createInterface(output).on("line", onLine);
    this.ended = new Promise((resolve) => {
      child.on("error", (error) => resolve(error.message));
      child.once("close", (code, signal) => resolve(signal ?? `exit code ${code}`));
    });
    void this.ended.then(() => this.#endResumer());
  }

  get isPaused(): boolean {
    return this.#resumer !== null;
  }

  /** Lets the child request `url`. Resolves to the body of a successful response, or to null. */
  probe(url: string): Promise<string | null> {
    return sendProbe(this.#process, { id: ++this.#probes, url });
  }

  async pause(): Promise<void> {
    if (this.isPaused) return;
    const resumer = spawn(this.#executable, ["--eval", RESUME_SCRIPT, String(this.#process.pid)], {
      detached: true,
      env: this.#env,
      stdio: ["pipe", "ignore", "ignore"],
    });
    await once(resumer, "spawn");
    resumer.unref();
    this.#resumer = resumer;
    this.#signal("SIGSTOP");
  }

  resume(): void {
    if (this.isPaused) this.#signal("SIGCONT");
    this.#endResumer();
  }

  /** Lets the parent exit while the child runs. */
  unref(): void {
    for (const handle of [this.#process, ...this.#outputs]) handle.unref();
    // Bun's channel lacks the method.
    this.#process.channel?.unref?.();
  }

  /** Sends the signal at once, and resolves when the process has ended. */
  async end(signal: NodeJS.Signals): Promise<void> {
    this.#process.kill(signal);
    await this.ended;
  }

  /** After one call of `ChildProcess.kill`, Deno ignores further calls. */
  #signal(signal: "SIGSTOP" | "SIGCONT"): void {
    const { pid, exitCode, signalCode } = this.#process;
    if (pid !== undefined && exitCode === null && signalCode === null) process.kill(pid, signal);
  }

  #endResumer(): void {
    this.#resumer?.kill("SIGKILL");
    this.#resumer = null;
  }
}
