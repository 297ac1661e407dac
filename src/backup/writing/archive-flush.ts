/** Archives the last writes of a stopping node, or logs which are missing. */
import type { ArchiveQueue } from "./archive-queue.ts";
import { hasBase, isUrgent, type Need } from "./archive-steps.ts";
import type { ArchiveWriter } from "./archive-writer.ts";
import type { ArchiverDeps } from "./archiver-deps.ts";
import type { BackupJob } from "./full-backup.ts";
import type { LocationView } from "./location-view.ts";

/** The delay before the next attempt. A stop has only seconds. */
const RETRY_MS = 250;

interface Progress {
  readonly index: number;
  readonly revision: number;
}

interface Archive {
  readonly queue: ArchiveQueue;
  readonly writer: Pick<ArchiveWriter, "lacks">;
  readonly location: Pick<LocationView, "current">;
  /** Takes the next step. It may hang. Resolves to whether another is due now. */
  tick(): Promise<boolean>;
}

export class ArchiveFlush {
  readonly #archive: Archive;
  readonly #deps: ArchiverDeps;
  #isStopping = false;
  /** The last backup that ended during the stop, which has no time to list it. */
  #backup = { index: 0, isBegunInStop: false };
  /**
   * The listed archive counts while this node's log ends at or before this entry. After a rollback
   * of all disks, the archive is from another log. That matters only for new writes.
   */
  #trustedIndex = 0;

  constructor(archive: Archive, deps: ArchiverDeps) {
    this.#archive = archive;
    this.#deps = deps;
  }

  get isStopping(): boolean {
    return this.#isStopping;
  }

  get hasFinalBackup(): boolean {
    return this.#backup.isBegunInStop;
  }

  trustUpTo(index: number): void {
    this.#trustedIndex = Math.max(this.#trustedIndex, index);
  }

  /** Connects a backup that begins now to a stop, which may begin before the backup ends. */
  hooksFor(need: Need): Pick<BackupJob, "isFinal" | "onStored"> {
    const isBegunInStop = this.#isStopping;
    return {
      isFinal: () => this.#isStopping && isUrgent(need),
      onStored: (index) => {
        if (this.#isStopping) this.#backup = { index, isBegunInStop };
      },
    };
  }

  /** After `drained`, the node acknowledges no more writes. It still applies those of its peers. */
  async run(drained: Promise<void>, timeoutMs: number): Promise<void> {
    const { clock, log } = this.#deps;
    this.#isStopping = true;
    let last: Progress | undefined;
    const noted = drained.then(() => void (last = this.#applied()));
    const goal = (): Progress => last ?? this.#applied();
    const isSafe = (): boolean => this.#restorable().index >= goal().index;
    const isDone = (): boolean => isLate || (last !== undefined && isSafe());
    let isLate = false;
    const timeout = Promise.withResolvers<void>();
    const cancel = clock.after(timeoutMs, () => {
      isLate = true;
      timeout.resolve();
    });
    const delay = () => new Promise<void>((resolve) => clock.after(RETRY_MS, resolve));
    while (!isDone()) {
      const isDue = !isSafe() && (await Promise.race([this.#archive.tick(), timeout.promise]));
      if (isDue !== true && !isDone())
        await Promise.race([delay(), last === undefined ? noted : timeout.promise]);
    }
    cancel();
    const warning = describeMissing(this.#restorable(), goal());
    if (warning !== null) log.warn(warning);
    // With a short timeout, the node may still acknowledge writes.
    await noted;
    const final = describeMissing(this.#restorable(), goal());
    if (final !== null && final !== warning) log.warn(final);
  }

  #applied(): Progress {
    return { index: this.#archive.queue.lastIndex, revision: this.#deps.source.store.revision };
  }

  /** How far the location is known to restore this node's log. */
  #restorable(): Progress {
    const { queue, writer, location } = this.#archive;
    const view = location.current;
    if (queue.lastIndex > this.#trustedIndex) return { index: this.#backup.index, revision: 1 };
    const base = { index: this.#backup.index, revision: view?.survey.base?.label?.revision ?? 1 };
    if (view === null || !hasBase(view) || view.survey.hasHole) return base;
    const end = view.end?.index ?? 0;
    // Without a leader, a node cannot catch up with an archive that its peers have continued.
    const isBehind = end > queue.lastIndex && this.#deps.source.rank() === null;
    const index = isBehind || !writer.lacks(view.end) ? end : base.index;
    const baseRevision = (view.survey.base?.index ?? 0) <= end ? base.revision : 1;
    return { index, revision: Math.max(baseRevision, queue.releasedRevision) };
  }
}

/** Returns null if the location has everything up to `goal`. */
function describeMissing(restorable: Progress, goal: Progress): string | null {
  if (restorable.index >= goal.index) return null;
  const [from, to] = [restorable.revision + 1, goal.revision];
  const what = from > to ? `the log entries after revision ${to}` : `revisions ${from} to ${to}`;
  return (
    `${what} may be missing in --backup-to, because this node could not archive them within ` +
    "--stop-timeout: keep its data directory until a member has archived them"
  );
}
