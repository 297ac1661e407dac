/** A node in a chaos run: controls its process and disk, and records unexpected exits. */
import {
  existsSync,
  readdirSync,
  readFileSync,
  rmSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { Member, Settings } from "../../support/cluster.ts";
import type { Exit, NodeProcess } from "../../support/node-process.ts";
import { until } from "../../support/until.ts";
import { Volume } from "./volume.ts";

/** Matches the log messages of disk failures. */
const DISK_ERROR = /^cannot (append|cut|rename|read|remove|lock|use)\b|^\S+ cannot be read/;
/** The node's disk quota, which also lets a plain directory be filled. */
const DISK_BYTES = 192 * 1024 * 1024;
/** How long a process may take to exit after its disk has failed. */
const EXIT_TIMEOUT_MS = 1_000;
/** Most faults wait this long for their nodes to rejoin, or there would never be a quorum. */
const REJOIN_TIMEOUT_MS = 5_000;
/** The timeout for a status request, which needs no quorum. */
const STATUS_TIMEOUT_MS = 20_000;
/** Matches temporary files, which only unfinished work leaves behind. */
const TEMPORARY = /\.tmp$|^incoming-/;

export class ChaosNode {
  readonly member: Member;
  /** Null if the data is in a plain directory. */
  readonly volume: Volume | null;
  readonly dataDir: string;
  /** Every exit or logged error that no injected fault explains. */
  readonly problems: string[] = [];
  /** The warnings of all the node's processes, with numbers masked so that they can be counted. */
  readonly warnings: string[] = [];
  readonly #processes: NodeProcess[] = [];
  #settings: Settings;
  /** Whether the current process is expected to be killed, or to exit on a disk fault. */
  #mayBeKilled = false;
  #mayFail = false;
  #isPaused = false;

  constructor(member: Member, volume: Volume | null, settings: Settings) {
    this.member = member;
    this.volume = volume;
    this.dataDir = volume?.dataDir ?? member.dataDir;
    this.#settings = { ...settings, "data-dir": this.dataDir, "disk-quota-bytes": DISK_BYTES };
  }

  get #ballast(): string {
    return join(this.dataDir, "ballast");
  }

  get name(): string {
    return this.member.name;
  }

  get url(): string {
    return this.member.url;
  }

  /** The number of processes started. */
  get starts(): number {
    return this.#processes.length;
  }

  /** The output of all the node's processes, in order. */
  get log(): string {
    return this.#processes
      .flatMap(({ pid, lines, stderr, exit }) => [
        `--- process ${pid}, which ended with ${JSON.stringify(exit)}`,
        ...lines.map((line) => JSON.stringify(line)),
        stderr,
      ])
      .join("\n");
  }

  get isRunning(): boolean {
    return this.member.isRunning;
  }

  get pid(): number {
    return this.member.process.pid;
  }

  /** Adds flags for the next start. */
  configure(settings: Settings): void {
    this.#settings = { ...this.#settings, ...settings };
  }

  /** Starts the node if it is down. */
  start(): void {
    if (this.isRunning) return;
    this.#mayBeKilled = false;
    this.#mayFail = false;
    const process = this.member.start(this.#settings);
    this.#processes.push(process);
    void process.exited.then((exit) => this.#checkExit(process, exit));
  }

  /** Sends SIGKILL. */
  async kill(): Promise<void> {
    if (!this.isRunning) return;
    this.#mayBeKilled = true;
    await this.member.kill();
    this.#isPaused = false;
  }

  /** Shuts the node down gracefully. */
  async stop(): Promise<void> {
    if (!this.isRunning) return;
    const exit = await this.member.stop();
    if (exit.code !== 0) this.problems.push(`${this.name} did not stop: ${JSON.stringify(exit)}`);
  }

  pause(): void {
    if (this.isRunning) this.member.process.signal("SIGSTOP");
    this.#isPaused = true;
  }

  resume(): void {
    if (this.isRunning && this.#isPaused) this.member.process.signal("SIGCONT");
    this.#isPaused = false;
  }

  /** Fills the node's disk with a ballast file. */
  async fillDisk(): Promise<void> {
    if (this.volume !== null) return this.volume.fill();
    writeFileSync(this.#ballast, "");
    truncateSync(this.#ballast, DISK_BYTES);
  }

  freeSpace(): void {
    this.volume?.freeSpace();
    rmSync(this.#ballast, { force: true });
  }

  /** Allows the current process to exit because of a disk error. */
  expectDiskFailure(): void {
    this.#mayFail = true;
  }

  /** Ends a disk fault, and restarts the node if the fault made it exit. */
  async healDisk(): Promise<void> {
    // The process may have just seen the failure, and be about to exit.
    await Promise.race([this.member.process.exited, sleep(EXIT_TIMEOUT_MS)]);
    if (this.isRunning) this.#mayFail = false;
    else await this.rejoin();
  }

  /** Starts the node, and waits until it is ready or a timeout passes. */
  async rejoin(): Promise<void> {
    this.start();
    const startedAt = performance.now();
    const isBack = async () =>
      performance.now() - startedAt > REJOIN_TIMEOUT_MS || (await this.member.isReady());
    await until(`${this.name} has rejoined`, isBack, 2 * REJOIN_TIMEOUT_MS);
  }

  /** Resolves once the node has started and responds to status requests. */
  async waitUntilResponsive(): Promise<void> {
    const responds = async () => (await this.member.status()) !== null;
    await until(`${this.name} responds`, responds, STATUS_TIMEOUT_MS);
  }

  /** Cuts the power to the process and its volume, then remounts the volume. */
  async cutPower(): Promise<void> {
    if (this.volume === null) throw new Error("no volume");
    this.expectDiskFailure();
    await Volume.cutPowerOf([this.volume], this.isRunning ? [this.pid] : []);
    await this.kill();
    await this.volume.restorePower();
  }

  /** Resident memory in MiB and the number of open files; null if the node is down. */
  resourceUsage(): { readonly rssMb: number; readonly files: number } | null {
    if (!this.isRunning) return null;
    try {
      const [, kb] = /^VmRSS:\s+(\d+) kB/m.exec(read(`/proc/${this.pid}/status`)) ?? [];
      if (kb === undefined) return null;
      return { rssMb: Number(kb) / 1024, files: readdirSync(`/proc/${this.pid}/fd`).length };
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === "ENOENT") return null; // It has just exited.
      throw error;
    }
  }

  /** Resolves once the data directory has no temporary files. */
  async waitForCleanup(): Promise<void> {
    const isClean = () => !readdirSync(this.dataDir).some((name) => TEMPORARY.test(name));
    await until(`${this.name} has no temporary files`, isClean);
  }

  /** Lists damaged and temporary files in the data directory. */
  leftovers(): string[] {
    if (!existsSync(this.dataDir)) return [`${this.name} has no data directory`];
    const isBad = (name: string) => TEMPORARY.test(name) || name.endsWith(".damaged");
    return readdirSync(this.dataDir).filter(isBad);
  }

  #checkExit(process: NodeProcess, { code, signal }: Exit): void {
    const fatal = [...process.messages("fatal"), ...process.messages("error")];
    for (const line of [...process.messages("warn"), ...process.longTurns()]) {
      this.warnings.push(line.replace(/\d+/g, "#").slice(0, 60));
    }
    const isDiskFailure = this.#mayFail && fatal.every((line) => DISK_ERROR.test(line));
    const wasKilled = signal === "SIGKILL" && this.#mayBeKilled;
    const isKnown = wasKilled || code === 0 || (code === 1 && isDiskFailure && fatal.length > 0);
    const isQuiet = process.stderr === "" && (fatal.length === 0 || isDiskFailure);
    if (isKnown && isQuiet) return;
    const how = `ended with ${signal ?? `code ${code}`}`;
    const output = [...fatal, process.stderr.trim()].filter((text) => text !== "").join(" | ");
    this.problems.push(`${this.name} ${how} at start ${this.starts}: ${output || "(silent)"}`);
  }
}

function read(path: string): string {
  return readFileSync(path, "utf8");
}
