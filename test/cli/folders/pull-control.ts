/** Starts commands whose order of steps a test decides, so that no result depends on timing. */
import { existsSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { until } from "../../support/until.ts";
import type { CliFixture } from "../fixture.ts";
import type { Result, RunOptions } from "../run.ts";

/** The options that load a file of this folder into a command. */
export function preloading(file: string, env: Record<string, string>): RunOptions {
  return { env: { ...env, NODE_OPTIONS: `--import=${new URL(file, import.meta.url).href}` } };
}

/** Runs a command for a number of changes of the file system. The result runs it to its end. */
export async function pausedAfter(
  cli: CliFixture,
  changes: number,
  args: readonly string[],
): Promise<() => Promise<Result>> {
  const gate = join(temporaryFolder(), "gate");
  const env = { TEST_GATE: gate, TEST_PAUSE_AT: String(changes) };
  const { ended } = cli.start(args, preloading("fake-pause.ts", env));
  let hasEnded = false;
  void ended.then(() => (hasEnded = true));
  await until("the command pauses or ends", () => hasEnded || existsSync(gate));
  return () => {
    rmSync(gate, { force: true });
    return ended;
  };
}

/** Starts a command for which no time passes during the work of `inNoTime`. */
export function withStoppableTimers(cli: CliFixture, args: readonly string[]) {
  const gate = join(temporaryFolder(), "gate");
  const command = cli.start(args, preloading("fake-timers.ts", { TEST_GATE: gate }));
  const inNoTime = async (work: () => Promise<void>): Promise<void> => {
    writeFileSync(gate, "");
    await work();
    rmSync(gate);
  };
  return { command, inNoTime };
}
