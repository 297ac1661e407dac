/** Sets the name under which `ps` and `pgrep` find this process. */
import { writeFileSync } from "node:fs";

/** Sets the process title to `name`, followed by the arguments. */
export function setProcessName(name: string, args: readonly string[]): void {
  // The command line of the single executable is already the one that was typed.
  const isExecutable = process.getBuiltinModule("node:sea").isSea();
  if (!isExecutable) process.title = [name, ...args].join(" ");
  try {
    // Linux keeps the short name separately, and the title sets it to its first 15 characters.
    writeFileSync("/proc/self/comm", name);
  } catch {
    // Other systems have no such file, and a sandbox may protect it.
  }
}
