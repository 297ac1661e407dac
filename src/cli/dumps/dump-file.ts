/** Opens a file to import, and checks all of it before the first key is written. */
import { Buffer } from "node:buffer";
import { createReadStream, statSync } from "node:fs";
import { pipeline, type Readable } from "node:stream";
import { createGunzip } from "node:zlib";
import { InputError } from "../../lib/input-error.ts";
import { checkSize, MIB } from "../../lib/read-input.nodejs.ts";
import { CommandError, EXIT } from "../exit.ts";
import { isStandardInput, standardInput } from "../arguments/input.ts";
import type { DumpEntries, DumpReader } from "./dump-entry.ts";

/** The first bytes of compressed files, in hexadecimal. Only gzip is read. */
const GZIP = "1f8b";
const OTHER_COMPRESSIONS = { zstd: "28b52ffd", xz: "fd377a58", bzip2: "425a68", zip: "504b0304" };
const SIGNATURE_BYTES = 4;
/** The limit for input from a pipe or a device, which is kept in memory. */
const PIPE_BYTES_MAX = 4096 * MIB;

/**
 * Reads the file once to check it, and returns a second pass over its keys. Only a pipe, which
 * cannot be read twice, is kept in memory. Rejects with CommandError.
 */
export async function openValidatedDump(file: string, read: DumpReader): Promise<DumpEntries> {
  const source = isStandardInput(file) ? "standard input" : file;
  let pipe: Readable | null;
  try {
    pipe = openPipe(file);
  } catch (error) {
    throw commandError(file, error);
  }
  const open = pipe === null ? () => createReadStream(file) : replayable(pipe, source);
  async function* pass(): DumpEntries {
    try {
      yield* read(await decompressed(open, source), source);
      // The writer would fail if the pipe were closed before its end.
      if (pipe !== null) for await (const _ of open());
    } catch (error) {
      pipe?.destroy();
      throw commandError(file, error);
    }
  }
  for await (const _ of pass());
  return pass();
}

async function decompressed(
  open: () => AsyncIterable<Uint8Array>,
  source: string,
): Promise<AsyncIterable<Uint8Array>> {
  let start = "";
  for await (const chunk of open()) {
    start += Buffer.from(chunk.subarray(0, SIGNATURE_BYTES)).toString("hex");
    if (start.length >= 2 * SIGNATURE_BYTES) break;
  }
  if (start.startsWith(GZIP)) return gunzipped(open(), source);
  const [name] = Object.entries(OTHER_COMPRESSIONS).find(([, hex]) => start.startsWith(hex)) ?? [];
  if (name === undefined) return open();
  throw new InputError(`${source} is compressed with ${name}: decompress it first`);
}

async function* gunzipped(
  bytes: AsyncIterable<Uint8Array>,
  source: string,
): AsyncGenerator<Uint8Array> {
  try {
    // An error of either stream is thrown by the iteration.
    yield* pipeline(bytes, createGunzip(), () => {});
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    if (code?.startsWith("Z_") !== true) throw error;
    throw new InputError(`${source} is a gzip file that is cut off or damaged: ${message}`);
  }
}

/** Returns null for a regular file. */
function openPipe(file: string): Readable | null {
  if (isStandardInput(file)) return standardInput();
  return statSync(file).isFile() ? null : createReadStream(file);
}

/** Reads the pipe only on demand, so that wrong input is refused before it fills the memory. */
function replayable(pipe: Readable, source: string): () => AsyncIterable<Uint8Array> {
  const rest: AsyncIterator<Uint8Array> = pipe[Symbol.asyncIterator]();
  const chunks: Promise<IteratorResult<Uint8Array>>[] = [];
  return async function* () {
    for (let at = 0, length = 0; ; at++) {
      const next = await (chunks[at] ??= rest.next());
      if (next.done === true) return;
      length += next.value.length;
      checkSize(length, `${source}, which is not a regular file,`, PIPE_BYTES_MAX);
      yield next.value;
    }
  };
}

function commandError(file: string, error: unknown): unknown {
  if (error instanceof InputError) return new CommandError(error.message, EXIT.failed);
  const { syscall, message } = error as NodeJS.ErrnoException;
  if (syscall === undefined) return error;
  return new CommandError(`cannot read ${file}: ${message}`, EXIT.failed);
}
