/** Reads files and streams within a size limit, because a wrong file may be huge or endless. */
import { Buffer } from "node:buffer";
import { closeSync, openSync, readSync } from "node:fs";
import { InputError } from "./input-error.ts";

export const MIB = 1024 * 1024;
/** The default limit. It exceeds any configuration, certificate, key, value or transaction. */
const INPUT_BYTES_MAX = 64 * MIB;
const CHUNK_BYTES = 64 * 1024;

/** Throws InputError if `length` exceeds the limit. `source` names the input. */
export function checkSize(length: number, source: string, bytesMax = INPUT_BYTES_MAX): void {
  if (length <= bytesMax) return;
  throw new InputError(`${source} is larger than the limit of ${bytesMax / MIB} MiB`);
}

/** Reads a stream to its end. Rejects with InputError if it is too large. */
export async function readAll(stream: AsyncIterable<Uint8Array>, source: string): Promise<Buffer> {
  const chunks: Uint8Array[] = [];
  let length = 0;
  for await (const chunk of stream) {
    length += chunk.length;
    checkSize(length, source);
    chunks.push(chunk);
  }
  return Buffer.concat(chunks);
}

/** Reads a file, which may be a pipe or a device. Throws InputError. */
export function readFileBytes(path: string, source = path): Buffer {
  let file: number | undefined;
  try {
    file = openSync(path, "r");
    return readToEnd(file, source);
  } catch (cause) {
    if (cause instanceof InputError) throw cause;
    const { code, message } = cause as NodeJS.ErrnoException;
    const advice = code === "EACCES" ? "; make it readable by the user who runs Quorate" : "";
    throw new InputError(`cannot read ${source}: ${message}${advice}`, { cause });
  } finally {
    if (file !== undefined) closeSync(file);
  }
}

function readToEnd(file: number, source: string): Buffer {
  const buffer = Buffer.allocUnsafe(CHUNK_BYTES);
  const chunks: Buffer[] = [];
  let length = 0;
  for (let count = readSync(file, buffer); count > 0; count = readSync(file, buffer)) {
    length += count;
    checkSize(length, source);
    chunks.push(Buffer.from(buffer.subarray(0, count)));
  }
  return Buffer.concat(chunks);
}
