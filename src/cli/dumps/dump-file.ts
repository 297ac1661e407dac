/** Opens a file to import, and checks all of it before the first key is written. */
import { Buffer } from "node:buffer";
import { createReadStream, statSync } from "node:fs";
import { pipeline, Readable } from "node:stream";
import { createGunzip } from "node:zlib";
import { InputError } from "../../lib/input-error.ts";
import { CommandError, EXIT } from "../exit.ts";
import { isStandardInput, standardInput } from "../input.ts";
import type { DumpReader, DumpEntry } from "./dump-entry.ts";

/** The first bytes of compressed files, in hexadecimal. Only gzip is read. */
const GZIP = "1f8b";
const OTHER_COMPRESSIONS = { zstd: "28b52ffd", xz: "fd377a58", bzip2: "425a68", zip: "504b0304" };
const SIGNATURE_BYTES = 4;

/**
 * Reads the file once to check it, and returns a second pass over its keys. Only a pipe, which
 * cannot be read twice, is kept in memory. Rejects with CommandError.
 */
export async function openValidatedDump(
  file: string,
  read: DumpReader,
): Promise<AsyncIterable<DumpEntry>> {
  const open = await reopenable(file).catch((error: unknown) => {
    throw commandError(file, error);
  });
  const source = isStandardInput(file) ? "standard input" : file;
  async function* pass(): AsyncGenerator<DumpEntry> {
    try {
      yield* read(await decompressed(open, source), source);
    } catch (error) {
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

async function reopenable(file: string): Promise<() => AsyncIterable<Uint8Array>> {
  const isStdin = isStandardInput(file);
  if (!isStdin && statSync(file).isFile()) return () => createReadStream(file);
  const chunks: Uint8Array[] = [];
  for await (const chunk of isStdin ? standardInput() : createReadStream(file)) chunks.push(chunk);
  return () => Readable.from(chunks);
}

function commandError(file: string, error: unknown): unknown {
  if (error instanceof InputError) return new CommandError(error.message, EXIT.failed);
  const { syscall, message } = error as NodeJS.ErrnoException;
  if (syscall === undefined) return error;
  return new CommandError(`cannot read ${file}: ${message}`, EXIT.failed);
}
