/** A simulated `--backup-to` location, which fails, loses files and lists them late. */
import { Readable } from "node:stream";
import { buffer } from "node:stream/consumers";
import { type BackupTarget, parseBackupName } from "../../../src/backup/targets/target.ts";
import type { Clock } from "../../../src/lib/clock.ts";
import type { Prng } from "../../support/prng.ts";
import type { EventQueue } from "./events.ts";

/**
 * An `unconfirmed` write takes effect, but its response is lost. While the location is `clogged`,
 * it responds at once, except to the uploads of parts and backups. A `full` location refuses those
 * uploads after it has received them, and a `stuck` one never responds to them.
 */
export type TargetFault =
  "down" | "unconfirmed" | "slow" | "late" | "clogged" | "hanging" | "full" | "stuck";

/** Concurrent uploads take turns on the link, in packets of this size. */
const PACKET_BYTES = 1_000;
/** A running upload follows a change of its node's bandwidth within this time. */
const LINK_STEP_MS = 50;

interface File {
  readonly bytes: Buffer;
  readonly storedAt: number;
  readonly listedFrom: number;
  readonly era: number;
  readonly isIntact: boolean;
}

export class SimLocation {
  readonly files = new Map<string, File>();
  /** Counts the disasters, so that each file belongs to one life of the cluster. */
  era = 0;
  /** The fault that each node's calls meet. */
  readonly faults = new Map<string, TargetFault>();
  /** The bandwidth for uploads, which all nodes share. */
  bytesPerMs = Number.POSITIVE_INFINITY;
  /** The bandwidth of each node's own link, in bytes per ms. At 0, its uploads hang. */
  readonly links = new Map<string, number>();
  /** What the nodes have sent, whether or not it was stored. */
  uploadedBytes = 0;
  #linkFreeAt = 0;
  readonly #events: EventQueue;
  readonly #random: Prng;

  constructor(events: EventQueue, random: Prng) {
    this.#events = events;
    this.#random = random;
  }

  get isUploading(): boolean {
    return this.#linkFreeAt > this.#events.now;
  }

  /** Removes or truncates a file, preferably a recent one. Returns what it has done. */
  damage(): string {
    const names = [...this.files.keys()];
    if (names.length === 0) return "nothing is lost";
    const name = this.#random.pick(this.#random.chance(60) ? names.slice(-8) : names);
    const { bytes, ...rest } = this.files.get(name);
    const length = this.#random.pick([null, 0, bytes.length >> 1, bytes.length - 1]);
    if (length === null || bytes.length === 0) this.files.delete(name);
    else this.files.set(name, { bytes: bytes.subarray(0, length), ...rest, isIntact: false });
    return `${name} is ${this.files.has(name) ? `truncated to ${length} bytes` : "lost"}`;
  }

  /** Ends the delay of all files that are listed late. */
  showAll(): void {
    for (const [path, file] of this.files) this.files.set(path, { ...file, listedFrom: 0 });
  }

  *writtenIn(era: number): Generator<[string, File & { readonly isListed: boolean }]> {
    for (const [path, file] of this.files)
      if (file.era === era)
        yield [path, { ...file, isListed: file.listedFrom <= this.#events.now }];
  }

  /** The target of one process. Its calls never return once that process has exited. */
  targetOf(id: string, clock: Clock): BackupTarget {
    return this.#target(id, async (uploaded = "", bytes = 0) => {
      const fault = bytes > 0 ? this.faults.get(id) : undefined;
      if (fault === "stuck") await new Promise(() => {});
      if (fault !== "down" && this.links.has(id)) await this.#crossOwnLink(id, bytes, clock);
      if (fault !== "down") await this.#transfer(bytes, clock);
      if (fault === "full") throw new Error("the target is full");
      const cloggedMs = uploaded.endsWith(".backup")
        ? 8_000
        : uploaded.endsWith(".log")
          ? 2_000
          : 10;
      const limits = { slow: 400, clogged: cloggedMs, hanging: 15_000 };
      const ms = this.#random.between(1, limits[this.faults.get(id)] ?? 10);
      await new Promise<void>((resolve) => clock.after(ms, resolve));
      if (this.faults.get(id) === "down") throw new Error("the target is down");
    });
  }

  /** The target of a restore, which responds at once. */
  get reader(): BackupTarget {
    return this.#target("", async () => {});
  }

  async #crossOwnLink(id: string, bytes: number, clock: Clock): Promise<void> {
    for (let left = bytes; left > 0; ) {
      const bytesPerMs = this.links.get(id) ?? Number.POSITIVE_INFINITY;
      const ms = Math.max(1, Math.min(LINK_STEP_MS, Math.ceil(left / bytesPerMs)));
      await new Promise<void>((resolve) => clock.after(ms, resolve));
      left -= ms * bytesPerMs;
    }
  }

  async #transfer(bytes: number, clock: Clock): Promise<void> {
    for (let left = bytes; left > 0; left -= PACKET_BYTES) {
      const packetBytes = Math.min(left, PACKET_BYTES);
      const { now } = this.#events;
      this.uploadedBytes += packetBytes;
      this.#linkFreeAt = Math.max(this.#linkFreeAt, now) + packetBytes / this.bytesPerMs;
      const waitMs = Math.floor(this.#linkFreeAt - now);
      if (waitMs > 0) await new Promise<void>((resolve) => clock.after(waitMs, resolve));
    }
  }

  #target(
    id: string,
    roundTrip: (uploaded?: string, bytes?: number) => Promise<void>,
  ): BackupTarget {
    const sizes = async (prefix: string, after: string) => {
      await roundTrip();
      const listed = [...this.files].flatMap(([path, { bytes, listedFrom }]) => {
        const name = path.slice(prefix.length);
        const isListed = path.startsWith(prefix) && name > after && listedFrom <= this.#events.now;
        return isListed ? [[name, bytes.length] as const] : [];
      });
      return new Map(listed.reverse());
    };
    return {
      text: "the location",
      recipients: "none",
      storedBytes: (bytes) => bytes,
      list: async () =>
        [...(await sizes("", ""))].flatMap(([name, bytes]) => parseBackupName(name, bytes) ?? []),
      names: async (folder, after) => [...(await sizes(`${folder}/`, after)).keys()],
      sizes: (folder, after) => sizes(`${folder}/`, after),
      storedAt: async (name) => this.files.get(name).storedAt,
      read: async (name) => Readable.from([this.files.get(name).bytes]),
      remove: async (name) => {
        await roundTrip();
        this.files.delete(name);
      },
      write: async (name, source, signal) => {
        const bytes = await buffer(source);
        await roundTrip(name, bytes.length);
        signal.throwIfAborted();
        const delayMs = this.faults.get(id) === "late" ? this.#random.below(1_500) : 0;
        this.files.set(name, {
          bytes,
          era: this.era,
          isIntact: true,
          storedAt: this.#events.now,
          listedFrom: this.#events.now + delayMs,
        });
        if (this.faults.get(id) === "unconfirmed") throw new Error("no response");
      },
    };
  }
}
