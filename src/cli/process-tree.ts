/**
 * Finds and ends the processes that a program has started.
 *
 * Node.js can create a process group only in a new session, which has no terminal. So processes are
 * found by their parents, and orphans by an ID in their environment.
 */
import { type ChildProcess, spawnSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import { readdirSync, readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

interface ProcessInfo {
  readonly pid: number;
  readonly parent: number;
  /** Orders processes by age, and tells a process from a later one with the same pid. */
  readonly started: number;
  readonly environment: string;
}

/** The grace period between SIGTERM and SIGKILL. */
const KILL_GRACE_MS = 5_000;
const POLL_MS = 50;

export class ProcessTree {
  readonly #id = randomUUID();
  /** The start time of each member that was seen. It stays a member when its parent exits. */
  readonly #seen = new Map<number, number>();
  /** The program needs these variables. They keep the IDs of enclosing commands. */
  readonly env = { QUORATE_RUN_IDS: `${process.env["QUORATE_RUN_IDS"] ?? ""} ${this.#id}`.trim() };

  /** Returns the running members. Parents come first, so that a script starts no next command. */
  scan(root: ChildProcess): number[] {
    const isRunning = root.exitCode === null && root.signalCode === null;
    const members = new Set(isRunning && root.pid !== undefined ? [root.pid] : []);
    const all = process.platform === "linux" ? listFromProc() : listFromPs();
    all.sort((a, b) => a.started - b.started || a.pid - b.pid);
    for (const { pid, parent, started, environment } of all) {
      const isKnown = this.#seen.get(pid) === started;
      if (!isKnown && !members.has(parent) && !environment.includes(this.#id)) continue;
      members.add(pid);
      this.#seen.set(pid, started);
    }
    return [...members];
  }

  /** Resolves when no member is left, or after `ms`. */
  async awaitExit(root: ChildProcess, ms: number): Promise<void> {
    const end = performance.now() + ms;
    while (this.scan(root).length > 0 && performance.now() < end) await sleep(POLL_MS);
  }

  /** Sends SIGTERM to all members, and SIGKILL to those that outlast the grace period. */
  async end(root: ChildProcess): Promise<void> {
    for (const pid of this.scan(root)) send(pid, "SIGTERM");
    await this.awaitExit(root, KILL_GRACE_MS);
    // A member can start another process between the scan and the signal.
    while (this.scan(root).filter((pid) => send(pid, "SIGKILL")).length > 0) await sleep(POLL_MS);
  }
}

function send(pid: number, signal: NodeJS.Signals): boolean {
  return ifAccessible(() => process.kill(pid, signal)) ?? false;
}

/** Returns null if the process has exited, or belongs to another user. */
function ifAccessible<T>(access: () => T): T | null {
  try {
    return access();
  } catch {
    return null;
  }
}

/** Small container images have no `ps`. Both lists omit zombies. */
function listFromProc(): ProcessInfo[] {
  const pids = ifAccessible(() => readdirSync("/proc"))?.map(Number) ?? [];
  return pids.filter(Number.isInteger).flatMap((pid) => {
    const read = (file: string): string =>
      ifAccessible(() => readFileSync(`/proc/${pid}/${file}`, "latin1")) ?? "";
    // The fields follow the program's name, which can contain any character.
    const [state, parent, ...rest] = read("stat").split(") ").at(-1)?.split(" ") ?? [];
    if (parent === undefined || state === "Z") return [];
    return { pid, parent: Number(parent), started: Number(rest[17]), environment: read("environ") };
  });
}

function listFromPs(): ProcessInfo[] {
  const options = { env: { LC_ALL: "C", TZ: "UTC" }, maxBuffer: Number.POSITIVE_INFINITY };
  const { stdout } = spawnSync("ps", ["axeww", "-o", "pid,ppid,state,lstart,command"], options);
  const rows = String(stdout).matchAll(/^ *(\d+) +(\d+) +[^Z ]+ +(.{24})(.*)$/gm);
  return [...rows].map(([, pid, parent, date, environment = ""]) => {
    const started = Date.parse(`${date} UTC`);
    return { pid: Number(pid), parent: Number(parent), started, environment };
  });
}
