/** Makes the system calls of a running process fail or hang, by strace. */
import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { until } from "../support/until.ts";

/** The log is synced by its writes, which are the only ones with an offset. */
const SYNCS = "fdatasync,pwrite64,pwritev";

/** Whether strace is installed and permitted to trace processes. */
export function canInject(): boolean {
  const probe = spawnSync("strace", ["-qq", "-e", "trace=none", "true"]);
  return probe.status === 0;
}

/** Injects a fault into every sync of a file while attached. */
export class FaultInjector {
  readonly #strace: ChildProcess;

  private constructor(strace: ChildProcess) {
    this.#strace = strace;
  }

  /**
   * `effect` uses strace syntax: `error=EIO`, or `delay_enter=5000000` in microseconds. Only the
   * libuv worker threads are traced, so the event loop is not slowed down.
   */
  static attach(pid: number, effect: string): Promise<FaultInjector> {
    const threads = workersOf(pid).flatMap((thread) => ["-p", thread]);
    return FaultInjector.#start(threads, SYNCS, effect);
  }

  /** Traces all threads of any program. `calls` are the system calls with which it syncs. */
  static attachToAll(pid: number, calls: string, effect: string): Promise<FaultInjector> {
    return FaultInjector.#start(["-f", "-p", String(pid)], calls, effect);
  }

  static async #start(threads: string[], calls: string, effect: string): Promise<FaultInjector> {
    const inject = ["-e", `trace=${calls}`, "-e", `inject=${calls}:${effect}`];
    const strace = spawn("strace", [...threads, ...inject], {
      stdio: ["ignore", "ignore", "pipe"],
    });
    let said = "";
    strace.stderr.on("data", (chunk: Buffer) => {
      said += chunk.toString();
    });
    await until("strace is attached", () => said.includes(" attached"));
    return new FaultInjector(strace);
  }

  /** Stops injecting faults, and releases hanging system calls. */
  async detach(): Promise<void> {
    if (this.#strace.exitCode !== null || this.#strace.signalCode !== null) return;
    this.#strace.kill("SIGTERM");
    await once(this.#strace, "exit");
  }
}

/** The ids of the libuv worker threads, in which Node.js runs file operations. */
function workersOf(pid: number): readonly string[] {
  const tasks = `/proc/${pid}/task`;
  const isWorker = (thread: string) =>
    readFileSync(join(tasks, thread, "comm"), "utf8").startsWith("libuv-worker");
  const workers = readdirSync(tasks).filter(isWorker);
  if (workers.length === 0) throw new Error(`${pid} has no threads for file operations`);
  return workers;
}
