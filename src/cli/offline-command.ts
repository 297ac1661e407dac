/** Runs the commands that read or write a data directory themselves, without a server. */
import { CommandError, EXIT } from "./exit.ts";
import { Output, type OutputFlags } from "./output.ts";
import { exitOnOutputError } from "./session.ts";
import { withLocalTimes } from "./times.ts";
import { StorageError } from "../core/storage/storage-error.ts";
import { OperatorError } from "../lib/operator-error.ts";

/** Runs `work`, and converts startup and storage errors to CommandError. */
export async function runOffline(
  flags: OutputFlags,
  work: (output: Output) => Promise<void>,
): Promise<void> {
  process.stdout.on("error", (error) => exitOnOutputError(error, "read"));
  try {
    await work(new Output(process.stdout, flags.output));
  } catch (error) {
    if (!(error instanceof OperatorError || error instanceof StorageError)) throw error;
    throw new CommandError(withLocalTimes(error.message), EXIT.failed, { cause: error });
  }
}
