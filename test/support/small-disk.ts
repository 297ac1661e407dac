/** Small file systems for disk-full tests. */
import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, rmSync, statfsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { temporaryDirectory } from "./cluster.ts";

const MIB = 1024 * 1024;
const FILLER_FILE = "something-else";

/** Whether this process can mount a file system, which requires root on Linux. */
export function canMount(): boolean {
  const path = temporaryDirectory();
  try {
    new SmallDisk(path, 1)[Symbol.dispose]();
    return true;
  } catch {
    return false;
  } finally {
    rmSync(path, { recursive: true });
  }
}

/** A file system in memory, mounted at `path`. */
export class SmallDisk {
  readonly #path: string;

  /** Throws if the mount fails. */
  constructor(path: string, mib: number) {
    this.#path = path;
    mkdirSync(path, { recursive: true });
    const options = `size=${mib}m,mode=0700`;
    execFileSync("mount", ["-t", "tmpfs", "-o", options, "tmpfs", path], { stdio: "pipe" });
  }

  get freeBytes(): number {
    const { bavail, bsize } = statfsSync(this.#path);
    return bavail * bsize;
  }

  /** Fills all free space with an unrelated file. */
  fill(): void {
    const file = join(this.#path, FILLER_FILE);
    for (let size = MIB; size >= 4096; size /= 2) {
      while (this.freeBytes >= size) writeFileSync(file, new Uint8Array(size), { flag: "a" });
    }
  }

  /** Removes the file that `fill` created. */
  clear(): void {
    rmSync(join(this.#path, FILLER_FILE), { force: true });
  }

  [Symbol.dispose](): void {
    if (existsSync(this.#path)) execFileSync("umount", ["--lazy", this.#path], { stdio: "pipe" });
  }
}
