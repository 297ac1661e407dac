/** A running hash over all commands and their results: states that differ have different hashes. */
import { ByteWriter } from "../lib/bytes.ts";
import { Digest, textOf } from "./digest.ts";
import { encodeResult, type KvResult } from "./commands/result.ts";

/** What a snapshot keeps of the hash. */
export interface HashState {
  /** How many commands the hash covers. */
  readonly commands: number;
  readonly hash: Digest;
}

export interface Applied {
  readonly command: Uint8Array;
  readonly time: number;
  readonly result: KvResult;
  /** How many keys there are afterwards, and what they account for. */
  readonly liveKeys: number;
  readonly liveBytes: number;
}

/** The hash after each of the last 256 commands is known, … */
export const CHECKPOINTS_MAX = 256;
/** … and after every 256th one of the last 65,536: at 20,000 commands a second, for 3 seconds. */
export const CHECKPOINT_INTERVAL = 256;

/** Equal on all nodes that have applied the same commands with the same results. */
export class StateHash {
  private count: number;
  private readonly digest: Digest;
  /** The memory for encoded results. */
  private readonly out = new ByteWriter();
  /** Hashes from before a restart or a restore are unknown. */
  private readonly recent = new Checkpoints(1);
  private readonly older = new Checkpoints(CHECKPOINT_INTERVAL);

  constructor({ commands, hash }: HashState) {
    this.count = commands;
    this.digest = hash.copy();
    this.note();
  }

  get commands(): number {
    return this.count;
  }

  get text(): string {
    return this.digest.text;
  }

  /** The hash after so many commands; null: that is too long ago, or yet to come. */
  at(commands: number): string | null {
    return this.recent.get(commands) ?? this.older.get(commands);
  }

  /**
   * The result tells what the command has read: revisions and versions. The totals tell what it has
   * left behind, so that a key too many shows at the next command, whichever that is.
   */
  add({ command, time, result, liveKeys, liveBytes }: Applied): void {
    const { digest, out } = this;
    digest.number(time);
    digest.bytes(command);
    out.reset();
    encodeResult(out, result);
    digest.bytes(out.finish());
    digest.number(liveKeys);
    digest.number(liveBytes);
    this.count += 1;
    this.note();
  }

  /** A copy that later commands do not change. */
  freeze(): HashState {
    return { commands: this.count, hash: this.digest.copy() };
  }

  private note(): void {
    this.recent.set(this.count, this.digest);
    if (this.count % CHECKPOINT_INTERVAL === 0) this.older.set(this.count, this.digest);
  }
}

/** A ring of hashes, each `interval` commands after the one before. */
class Checkpoints {
  private readonly interval: number;
  private readonly commands = new Float64Array(CHECKPOINTS_MAX).fill(-1);
  private readonly words = new Int32Array(2 * CHECKPOINTS_MAX);

  constructor(interval: number) {
    this.interval = interval;
  }

  set(commands: number, { first, second }: Digest): void {
    const slot = this.slotOf(commands);
    this.commands[slot] = commands;
    this.words[2 * slot] = first;
    this.words[2 * slot + 1] = second;
  }

  get(commands: number): string | null {
    const slot = this.slotOf(commands);
    if (this.commands[slot] !== commands) return null;
    return textOf(this.words[2 * slot] ?? 0, this.words[2 * slot + 1] ?? 0);
  }

  private slotOf(commands: number): number {
    return Math.floor(commands / this.interval) % CHECKPOINTS_MAX;
  }
}

/**
 * Where to compare hashes: the last checkpoint, not after `wanted` commands, that nodes still know
 * which have applied `now` commands, and some more until they are asked.
 */
export function checkpointFor(wanted: number, now: number): number {
  const isRecent = now - wanted < CHECKPOINTS_MAX / 2;
  return isRecent ? wanted : wanted - (wanted % CHECKPOINT_INTERVAL);
}
