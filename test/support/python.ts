/** Installs Python packages for tests into a virtual environment. */
import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";

const run = promisify(execFile);

/** Installs packages under `folder`. Returns null on success, or the reason for the failure. */
export async function installPython(folder: string, ...packages: string[]): Promise<string | null> {
  try {
    await run("python3", ["-m", "venv", join(folder, "venv")]);
    const install = ["-m", "pip", "install", "--quiet", "--retries=0"];
    await run(programIn(folder, "python"), [...install, ...packages]);
    return null;
  } catch {
    return "no Python with venv, or no registry of its packages";
  }
}

export function programIn(folder: string, name: string): string {
  return join(folder, "venv", "bin", name);
}
