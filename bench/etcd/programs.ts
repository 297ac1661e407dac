/** Finds or builds the servers and the load programs, or says how to get them. */
import { execFileSync } from "node:child_process";
import { hash } from "node:crypto";
import {
  accessSync,
  constants,
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { delimiter, join, resolve } from "node:path";

/** The etcd version to build if none is installed. */
const VERSION = "v3.7.4";
const ROOT = join(import.meta.dirname, "../..");
const CACHE = join(ROOT, "node_modules/.cache/etcd", VERSION);
const LOAD_SOURCE = join(import.meta.dirname, "load");

/** The built program, which starts faster than the source. `PROGRAM` names another build. */
export const QUORATE_PROGRAM = resolve(process.env["PROGRAM"] || join(ROOT, "dist/quorate.js"));

interface GoProgram {
  readonly package: string;
  readonly module: string;
}

const GO_PROGRAMS = {
  etcd: { package: "go.etcd.io/etcd/server/v3", module: `go.etcd.io/etcd/server/v3@${VERSION}` },
  etcdctl: {
    package: "go.etcd.io/etcd/etcdctl/v3",
    module: `go.etcd.io/etcd/etcdctl/v3@${VERSION}`,
  },
  // The benchmark tool is released less often than the server.
  benchmark: {
    package: "go.etcd.io/etcd/v3/tools/benchmark",
    module: "go.etcd.io/etcd/v3@v3.7.3",
  },
  load: { package: ".", module: `go.etcd.io/etcd/client/v3@${VERSION}` },
} as const satisfies Record<string, GoProgram>;

/**
 * The path of a program: in the folder that `ETCD` names, in PATH, or built once from its Go
 * module. Throws an Error that says what to install.
 */
export function programOf(name: keyof typeof GO_PROGRAMS): string {
  const isOwn = name === "load";
  const file = isOwn ? `load-${loadVersion()}` : name;
  const found = search(file, [process.env["ETCD"] ?? "", CACHE]);
  if (found !== null) return found;
  if (!isInstalled("go")) {
    const other = isOwn ? "" : ", or set ETCD to the folder that has it";
    throw new Error(`cannot build the program ${name}: install Go 1.26${other}`);
  }
  process.stderr.write(`building the program ${name}: this takes a minute, once\n`);
  return build(file, GO_PROGRAMS[name]);
}

/** Builds what is missing, so that no compiler runs during a measurement. */
export function prepareAll(
  names: readonly (keyof typeof GO_PROGRAMS)[] = ["etcd", "benchmark", "load"],
): void {
  for (const name of names) programOf(name);
  execFileSync(process.execPath, [join(ROOT, "dev/build/main.ts")], { stdio: "inherit" });
}

/** Asks the servers for their versions, because an installed etcd can differ from `VERSION`. */
export function serverVersions(): string {
  const versions = [
    `Quorate ${versionOf(process.execPath, QUORATE_PROGRAM)} on Node.js ${process.versions.node}`,
    `etcd ${versionOf(programOf("etcd"))}`,
    ...(isInstalled("consul") ? [`Consul ${versionOf("consul")}`] : []),
  ];
  return versions.join(", ");
}

function versionOf(program: string, ...args: readonly string[]): string {
  const output = execFileSync(program, [...args, "--version"], { encoding: "utf8" });
  return /\d+\.\d+\.\S+/.exec(output)?.[0] ?? "of an unknown version";
}

export function isInstalled(name: string): boolean {
  return search(name) !== null;
}

/** Changes with the source of the load program. */
function loadVersion(): string {
  const texts = readdirSync(LOAD_SOURCE).map((file) => readFileSync(join(LOAD_SOURCE, file)));
  return hash("sha256", Buffer.concat(texts)).slice(0, 12);
}

function search(name: string, first: readonly string[] = []): string | null {
  const folders = [...first, ...(process.env["PATH"] ?? "").split(delimiter)];
  const paths = folders.filter((folder) => folder !== "").map((folder) => join(folder, name));
  return paths.find(isProgram) ?? null;
}

function isProgram(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return true;
  } catch {
    return false;
  }
}

function build(name: string, { package: source, module }: GoProgram): string {
  const folder = mkdtempSync(join(tmpdir(), "quorate-go-"));
  const path = join(CACHE, name);
  const go = (...args: string[]) => execFileSync("go", args, { cwd: folder, stdio: "pipe" });
  try {
    mkdirSync(CACHE, { recursive: true });
    writeFileSync(join(folder, "go.mod"), "module bench\n\ngo 1.26\n");
    if (source === ".") cpSync(LOAD_SOURCE, folder, { recursive: true });
    go("get", module);
    go("build", "-mod=mod", "-o", path, source);
    return path;
  } finally {
    rmSync(folder, { recursive: true });
  }
}
