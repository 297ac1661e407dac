/** A small private file system for one node, which can be filled or lose power. */
import { execFile } from "node:child_process";
import {
  closeSync,
  fsyncSync,
  mkdirSync,
  openSync,
  readFileSync,
  rmSync,
  statfsSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";

const run = promisify(execFile);

/**
 * Holds the log, the snapshots and a temporary copy of each, with room to spare. A node keeps 1/32
 * of the disk as history, which must hold all writes of a run.
 */
const SIZE = "768M";
/**
 * Runs EXT4_IOC_SHUTDOWN without flushing the journal, which discards unsynced data (ext4.h). An
 * fsync in flight may then report success, unlike in a real power cut. The script therefore stops
 * the processes first, and they must never be resumed.
 */
const CUT = `
import fcntl, os, signal, struct, sys, time
pids = [int(pid) for pid in sys.argv[1].split()]
files = [os.open(path, os.O_RDONLY) for path in sys.argv[2:]]
for pid in pids: os.kill(pid, signal.SIGSTOP)
end = time.monotonic() + 5
for pid in pids:
    while open(f"/proc/{pid}/stat").read().rpartition(")")[2].split()[0] not in "TZ":
        if time.monotonic() > end: sys.exit(f"{pid} does not stop")
for file in files: fcntl.ioctl(file, 0x8004587D, struct.pack("I", 2))
`;

/**
 * Returns why this machine cannot create volumes, or null if it can. Volumes need root, loop
 * devices and the ext4 tools.
 */
export async function volumesMissing(scratch: string): Promise<string | null> {
  let volume: Volume | null = null;
  try {
    volume = await Volume.make(join(scratch, "probe"));
    await volume.cutPower();
    await volume.restorePower();
    return null;
  } catch (error) {
    return (error as Error).message.split("\n")[0] ?? "volumes do not work here";
  } finally {
    await volume?.remove();
  }
}

/** ext4 in a file, mounted through a loop device. */
export class Volume {
  /** The node's data directory, initially empty. */
  readonly dataDir: string;
  readonly #image: string;
  readonly #mount: string;
  #isMounted = false;

  private constructor(path: string) {
    this.#image = `${path}.ext4`;
    this.#mount = path;
    this.dataDir = join(path, "data");
  }

  /** Rejects if the machine does not support volumes, or the user is not root. */
  static async make(path: string, size: string = SIZE): Promise<Volume> {
    const volume = new Volume(path);
    mkdirSync(path, { recursive: true });
    await run("truncate", ["-s", size, volume.#image]);
    await run("mkfs.ext4", ["-q", "-F", "-m", "0", volume.#image]);
    await volume.restorePower();
    return volume;
  }

  /** Stops these processes, and cuts the power of all these volumes at the same moment. */
  static async cutPowerOf(volumes: readonly Volume[], pids: readonly number[]): Promise<void> {
    const mounts = volumes.map((volume) => volume.#mount);
    await run("python3", ["-I", "-S", "-c", CUT, pids.join(" "), ...mounts]);
  }

  /** Blocks all further writes. Processes with open files must exit before `restorePower`. */
  async cutPower(): Promise<void> {
    await Volume.cutPowerOf([this], []);
  }

  /** Remounts the volume, which replays the journal as after a power cut. */
  async restorePower(): Promise<void> {
    await this.#unmount();
    await run("mount", ["-o", "loop", this.#image, this.#mount]);
    this.#isMounted = true;
  }

  /** Uses up all free space. */
  async fill(): Promise<void> {
    const { bavail, bsize } = statfsSync(this.#mount);
    await run("fallocate", ["-l", String(bavail * bsize), this.#ballast]).catch(() => {
      // Metadata took some of the space. The loop below writes until ENOSPC.
    });
    try {
      for (;;) writeFileSync(this.#ballast, Buffer.alloc(4096), { flag: "a" });
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== "ENOSPC") throw error;
    }
  }

  freeSpace(): void {
    rmSync(this.#ballast, { force: true });
    // Otherwise a power cut would bring the file back.
    const folder = openSync(this.#mount, "r");
    fsyncSync(folder);
    closeSync(folder);
  }

  /** Flushes the file system, and returns the bytes that its device has been sent so far. */
  async writtenBytes(): Promise<number> {
    await run("sync", ["--file-system", this.#mount]);
    const device = (await run("mountpoint", ["--fs-devno", this.#mount])).stdout.trim();
    const sectors = readFileSync(`/sys/dev/block/${device}/stat`, "utf8").trim().split(/\s+/)[6];
    return Number(sectors) * 512;
  }

  async remove(): Promise<void> {
    await this.#unmount();
    rmSync(this.#image);
  }

  async #unmount(): Promise<void> {
    if (!this.#isMounted) return;
    await run("umount", [this.#mount]);
    this.#isMounted = false;
  }

  get #ballast(): string {
    return join(this.#mount, "ballast");
  }
}
