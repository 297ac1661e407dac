/** Gives a child process the heap, allocator and thread pool settings of production. */
import { machineMemoryBytes, reexecEnvironment } from "../../src/server/process/heap-limit.ts";

/**
 * Returns the environment with which the program would re-execute itself. It does not do that if it
 * has an IPC channel, so its parent must pass this environment. Settings in `env` take precedence.
 */
export function productionEnv(
  program: string,
  args: readonly string[],
  env: NodeJS.ProcessEnv,
): NodeJS.ProcessEnv {
  const machineBytes = machineMemoryBytes();
  return reexecEnvironment({ names: [program], args, execArgv: [], env, machineBytes }) ?? env;
}
