/**
 * `quorate backup`: saves the whole state to a file or to standard output. The file appears only if
 * the backup is complete. On standard output, only the exit code reports completeness.
 */
import type { Command } from "commander";
import { CommandError, EXIT, EXIT_CODES, interruptible } from "../exit.ts";
import type { Output } from "../output/output.ts";
import {
  isStandardOutput,
  type WriteChunk,
  writeOutputFile,
  writeStandardOutput,
} from "../output/output-file.ts";
import { Progress } from "../output/progress.ts";
import { type CommonOptions, type Session, withCommonOptions, withSession } from "../session.ts";
import { formatSize } from "../output/units.ts";
import type { Backup } from "../../client/index.ts";
import { MalformedError } from "../../lib/bytes.ts";

const NOTES = `
Writes continue during the backup, and are not included. The data is verified before the file gets
its name. --timeout limits only the wait for the first byte. To use it, see quorate restore.

Examples:
  quorate backup monday.backup
  quorate backup - | gzip > monday.backup.gz
${EXIT_CODES}`;

export function addBackupCommand(program: Command): void {
  const command = program
    .command("backup")
    .description("Save a backup of the whole state at one revision.")
    .argument(
      "<file>",
      "the output file, replaced only when the backup is complete; - is standard output",
    );
  withCommonOptions(command)
    .addHelpText("after", NOTES)
    .action((file: string, flags: CommonOptions) => {
      if (["list", "ls", "verify", "status"].includes(file)) {
        const advice = `to save a backup under that name, write ./${file}`;
        const text = `to list or verify backups, use quorate inspect; ${advice}`;
        throw new CommandError(text, EXIT.usage);
      }
      const isStdout = file === "-" || isStandardOutput(file);
      if (isStdout && process.stdout.isTTY) {
        const text = "cannot write a backup to a terminal: specify a file, or use a pipe";
        throw new CommandError(text, EXIT.usage);
      }
      return withSession(flags, "copy", (session) => {
        return interruptible((signal) => {
          return isStdout ? print(session, signal) : backUp(session, file, signal);
        });
      });
    });
}

/** Writes the backup to standard output. Rejects with CommandError or QuorateError. */
async function print({ client, output }: Session, signal: AbortSignal): Promise<void> {
  const write = (chunk: Uint8Array) => writeStandardOutput(chunk, signal);
  await receive(await client.backup({ signal }), { write, output });
}

/** Writes the backup to a file. Rejects with CommandError or QuorateError. */
async function backUp(
  { client, output }: Session,
  file: string,
  signal: AbortSignal,
): Promise<void> {
  const { revision, node, bytes } = await writeOutputFile(file, async (write) => {
    const backup = await client.backup({ signal });
    return { ...backup, bytes: await receive(backup, { write, output }) };
  });
  output.print(`${file} has revision ${revision}, from ${node}: ${formatSize(bytes)}`, {
    file,
    revision,
    bytes,
    node,
  });
}

interface Destination {
  readonly write: WriteChunk;
  readonly output: Output;
}

/** Writes the backup while verifying its format and checksums. Returns its size in bytes. */
async function receive(
  { bytes: chunks, node }: Backup,
  { write, output }: Destination,
): Promise<number> {
  // Imported here, as the other commands start faster without it.
  const { SnapshotScanner } = await import("../../core/storage/snapshot-format.ts");
  const scanner = new SnapshotScanner();
  const progress = new Progress(output);
  let bytes = 0;
  try {
    for await (const chunk of chunks) {
      scanner.push(chunk);
      await write(chunk);
      bytes += chunk.length;
      progress.show(`${formatSize(bytes)} received`);
    }
    scanner.finish();
    return bytes;
  } catch (error) {
    if (!(error instanceof MalformedError)) throw error;
    const text = `the backup from ${node} is incomplete or damaged (${error.message}): try again`;
    throw new CommandError(text, EXIT.failed);
  } finally {
    progress.end();
  }
}
