/**
 * Fits V8's heap and glibc's allocator to the machine or container, and sizes libuv's thread pool.
 *
 * All can only be set at startup, and V8's default limit is at most 4 GiB. The process therefore
 * re-executes itself with `execve`, which keeps its pid, arguments and standard streams. This file
 * imports little, because everything loaded before the `execve` is loaded twice.
 *
 * It also cannot re-execute itself if an argument or a variable contains `/dev/fd/`, and may be
 * unable to if its executable has capabilities from `setcap`.
 */
import { accessSync, constants } from "node:fs";
import { totalmem } from "node:os";
import { basename } from "node:path";
import { getHeapStatistics } from "node:v8";
import { cgroupReader, readSystemFile, unlessRefused } from "../../lib/system.nodejs.ts";

const MIB = 1024 * 1024;
/** The commands that build a state in memory. */
const COMMANDS = new Set(["serve", "etcd", "restore", "recover", "inspect", "etcd-snapshot"]);
/** Options by which the operator limits the heap. */
const HEAP_OPTION = /--max[-_](old[-_]space|heap)[-_]size/;
/**
 * An attached debugger and inherited file descriptors would not survive `execve`. A pending SIGPROF
 * of the CPU profiler would kill the new process.
 */
const NOT_INHERITED = /--inspect|--cpu-prof|\/dev\/fd\/|\/proc\/self\/fd\//;
/**
 * The last arguments of a re-executed process. A variable would not do, because the loader or a
 * preloaded module can remove it. Empty arguments do not change what `ps` and `pgrep` show.
 */
const REEXEC_MARKER = ["", ""];
/**
 * Makes glibc allocate each slab of values with mmap, so that freed slabs return to the operating
 * system. By default, glibc soon moves such allocations to its heap, which keeps freed memory. The
 * arena limit stops each helper thread from keeping free memory of its own. With little memory,
 * smaller buffers are mapped too.
 */
function allocatorSettings(machineBytes: number): LaunchContext["env"] {
  const mappedBytes = machineBytes < SMALL_MACHINE_BYTES ? 32 * 1024 : MIB;
  return {
    MALLOC_MMAP_THRESHOLD_: String(mappedBytes),
    MALLOC_TRIM_THRESHOLD_: String(Math.floor(Math.min(machineBytes / 64, 16 * MIB))),
    MALLOC_ARENA_MAX: "2",
  };
}
/**
 * libuv lets DNS lookups use half of its threads. With the default of four, two slow names would
 * delay every other lookup.
 */
const THREAD_POOL = { UV_THREADPOOL_SIZE: "16" };

/** A larger young generation saves no measurable CPU time, even with 1,000 open requests. */
const SEMI_SPACE_MIB = 16;
/** Below this size, the young generation shrinks in proportion to the memory. */
const LARGE_MACHINE_BYTES = 2048 * MIB;
/** Below this size, the gaps in glibc's heap matter more than the time that mmap takes. */
const SMALL_MACHINE_BYTES = 1024 * MIB;

/** The inputs that decide whether the process re-executes itself. */
export interface LaunchContext {
  /** The names under which the program was invoked: `argv0` and the script path. */
  readonly names: readonly string[];
  /** The arguments of the program, and the options of Node.js before them. */
  readonly args: readonly string[];
  readonly execArgv: readonly string[];
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly machineBytes: number;
}

let machineBytes: number | undefined;

/** The memory that this process had when it started. The heap limit cannot follow a change. */
export function machineMemoryBytes(): number {
  return (machineBytes ??= readMemoryLimit());
}

/** The memory of the machine, or the lowest limit of the control groups if that is less. */
export function readMemoryLimit(read = readSystemFile): number {
  const inGroups = cgroupReader(read);
  const ofV1 = (file: string): number[] => inGroups("memory", file).map(Number);
  const ofV2 = (file: string): number[] => inGroups("", file).map(Number);
  // Node.js reads only the innermost group, and takes a reservation of cgroup v1 for a limit.
  const own = unlessRefused(() => process.constrainedMemory()) ?? 0;
  const limits = [
    unlessRefused(totalmem) ?? 0,
    ofV1("memory.soft_limit_in_bytes").includes(own) ? 0 : own,
    ...ofV1("memory.limit_in_bytes"),
    ...["memory.max", "memory.high"].flatMap(ofV2),
  ].filter((bytes) => bytes > 0);
  return limits.length > 0 ? Math.min(...limits) : getHeapStatistics().heap_size_limit;
}

/** Skips `--output`, the only global option that these commands take. */
function buildsState({ names, args }: Pick<LaunchContext, "names" | "args">): boolean {
  const command = args.find((arg) => !/^(-o.*|--output(=.*)?|table|json|raw)$/.test(arg));
  return COMMANDS.has(command ?? "") || names.some((name) => /^etcd(\.js)?$/.test(basename(name)));
}

/** Returns the environment for the new process, or null if no `execve` is needed or safe. */
export function reexecEnvironment(launch: LaunchContext): LaunchContext["env"] | null {
  const { args, execArgv, env } = launch;
  if (!buildsState(launch)) return null;
  const texts = [...args, ...execArgv, ...Object.values(env)];
  if (texts.some((text) => NOT_INHERITED.test(text ?? ""))) return null;
  const defaults = { ...THREAD_POOL, ...allocatorSettings(launch.machineBytes) };
  const wanted: LaunchContext["env"] = { ...defaults, ...withFittingHeap(launch) };
  return Object.keys(wanted).every((name) => wanted[name] === env[name]) ? null : wanted;
}

/** Sizes the heap for the memory, unless the operator has limited it. */
function withFittingHeap({ execArgv, env, machineBytes }: LaunchContext): LaunchContext["env"] {
  const options = env["NODE_OPTIONS"] ?? "";
  if ([options, ...execArgv].some((text) => HEAP_OPTION.test(text))) return env;
  const limit = `--max-old-space-size=${Math.floor(machineBytes / MIB)}`;
  const share = Math.min(machineBytes / LARGE_MACHINE_BYTES, 1);
  const young = `--max-semi-space-size=${Math.ceil(share * SEMI_SPACE_MIB)}`;
  // Later options win.
  return { ...env, NODE_OPTIONS: [young, options, limit].filter(Boolean).join(" ") };
}

type Reexec = Pick<LaunchContext, "args" | "env">;

function scriptReexec(launch: LaunchContext, script: string): Reexec | null {
  const env = reexecEnvironment(launch);
  return env && { args: [...launch.execArgv, script, ...launch.args], env };
}

/** The single executable ignores NODE_OPTIONS, and takes the same text from an argument. */
function executableReexec(launch: LaunchContext): Reexec | null {
  const { NODE_OPTIONS: _, ...others } = launch.env;
  const wanted = reexecEnvironment({ ...launch, env: others });
  if (wanted === null) return null;
  const { NODE_OPTIONS: heap = "", ...settings } = wanted;
  const given = launch.execArgv.map((option) => `"${option.replace(/["\\]/g, "\\$&")}"`);
  const flag = `--node-options=${[heap, ...given].join(" ").trim()}`;
  // The flag comes late, so that `pgrep -f` still finds the command as it was typed.
  const dashes = launch.args.indexOf("--");
  const args = launch.args.toSpliced(dashes === -1 ? launch.args.length : dashes, 0, flag);
  return { args, env: { ...launch.env, ...settings } };
}

export function isSingleExecutable(): boolean {
  return process.getBuiltinModule("node:sea").isSea();
}

/**
 * Re-executes this process at most once. Call it before anything is read or opened. If a setting
 * cannot be applied, the process continues without it, and its default quota fits its heap.
 */
export function ensureHeapLimit(beforeExec: () => void): void {
  // Windows has no `execve`, and an IPC channel to the parent would be closed.
  if (process.execve === undefined || process.send !== undefined) return;
  const { argv0, execArgv, execPath } = process;
  const [, script = "", ...args] = process.argv;
  const launch = { names: [argv0, script], args, execArgv, env: process.env };
  if (!buildsState(launch)) return;
  if (REEXEC_MARKER.every((arg, at) => args.at(at - REEXEC_MARKER.length) === arg)) {
    process.argv.length -= REEXEC_MARKER.length;
    return;
  }
  const context = { ...launch, machineBytes: machineMemoryBytes() };
  const next = isSingleExecutable() ? executableReexec(context) : scriptReexec(context, script);
  if (next === null) return;
  beforeExec();
  try {
    // Node.js 22 aborts if `execve` fails, as it does after an upgrade has removed the file.
    accessSync(execPath, constants.X_OK);
    process.execve(execPath, [argv0, ...next.args, ...REEXEC_MARKER], next.env);
  } catch {
    // The platform or the permission model of Node.js forbids it.
  }
}
