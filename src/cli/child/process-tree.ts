/**
 * Runs a program, and finds and signals the processes that it has started.
 *
 * Node.js can create a process group only in a new session, which has no terminal. So processes are
 * found by their parents, and orphans by an ID in their environment.
 *
 * An orphan that has replaced its environment is not found. A process of another user is awaited,
 * even if it cannot be signaled.
 */
import { spawn, spawnSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { readdirSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { now, sleepUntil } from "../../client/clock.ts";
import { readSystemFile, unlessRefused } from "../../lib/system.nodejs.ts";
import { hasAction } from "../../server/process/signals.ts";
import { inheritedStdio } from "./inherited-descriptors.ts";

interface ProcessInfo {
  readonly pid: number;
  readonly parent: number;
  readonly group: number;
  /** Orders processes by age, and tells a process from a later one with the same pid. */
  readonly started: number;
  readonly environment: () => string;
}

/** What identifies the processes of a program. */
export interface TreeMembers {
  /** The ID in their environment. */
  readonly id: string;
  /** The start time of each known member, by its pid. Parents come first. */
  readonly startTimes: ReadonlyMap<number, number>;
}

type Exit = [code: number | null, signal: NodeJS.Signals | null];

/** Members are noted at this interval, because a signal can orphan them. `ps` is slow. */
const SCAN_MS = process.platform === "linux" ? 1_000 : 5_000;
/** The pause between two rounds of waiting grows by this much. The notice comes after 2 s. */
const POLL_MS = 50;
const NOTICE_ROUND = 10;

export class ProcessTree {
  readonly #warn: (text: string) => void;
  readonly #onMembers: ((members: TreeMembers) => void) | undefined;
  readonly #id = randomUUID();
  /** The start time of each member in the last scan. It stays a member when its parent exits. */
  #seen = new Map<number, number>();
  /** The pid of the program, while it runs. */
  root: number | undefined;

  /** `onMembers` is called before the program starts, and after each scan. */
  constructor(warn: (text: string) => void, onMembers?: (members: TreeMembers) => void) {
    this.#warn = warn;
    this.#onMembers = onMembers;
  }

  /** Runs the program with inherited stdio until it exits. Rejects if it cannot be started. */
  async run([name = "", ...args]: readonly string[], given: NodeJS.ProcessEnv): Promise<Exit> {
    // The IDs of enclosing commands are kept.
    const ids = `${process.env["QUORATE_RUN_IDS"] ?? ""} ${this.#id}`.trim();
    // QUORATE_RUN tells `env -u QUORATE_RUN_IDS`, which exempts a process, from `env -i` and sudo.
    const env = { ...process.env, ...given, QUORATE_RUN_IDS: ids, QUORATE_RUN: "1" };
    this.#onMembers?.({ id: this.#id, startTimes: this.#seen });
    const child = spawn(name, args, { stdio: inheritedStdio(), env });
    this.root = child.pid;
    // The program may replace its environment long before the next scan.
    if (this.#onMembers !== undefined) this.scan();
    const scanner = setInterval(() => this.scan(), SCAN_MS);
    try {
      return (await once(child, "exit")) as Exit;
    } finally {
      this.root = undefined;
      clearInterval(scanner);
      // The exit can be reported just before the signal to the group that caused it.
      await sleep(child.exitCode === 0 ? 0 : POLL_MS);
    }
  }

  /**
   * Returns the running members, except those that `groupSignal` has reached when it was sent to
   * the group of this command. Parents come first, so that a script starts no next command.
   */
  scan(groupSignal?: NodeJS.Signals): number[] {
    const members = new Set(this.root === undefined ? [] : [this.root]);
    const all = process.platform === "linux" ? listFromProc() : listFromPs();
    const self = all.find(({ pid }) => pid === process.pid);
    const younger = all.filter(({ started }) => started >= (self?.started ?? 0));
    younger.sort((a, b) => a.started - b.started || a.pid - b.pid);
    const seen = new Map<number, number>();
    for (const { pid, parent, started, environment } of younger) {
      const variables = environment();
      const isKin = pid === this.root || members.has(parent) || this.#seen.get(pid) === started;
      if (!variables.includes(this.#id) && (!isKin || variables.includes("QUORATE_RUN="))) continue;
      members.add(pid);
      seen.set(pid, started);
    }
    if (self !== undefined) this.#seen = seen;
    this.#onMembers?.({ id: this.#id, startTimes: this.#seen });
    if (groupSignal === undefined) return [...members];
    const outside = new Set(all.filter(({ group }) => group !== self?.group).map(({ pid }) => pid));
    return [...members].filter((pid) => outside.has(pid) || hasAction(pid, groupSignal, "ignore"));
  }

  /** Returns false if the process has exited, or belongs to another user. */
  send(signal: NodeJS.Signals, pid: number): boolean {
    try {
      return process.kill(pid, signal);
    } catch (error) {
      const isRefused = (error as NodeJS.ErrnoException).code === "EPERM";
      if (isRefused) this.#warn(`${signal} cannot be sent to process ${pid} of another user`);
      return false;
    }
  }

  terminate(groupSignal?: NodeJS.Signals): void {
    for (const pid of this.scan(groupSignal)) this.send("SIGTERM", pid);
  }

  /** The time includes a suspend of the machine, as the TTL of a lock does. */
  async killAfter(ms: number): Promise<void> {
    await sleepUntil(now() + ms, new AbortController().signal, { ref: false });
    // A member can start another process between the scan and the signal.
    while (this.scan().filter((pid) => this.send("SIGKILL", pid)).length > 0) await sleep(POLL_MS);
  }

  /** Resolves when no member is left. Names the members once if that takes long. */
  async awaitExit(): Promise<void> {
    for (let round = 1, pids = this.scan(); pids.length > 0; round++, pids = this.scan()) {
      if (round === NOTICE_ROUND)
        this.#warn(`waiting for the program's processes: ${pids.join(", ")}`);
      await sleep(Math.min(round * POLL_MS, SCAN_MS));
    }
  }
}

/** Small container images have no `ps`. Both lists omit zombies. */
function listFromProc(): ProcessInfo[] {
  const pids = unlessRefused(() => readdirSync("/proc"))?.map(Number) ?? [];
  return pids.filter(Number.isInteger).flatMap((pid) => {
    // The fields follow the program's name, which can contain any character.
    const fields = readSystemFile(`/proc/${pid}/stat`).split(") ").at(-1)?.split(" ") ?? [];
    const [, parent, group = 0] = fields.map(Number);
    if (parent === undefined || fields[0] === "Z") return [];
    const environment = (): string => readSystemFile(`/proc/${pid}/environ`);
    return { pid, parent, group, started: Number(fields[19]), environment };
  });
}

function listFromPs(): ProcessInfo[] {
  const options = { env: { LC_ALL: "C", TZ: "UTC" }, maxBuffer: Number.POSITIVE_INFINITY };
  const { stdout } = spawnSync(
    "ps",
    ["axeww", "-o", "pid,ppid,pgid,state,lstart,command"],
    options,
  );
  const rows = String(stdout).matchAll(/^ *(\d+) +(\d+) +(\d+) +[^Z ]+ +(.{24})(.*)$/gm);
  return [...rows].map((row) => {
    const [, pid = 0, parent = 0, group = 0] = row.map(Number);
    const started = Date.parse(`${row[4]} UTC`);
    return { pid, parent, group, started, environment: () => row[5] ?? "" };
  });
}
