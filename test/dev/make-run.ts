/** Runs `make run` as a real process, with its own data directory and ports. */
import { type ChildProcess, execFile, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { afterAll } from "vitest";
import { freePorts } from "../support/ports.ts";
import { until } from "../support/until.ts";

export const ROOT = join(import.meta.dirname, "..", "..");

/** The first required tool that is not installed, or null. */
export const toolMissing =
  ["make", "curl", "bash"].find((tool) => {
    try {
      execFileSync(tool, ["--version"], { stdio: "ignore" });
      return false;
    } catch {
      return true;
    }
  }) ?? null;

const started: MakeRun[] = [];
afterAll(async () => {
  for (const running of started) await running.end();
});

export class MakeRun {
  readonly folder: string;
  readonly clientPort: number;
  readonly peerPort: number;
  /** Standard output and standard error, combined. */
  output = "";
  readonly exited: Promise<number | null>;
  readonly #child: ChildProcess;

  readonly #certs: string | undefined;

  private constructor(about: {
    folder: string;
    clientPort: number;
    peerPort: number;
    certs: string | undefined;
  }) {
    this.#certs = about.certs;
    this.folder = about.folder;
    this.clientPort = about.clientPort;
    this.peerPort = about.peerPort;
    // Use a separate process group, as a terminal does, so that a signal reaches every process.
    const child = spawn("make", ["run", ...this.variables], { cwd: ROOT, detached: true });
    this.#child = child;
    for (const stream of [child.stdout, child.stderr]) {
      stream.setEncoding("utf8").on("data", (text: string) => {
        this.output += text;
      });
    }
    this.exited = once(child, "close").then(([code]) => code as number | null);
  }

  /**
   * Starts `make run`, which is stopped after the test file at the latest. Three consecutive ports
   * from `clientPort` must be free.
   */
  static async start(
    given: { clientPort?: number; folder?: string; certs?: string } = {},
  ): Promise<MakeRun> {
    const folder = given.folder ?? mkdtempSync(join(tmpdir(), "quorate-run-"));
    const clientPort = given.clientPort ?? (await threeFreePorts());
    const { certs } = given;
    const running = new MakeRun({ folder, clientPort, peerPort: await threeFreePorts(), certs });
    started.push(running);
    return running;
  }

  /** The arguments that point another `make` command at this cluster. */
  get variables(): readonly string[] {
    const { folder, clientPort, peerPort } = this;
    // Never reinstall packages during a test, even if the lock file is newer.
    const asInstalled = "--assume-old=node_modules/.package-lock.json";
    const ports = [`CLIENT_PORT=${clientPort}`, `PEER_PORT=${peerPort}`];
    const certs = this.#certs === undefined ? [] : [`CERTS=${this.#certs}`];
    return [asInstalled, `DIR=${folder}`, ...ports, ...certs];
  }

  async ready(): Promise<void> {
    await until("the cluster is ready", () => this.output.includes("is ready"));
  }

  /** Signals the whole process group, as a terminal does. */
  signal(name: NodeJS.Signals): void {
    if (this.#child.pid !== undefined) process.kill(-this.#child.pid, name);
  }

  /** The `ps` lines of the running nodes. */
  nodes(): readonly string[] {
    const all = execFileSync("ps", ["-eo", "pid,args"], { encoding: "utf8" }).split("\n");
    return all.filter((line) => line.includes("serve") && line.includes(`${this.folder}/n`));
  }

  /** Stops the cluster if it still runs, and removes its data. */
  async end(): Promise<void> {
    if (this.#child.exitCode === null && this.#child.signalCode === null) this.signal("SIGINT");
    await this.exited;
    rmSync(this.folder, { recursive: true, force: true });
  }
}

/** Returns the first of three consecutive free ports. */
export async function threeFreePorts(): Promise<number> {
  for (;;) {
    // Reserves two extra ports for nodes that join.
    const [first = 0, ...rest] = await freePorts(5);
    if (rest.at(-1) === first + rest.length) return first;
  }
}

/** Runs `make` against this cluster, and returns its standard output even if it fails. */
export async function make(running: MakeRun, ...args: readonly string[]): Promise<string> {
  const result = await promisify(execFile)("make", ["--silent", ...args, ...running.variables], {
    cwd: ROOT,
  }).catch((error: { stdout: string }) => error);
  return result.stdout.trim();
}
