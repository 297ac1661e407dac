/** A running hash over all commands and their results: states that differ have different hashes. */
import { ByteWriter } from "../../lib/bytes.ts";
import { Digest, formatDigest } from "./digest.ts";
import { encodeResult, type KvResult } from "./commands/result.ts";

/** The part of the hash that is stored in a snapshot. */
export interface HashState {
  /** How many commands the hash covers. */
  readonly commands: number;
  readonly hash: Digest;
}

export interface AppliedCommand {
  readonly command: Uint8Array;
  readonly time: number;
  readonly result: KvResult;
  /** The number and size of the live keys after the command. */
  readonly liveKeys: number;
  readonly liveBytes: number;
  readonly prefixQuotas: { readonly size: number; readonly checksum: number };
}

/** The size of each ring of checkpoints. The first ring has the hashes of the last 256 commands. */
export const CHECKPOINTS_MAX = 256;
/** The second ring keeps every 256th hash: 65,536 commands, or 3 seconds at 20,000 per second. */
export const CHECKPOINT_INTERVAL = 256;

/** Equal on all nodes that have applied the same commands with the same results. */
export class StateHash {
  private count: number;
  private readonly digest: Digest;
  /** A reusable buffer for encoding results. */
  private readonly out = new ByteWriter();
  /** The rings of past hashes. They start empty after a restart or a restore. */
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

  /** The hash after `commands` commands, or null if that is too old or in the future. */
  at(commands: number): string | null {
    return this.recent.get(commands) ?? this.older.get(commands);
  }

  /**
   * Hashes a command, its result and the store's totals. The result covers the revisions and
   * versions that the command read. The totals expose a missing or extra key at the very next
   * command.
   */
  add({ command, time, result, liveKeys, liveBytes, prefixQuotas }: AppliedCommand): void {
    const { digest, out } = this;
    digest.number(time);
    digest.bytes(command);
    out.reset();
    encodeResult(out, result);
    digest.bytes(out.finish());
    digest.number(liveKeys);
    digest.number(liveBytes);
    // A state without prefix quotas has the same hash as in the releases that lack them.
    if (prefixQuotas.size > 0) digest.u32(prefixQuotas.checksum);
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
    return formatDigest(this.words[2 * slot] ?? 0, this.words[2 * slot + 1] ?? 0);
  }

  private slotOf(commands: number): number {
    return Math.floor(commands / this.interval) % CHECKPOINTS_MAX;
  }
}

/**
 * Chooses the command count at which to compare hashes: the latest checkpoint at or before `wanted`
 * that nodes still retain when they are slightly past `now`.
 */
export function checkpointFor(wanted: number, now: number): number {
  const isRecent = now - wanted < CHECKPOINTS_MAX / 2;
  return isRecent ? wanted : wanted - (wanted % CHECKPOINT_INTERVAL);
}
