/** Runs the commands that read or write a data directory themselves, without a server. */
import { Output, type OutputFlags } from "./output.ts";
import { exitOnOutputError } from "./session.ts";

export function runOffline(
  flags: OutputFlags,
  work: (output: Output) => Promise<void>,
): Promise<void> {
  process.stdout.on("error", (error) => exitOnOutputError(error, "read"));
  return work(new Output(process.stdout, flags.output));
}
