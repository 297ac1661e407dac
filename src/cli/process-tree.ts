/**
 * Finds the processes that a program has started.
 *
 * Node.js can create a process group only in a new session, which has no terminal. So processes are
 * found by their parents, and orphans by an ID in their environment.
 */
import { type ChildProcess, spawnSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import { readdirSync } from "node:fs";
import { constants } from "node:os";
import { readSystemFile, unlessRefused } from "../lib/node-system.ts";

interface ProcessInfo {
  readonly pid: number;
  readonly parent: number;
  readonly group: number;
  /** Orders processes by age, and tells a process from a later one with the same pid. */
  readonly started: number;
  readonly environment: () => string;
}

export class ProcessTree {
  readonly #id = randomUUID();
  /** The start time of each member in the last scan. It stays a member when its parent exits. */
  #seen = new Map<number, number>();
  /** The program needs these variables. They keep the IDs of enclosing commands. */
  readonly env = {
    QUORATE_RUN_IDS: `${process.env["QUORATE_RUN_IDS"] ?? ""} ${this.#id}`.trim(),
    // Tells `env -u QUORATE_RUN_IDS`, which exempts a process, from `env -i` and sudo.
    QUORATE_RUN: "1",
  };

  /**
   * Returns the running members, except those that `groupSignal` has reached when it was sent to
   * the group of this command. Parents come first, so that a script starts no next command.
   */
  scan(root: ChildProcess, groupSignal?: NodeJS.Signals): number[] {
    const isRunning = root.exitCode === null && root.signalCode === null;
    const members = new Set(isRunning && root.pid !== undefined ? [root.pid] : []);
    const all = process.platform === "linux" ? listFromProc() : listFromPs();
    const self = all.find(({ pid }) => pid === process.pid);
    const younger = all.filter(({ started }) => started >= (self?.started ?? 0));
    younger.sort((a, b) => a.started - b.started || a.pid - b.pid);
    const [seen, reached] = [new Map<number, number>(), new Set<number>()];
    for (const { pid, parent, group, started, environment } of younger) {
      const variables = environment();
      const isKin = members.has(parent) || this.#seen.get(pid) === started;
      if (!variables.includes(this.#id) && (!isKin || variables.includes("QUORATE_RUN="))) continue;
      members.add(pid);
      seen.set(pid, started);
      if (groupSignal && group === self?.group && !ignores(pid, groupSignal)) reached.add(pid);
    }
    if (self !== undefined) this.#seen = seen;
    return [...members].filter((pid) => !reached.has(pid));
  }
}

/** Only Linux tells which signals a process ignores. */
export function ignores(pid: number | undefined, signal: NodeJS.Signals): boolean {
  const [, mask = "0"] = /^SigIgn:.*(\w{4})$/m.exec(readSystemFile(`/proc/${pid}/status`)) ?? [];
  return (Number.parseInt(mask, 16) & (1 << (constants.signals[signal] - 1))) !== 0;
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
