/**
 * Lets a process that holds the data use all memory of its machine or container.
 *
 * V8 limits its heap to 4 GiB at most, and reads that limit only when it starts. So the process
 * replaces itself by one with a higher limit. It keeps its id, its arguments and its standard
 * streams: supervisors and signals notice nothing. This file imports no other one, as all that is
 * loaded before is loaded twice.
 */
import { totalmem } from "node:os";
import { basename } from "node:path";
import { getHeapStatistics } from "node:v8";

const MIB = 1024 * 1024;
/** The commands that build a state in memory. */
const COMMANDS = new Set(["serve", "etcd", "restore", "recover", "inspect", "etcd-snapshot"]);
/** Options by which the operator limits the heap. */
const HEAP_OPTION = /--max[-_](old[-_]space|heap)[-_]size/;
/** The new process would lack a debugger that is attached, and most open files. */
const NOT_INHERITED = /--inspect|\/dev\/fd\/|\/proc\/self\/fd\//;
/**
 * Makes the GNU C library map each slab of values by itself, and so return it to the system when it
 * is freed. By default it would soon put them among small blocks, where their memory stays in use.
 * It would also give each helper thread an arena of its own, which keeps free memory too.
 */
const ALLOCATOR = {
  MALLOC_MMAP_THRESHOLD_: String(MIB),
  MALLOC_TRIM_THRESHOLD_: String(16 * MIB),
  MALLOC_ARENA_MAX: "2",
};

/**
 * From this size of the machine, V8 would give new objects more memory than requests need: 48 MiB
 * less costs no measurable processor time, even with a thousand requests in progress.
 */
const LARGE_MACHINE_BYTES = 4096 * MIB;
const SMALL_YOUNG_GENERATION = "--max-semi-space-size=16";

/** What decides whether a process is replaced. */
export interface Launch {
  /** The names that the program was called by. */
  readonly names: readonly string[];
  /** The arguments of the program, and the options of Node.js before them. */
  readonly args: readonly string[];
  readonly execArgv: readonly string[];
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly heapLimitBytes: number;
  readonly machineBytes: number;
}

/** The memory of the machine, or the limit of the control group if that is less. */
export function machineBytes(): number {
  const container = process.constrainedMemory();
  return container > 0 ? Math.min(container, totalmem()) : totalmem();
}

/** Of the global options, these commands have only --output, which may precede them. */
function commandIn(args: readonly string[]): string | undefined {
  return args.find((arg) => !/^(-o.*|--output(=.*)?|table|json|raw)$/.test(arg));
}

/** The environment for the new process; null: the present one is to stay. */
export function environmentFor(launch: Launch): Launch["env"] | null {
  const { names, args, execArgv, env } = launch;
  const isNamedEtcd = names.some((name) => /^etcd(\.js)?$/.test(basename(name)));
  if (!isNamedEtcd && !COMMANDS.has(commandIn(args) ?? "")) return null;
  const options = env["NODE_OPTIONS"] ?? "";
  if ([options, ...execArgv].some((text) => HEAP_OPTION.test(text))) return null;
  if (launch.heapLimitBytes >= launch.machineBytes) return null;
  const texts = [...args, ...execArgv, ...Object.values(env)];
  if (texts.some((text) => NOT_INHERITED.test(text ?? ""))) return null;
  // The single executable takes options of Node.js only from the environment.
  const limit = `--max-old-space-size=${Math.floor(launch.machineBytes / MIB)}`;
  const young = launch.machineBytes >= LARGE_MACHINE_BYTES ? SMALL_YOUNG_GENERATION : "";
  // Later options win.
  return { ...ALLOCATOR, ...env, NODE_OPTIONS: [young, options, limit].filter(Boolean).join(" ") };
}

/**
 * Replaces this process if it needs a larger heap, so it must be called before anything is read or
 * opened. Where that is impossible the process continues, and its default quota follows its heap.
 */
export function ensureHeapLimit(): void {
  // Windows has no such call, and a channel to the parent would close.
  if (process.execve === undefined || process.send !== undefined) return;
  const { argv0, execArgv, execPath } = process;
  const [, script = "", ...args] = process.argv;
  const env = environmentFor({
    names: [argv0, script],
    args,
    execArgv,
    env: process.env,
    heapLimitBytes: getHeapStatistics().heap_size_limit,
    machineBytes: machineBytes(),
  });
  if (env === null) return;
  const isExecutable = process.getBuiltinModule("node:sea").isSea();
  try {
    process.execve(execPath, [argv0, ...(isExecutable ? [] : [...execArgv, script]), ...args], env);
  } catch {
    // The platform or the permission model of Node.js forbids it.
  }
}
