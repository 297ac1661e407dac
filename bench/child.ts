/** Starts helper servers as separate processes, and reads the resource use of a process. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";

/** The unit of `/proc/<pid>/stat`, which is the same on every Linux that Node.js supports. */
const TICKS_PER_SECOND = 100;

/** Starts a program in this folder that prints its URL as its first line. */
export async function startServer(file: string): Promise<{ url: string; child: ChildProcess }> {
  const child = spawn(process.execPath, [join(import.meta.dirname, file)]);
  if (child.stdout === null) throw new Error("no pipe");
  const [url] = (await once(createInterface(child.stdout), "line")) as [string];
  return { url, child };
}

/** The CPU time that a process has used since its start, in seconds. */
export function cpuSeconds(pid: number): number {
  return secondsInStat(pid, 11);
}

/** The CPU time of all children of this process that have exited, in seconds. */
export function childrenCpuSeconds(): number {
  return secondsInStat(process.pid, 13);
}

/** Adds a user time and the system time after it. `at` counts from the field after the name. */
function secondsInStat(pid: number, at: number): number {
  // The process name, in parentheses, may contain spaces.
  const fields = readFileSync(`/proc/${pid}/stat`, "utf8").split(") ").at(-1)?.split(" ") ?? [];
  const [user, system] = [fields[at], fields[at + 1]];
  return (Number(user) + Number(system)) / TICKS_PER_SECOND;
}
