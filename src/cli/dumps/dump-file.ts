/** Opens a file to import, and checks all of it before the first key is written. */
import { createReadStream, statSync } from "node:fs";
import { Readable } from "node:stream";
import { InputError } from "../../lib/node-text.ts";
import { CommandError, EXIT } from "../exit.ts";
import { isStandardInput, standardInput } from "../input.ts";
import type { DumpReader, DumpEntry } from "./dump-entry.ts";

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
  async function* pass(): AsyncGenerator<DumpEntry> {
    try {
      yield* read(open(), isStandardInput(file) ? "standard input" : file);
    } catch (error) {
      throw commandError(file, error);
    }
  }
  for await (const _ of pass());
  return pass();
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
