/** Writes large output to standard output, or to a file that appears only when it is durable. */
import { fstatSync, lstatSync, statSync } from "node:fs";
import { type FileHandle, open, rename, rm, stat } from "node:fs/promises";
import { dirname } from "node:path";
import { syncDirectory } from "../../lib/files.nodejs.ts";
import { describeFsError } from "../../core/storage/files.nodejs.ts";
import { CommandError, EXIT } from "../exit.ts";

export type WriteChunk = (chunk: Uint8Array) => Promise<void>;

const STDOUT = 1;
/** Each write passes through the thread pool, which costs more than a copy of a small chunk. */
const WRITE_BYTES = 1024 * 1024;

/** Whether a command's report would end up in the data that it writes to this path. */
export function isStandardOutput(file: string): boolean {
  if (["/dev/stdout", "/dev/fd/1"].includes(file)) return true;
  try {
    // A regular file is replaced, and a device such as /dev/null keeps nothing.
    if (lstatSync(file).isFile()) return false;
    const [target, output] = [statSync(file), fstatSync(STDOUT)];
    return !target.isCharacterDevice() && target.dev === output.dev && target.ino === output.ino;
  } catch {
    return false; // The path is new, or writing to it will report the error.
  }
}

/**
 * Writes a temporary file, and renames it. A pipe or a device is written directly, as the rename
 * would replace it. Rejects with CommandError, or with the error of `produce`.
 */
export async function writeOutputFile<Result>(
  file: string,
  produce: (write: WriteChunk) => Promise<Result>,
): Promise<Result> {
  const isDirect = (await stat(file).catch(() => null))?.isFile() === false;
  const temporary = `${file}.${process.pid}.tmp`;
  // The file contains all data, so only its owner may read it.
  const handle = await withWriteErrors(file, () =>
    isDirect ? open(file, "w") : open(temporary, "wx", 0o600),
  );
  try {
    const writer = new BufferedWriter(handle);
    const result = await produce((chunk) => withWriteErrors(file, () => writer.write(chunk)));
    await withWriteErrors(file, async () => {
      await writer.flush();
      if (isDirect) return;
      await handle.sync();
      await rename(temporary, file);
      await syncDirectory(dirname(file));
    });
    return result;
  } finally {
    await handle.close();
    if (!isDirect) await rm(temporary, { force: true });
  }
}

/** Joins chunks into large writes. Each call must end before the next one begins. */
class BufferedWriter {
  readonly #handle: FileHandle;
  readonly #buffer = new Uint8Array(WRITE_BYTES);
  #length = 0;

  constructor(handle: FileHandle) {
    this.#handle = handle;
  }

  async write(chunk: Uint8Array): Promise<void> {
    for (let at = 0; at < chunk.length; ) {
      const part = chunk.subarray(at, at + WRITE_BYTES - this.#length);
      this.#buffer.set(part, this.#length);
      this.#length += part.length;
      at += part.length;
      if (this.#length === WRITE_BYTES) await this.flush();
    }
  }

  async flush(): Promise<void> {
    await this.#handle.writeFile(this.#buffer.subarray(0, this.#length));
    this.#length = 0;
  }
}

/**
 * Waits until the reader has taken the data, or rejects with the signal's reason. Write errors are
 * handled by `withSession`, which exits the process.
 */
export function writeStandardOutput(data: string | Uint8Array, signal: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    signal.throwIfAborted();
    const abort = () => reject(signal.reason as Error);
    signal.addEventListener("abort", abort);
    process.stdout.write(data, () => {
      signal.removeEventListener("abort", abort);
      resolve();
    });
  });
}

/** Runs a file operation, and converts its errors to CommandError. */
async function withWriteErrors<Result>(file: string, work: () => Promise<Result>): Promise<Result> {
  try {
    return await work();
  } catch (error) {
    throw new CommandError(`cannot write ${file}: ${describeFsError(error)}`, EXIT.failed);
  }
}
