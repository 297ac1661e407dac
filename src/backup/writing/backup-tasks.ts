/** Runs one full backup or prune at a time, beside the ticks, so that the log is still archived. */
import { assert } from "../../lib/assert.ts";
import { backupRetentionOf } from "../../service/backup-retention.ts";
import type { ArchivePlace } from "../layout/archive-survey.ts";
import { reasonOf } from "../targets/target.ts";
import { prune } from "./archive-pruning.ts";
import { NEEDS, type Need, type Situation, tickMsOf } from "./archive-steps.ts";
import { isFailure } from "./archive-warnings.ts";
import type { ArchiverDeps } from "./archiver-deps.ts";
import { type BackupJob, makeFullBackup } from "./full-backup.ts";

/** The longest delay before a backup is attempted again. */
const RETRY_MS = 5 * 60_000;

type TaskState = Pick<Situation, "task" | "isPruneDue" | "isBackingOff" | "hasDivergence">;

export class BackupTasks {
  readonly #deps: ArchiverDeps;
  #task: Situation["task"] = null;
  #isPruneDue = false;
  /** Whether the last prune did nothing, because a member's report was missing. */
  #awaitsReport = false;
  /** When the last prune began, or else the node. */
  #prunedAt: number;
  #backoff = { delayMs: 0, until: 0 };
  /** The value of `divergences` when this node last began a backup that then succeeded. */
  #coveredDivergences = 0;

  constructor(deps: ArchiverDeps) {
    this.#deps = deps;
    this.#prunedAt = deps.clock.now();
  }

  get state(): TaskState {
    const { source, clock } = this.#deps;
    return {
      task: this.#task,
      isPruneDue: this.#isPruneDue || (this.#awaitsReport && source.memberRetentions() !== null),
      isBackingOff: clock.now() < this.#backoff.until,
      hasDivergence: source.divergences() > this.#coveredDivergences,
    };
  }

  beginBackup(job: BackupJob, need: Need): void {
    this.#begin("backUp", () => this.#backUp(job, need));
  }

  beginPrune(place: ArchivePlace): void {
    this.#begin("prune", () => this.#prune(place));
  }

  resetBackoff(): void {
    this.#backoff = { delayMs: 0, until: 0 };
  }

  #begin(task: "backUp" | "prune", work: () => Promise<void>): void {
    assert(this.#task === null, "two tasks of the archive at once");
    this.#task = task;
    void work().finally(() => {
      this.#task = null;
      if (this.#isPruneDue) this.#deps.tickNow();
    });
  }

  async #backUp(job: BackupJob, need: Need): Promise<void> {
    const { source, target, settings, clock, log, signal } = this.#deps;
    const doubledMs = Math.max(2 * this.#backoff.delayMs, tickMsOf(settings));
    const delayMs = Math.min(doubledMs, RETRY_MS, settings.backupMs);
    const divergences = source.divergences();
    const level = need === "gap" || need === "divergence" ? "warn" : "info";
    if (need !== "regular") log[level](`making a full backup, because ${NEEDS[need]}`);
    try {
      const { name, bytes } = await makeFullBackup(job, this.#deps);
      this.#coveredDivergences = divergences;
      // Pruning trusts dates. The many backups of a backlog must not multiply that risk.
      this.#isPruneDue = need !== "backlog" || clock.now() - this.#prunedAt >= settings.backupMs;
      log.info(`backup to ${target.text}: ${name} has ${bytes} bytes`);
    } catch (error) {
      if (!isFailure(error, signal)) return;
      // The time of the next attempt is unknown: the backoff ends when no backup is needed.
      log.warn(`backup to ${target.text} failed: ${reasonOf(error)}; retrying`);
    } finally {
      this.#backoff = { delayMs, until: clock.now() + delayMs };
    }
  }

  async #prune(place: ArchivePlace): Promise<void> {
    const { source, settings, target, clock, signal, log } = this.#deps;
    this.#isPruneDue = false;
    this.#awaitsReport = false;
    this.#prunedAt = clock.now();
    try {
      await source.fetchReports();
      const reported = source.memberRetentions();
      this.#awaitsReport = reported === null;
      if (reported === null) return;
      const retentions = [backupRetentionOf(settings), ...reported];
      await prune(place, retentions, { signal, warn: (line) => log.warn(line) });
    } catch (error) {
      if (isFailure(error, signal)) log.warn(`cannot prune ${target.text}: ${reasonOf(error)}`);
    }
  }
}
