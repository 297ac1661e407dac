/** Saves the commit index in the log, so that a restarted node serves what it served before. */
import type { Millis } from "../../lib/clock.ts";
import type { Core } from "../raft/core.ts";
import type { CommitRecord } from "../storage/commit-record.ts";
import { EMPTY_WRITE, type Wal } from "../storage/wal.ts";

/**
 * Every log write carries the commit index. Only an idle log needs an extra write, which happens
 * after an election timeout. That also bounds how far behind a node can be after a crash.
 *
 * Recording starts once the node may serve clients. Until then its commit index can be lower than
 * one that it has served: the log may have been lost, or written without commit records.
 */
export class CommitRecorder {
  readonly #core: Core;
  readonly #wal: Pick<Wal, "write" | "commitRecord">;
  #isRecording = false;
  #isWriting = false;
  /**
   * The saved commit index, if it lags behind the current one, and the time when it began to lag.
   */
  #lag: { readonly index: number; readonly since: Millis } | null = null;

  constructor(core: Core, wal: Pick<Wal, "write" | "commitRecord">) {
    this.#core = core;
    this.#wal = wal;
  }

  start(): void {
    this.#isRecording = true;
  }

  /**
   * The commit record for the next log write, or null before recording starts. Read it only when
   * Raft has handed over all its entries for writing, so that the log contains the index.
   */
  get current(): CommitRecord | null {
    return this.#isRecording ? { index: this.#core.log.committed, isFinal: false } : null;
  }

  /**
   * Writes a commit record if the saved one has been behind the commit index for an election
   * timeout.
   */
  afterTurn(now: Millis): void {
    const core = this.#core;
    const saved = this.#wal.commitRecord?.index ?? 0;
    if (!this.#isRecording || saved >= core.log.committed) return;
    if (this.#lag?.index !== saved) this.#lag = { index: saved, since: now };
    if (now - this.#lag.since < core.options.electionMs) return;
    if (this.#isWriting || core.isWriting) return;
    this.#isWriting = true;
    this.#wal.write({ ...EMPTY_WRITE, commit: this.current }, () => {
      this.#isWriting = false;
    });
  }

  /** Writes the final record. Calls `done` when it and all earlier writes are durable. */
  finish(done: () => void): void {
    const { current } = this;
    if (current === null) return this.#wal.write(null, done);
    this.#wal.write({ ...EMPTY_WRITE, commit: { ...current, isFinal: true } }, () => {
      // Entries in the same batch may have left no room for the record.
      if (this.#wal.commitRecord?.isFinal === true) done();
      else this.finish(done);
    });
  }
}
