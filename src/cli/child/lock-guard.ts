/** Ends the processes of a program before its lock can pass to another holder. */
import { now, sleepUntil } from "../../client/clock.ts";
import type { Lock } from "../../client/index.ts";
import { lockLost } from "../../client/locks/locks.ts";
import type { ProcessTree } from "./process-tree.ts";

export interface HeldLock {
  readonly lock: Lock;
  readonly ttlMs: number;
}

/**
 * The part of the TTL between SIGTERM and SIGKILL. A renewal is due after a third of the TTL, so it
 * can still be late by two fifths of the TTL, which by default is enough for a failover.
 */
const CLEANUP_SHARE = 1 / 5;
const CLEANUP_MAX_MS = 5_000;
/**
 * The same part if this process is killed. The client gives a lock up when a twentieth is left, so
 * this fits even if the last renewals have failed.
 */
const ORPHAN_CLEANUP_SHARE = 1 / 25;

/** The time from SIGTERM to SIGKILL after this process has been killed. */
export function orphanGraceMs({ ttlMs }: HeldLock, graceMs: number | undefined): number {
  return Math.min(ttlMs * ORPHAN_CLEANUP_SHARE, graceMs ?? CLEANUP_MAX_MS);
}

export class LockGuard {
  readonly #lock: Lock;
  readonly #tree: ProcessTree;
  readonly #cleanupMs: number;
  readonly #graceMs: number | undefined;
  readonly #closed = new AbortController();
  #hasStopped = false;

  /** The program must be running. `graceMs` replaces the time from SIGTERM to SIGKILL. */
  constructor({ lock, ttlMs }: HeldLock, tree: ProcessTree, graceMs: number | undefined) {
    this.#lock = lock;
    this.#tree = tree;
    this.#cleanupMs = Math.min(ttlMs * CLEANUP_SHARE, CLEANUP_MAX_MS, graceMs ?? CLEANUP_MAX_MS);
    this.#graceMs = graceMs;
    lock.signal.addEventListener("abort", () => this.#stop(), { signal: this.#closed.signal });
    void this.#stopBeforeExpiry();
  }

  /** Throws LOCK_LOST also if a renewal has succeeded after SIGTERM, as the work is incomplete. */
  throwIfStopped(): void {
    // If this process was suspended, the lock may have expired without its signal aborting yet.
    this.#lock.throwIfLost();
    if (this.#hasStopped) throw lockLost(this.#lock.name, undefined);
  }

  /** If the program has been stopped, this waits for all its processes. */
  async close(): Promise<void> {
    this.#closed.abort();
    if (this.#hasStopped) await this.#tree.awaitExit();
  }

  async #stopBeforeExpiry(): Promise<void> {
    const { signal } = this.#closed;
    while (this.#lock.remainingMs > this.#cleanupMs) {
      await sleepUntil(now() + this.#lock.remainingMs - this.#cleanupMs, signal);
      if (signal.aborted) return;
    }
    this.#stop();
  }

  #stop(): void {
    if (this.#hasStopped) return;
    this.#hasStopped = true;
    this.#tree.terminate();
    void this.#tree.killAfter(this.#graceMs ?? Math.min(this.#cleanupMs, this.#lock.remainingMs));
  }
}
