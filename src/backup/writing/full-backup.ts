/** Makes a scheduled backup, with the files that give it its place in the log archive. */
import { internalCall } from "../../net/request/call.ts";
import { sealName } from "../layout/archive-format.ts";
import type { ArchiveQueue } from "./archive-queue.ts";
import type { ArchivePlace } from "../layout/archive-survey.ts";
import type { ArchiveWriter } from "./archive-writer.ts";
import type { ArchiverDeps } from "./archiver-deps.ts";
import { unusedSecond, uploadBackup } from "./backup-upload.ts";
import { backupName, type StoredBackup } from "../targets/target.ts";
import type { View } from "./location-view.ts";

/** The timeout for the read barrier. It need not outlast an election, as a failure is retried. */
const BEGIN_TIMEOUT_MS = 30_000;

export interface BackupJob {
  readonly place: ArchivePlace;
  readonly queue: ArchiveQueue;
  readonly writer: ArchiveWriter;
  /** The latest view, as the ticks continue meanwhile. */
  view(): View;
  /** See `Upload.isFinal`. */
  isFinal(): boolean;
  /** Gets the last entry of the backup as soon as that can be restored. */
  onStored(index: number): void;
}

/** Writes a label, the backup and its seal, in that order. */
export async function makeFullBackup(job: BackupJob, deps: ArchiverDeps): Promise<StoredBackup> {
  const { place, queue, writer } = job;
  const { source, target, settings, clock, log, signal } = deps;
  const rank = source.rank() ?? 0;
  const at = await unusedSecond(deps, job.view().backupNames);
  const name = backupName(place.cluster, at);
  // The listing must precede the read barrier: only then is an unknown end a real gap.
  const { end } = job.view();
  const read = { consistency: "linearizable", maxStaleMs: null, minRevision: null } as const;
  const call = { ...internalCall(BEGIN_TIMEOUT_MS, clock), ...read };
  const backup = await source.backups.begin(call);
  // After a snapshot from the leader, the consistency check says nothing about the earlier state.
  let isReplaced = false;
  const isConfirmed = (): boolean => !isReplaced && source.isConfirmed(backup.commands);
  const unsubscribe = source.store.listen((change) => {
    if (change === "restored") isReplaced = !isConfirmed();
  });
  try {
    const points = [backup.position, job.view().end];
    await Promise.all(points.map((each) => queue.find(each?.index ?? Infinity)));
    const marks = writer.marksOf(backup, { at, end, newest: job.view().end ?? end });
    const bytes = await uploadBackup({
      backup,
      name,
      target,
      clock,
      signal,
      replacedBytesMax: settings.queueBytesMax,
      peerMs: source.peerMs,
      async prepare() {
        for (const mark of marks) await writer.write(place, mark);
      },
      isConfirmed,
      isFinal: () => job.isFinal(),
      objection() {
        if (source.isQuarantined()) return "this node's state has diverged";
        if (job.view().lacksRecipients) return "another member encrypts the backups";
        if (isReplaced) return "a snapshot has replaced this node's state";
        return (source.rank() ?? rank) > rank ? "another node has taken over the backup" : null;
      },
    });
    if (!isConfirmed()) log.warn(`no majority has confirmed the state in ${name} before the stop`);
    job.onStored(backup.position?.index ?? 0);
    await writer.write(place, sealName({ at, bytes, recipients: target.recipients }));
    return { name, at, bytes };
  } finally {
    unsubscribe();
    backup.release();
  }
}
