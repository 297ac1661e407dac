/** Runs the commands that read or write a data directory themselves, without a server. */
import { Output, type OutputFlags } from "./output/output.ts";
import { exitOnOutputError } from "./session.ts";

export function runOffline(
  flags: OutputFlags,
  work: (output: Output) => Promise<void>,
): Promise<void> {
  process.stdout.on("error", (error) => exitOnOutputError(error, "read"));
  return work(new Output(process.stdout, flags.output));
}

/**
 * Waits for code that builds a state in memory, and then tunes V8 as a node does. With its
 * defaults, V8 collects garbage several times as often. The code comes first, because V8 ignores
 * its compile cache once the flags have changed.
 */
export async function withTunedHeap<Module>(loading: Promise<Module>): Promise<Module> {
  const [loaded, { setV8Flags }] = await Promise.all([
    loading,
    import("../server/process/v8-flags.ts"),
  ]);
  setV8Flags();
  return loaded;
}
