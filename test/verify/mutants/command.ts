/** Runs a child process with a timeout. */
import { spawn } from "node:child_process";

export interface CommandOptions {
  readonly cwd: string;
  readonly timeoutMs: number;
}

export interface CommandResult {
  /** The exit code, or null if the process was killed, as on a timeout. */
  readonly code: number | null;
  readonly output: string;
  readonly seconds: number;
}

/** Only this many characters at the end of the output are kept, since errors come last. */
const OUTPUT_MAX = 4 * 1024 * 1024;

const running = new Set<() => void>();

/** Kills all running commands. */
export function killAll(): void {
  for (const kill of running) kill();
}

/** Resolves when the process and its children have exited. */
export function run(
  command: string,
  args: readonly string[],
  { cwd, timeoutMs }: CommandOptions,
): Promise<CommandResult> {
  const startedAt = performance.now();
  // The release check sets this variable, which would redirect the report of each test run.
  const env = { ...process.env, TEST_REPORT: undefined };
  // A separate process group lets one signal also kill the children.
  const child = spawn(command, args, {
    cwd,
    env,
    detached: true,
    stdio: ["ignore", "pipe", "pipe"],
  });
  const kill = () => {
    if (child.pid !== undefined) process.kill(-child.pid, "SIGKILL");
  };
  let output = "";
  const keep = (text: string) => {
    output = (output + text).slice(-OUTPUT_MAX);
  };
  child.stdout.setEncoding("utf8").on("data", keep);
  child.stderr.setEncoding("utf8").on("data", keep);
  return new Promise((resolve, reject) => {
    running.add(kill);
    const timer = setTimeout(kill, timeoutMs);
    const end = () => {
      clearTimeout(timer);
      running.delete(kill);
    };
    child.once("error", (error) => {
      end();
      reject(error);
    });
    child.once("close", (code) => {
      end();
      resolve({ code, output, seconds: (performance.now() - startedAt) / 1_000 });
    });
  });
}
