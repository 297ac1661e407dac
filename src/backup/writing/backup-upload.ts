/** Uploads a full backup, and aborts it if it endangers the node or has become pointless. */
import { Readable } from "node:stream";
import type { Clock } from "../../lib/clock.ts";
import type { Backup } from "../../service/backups.ts";
import type { BackupTarget } from "../targets/target.ts";

/** How often a backup in progress is checked. */
const CHECK_MS = 250;
/** A backup fails if the target accepts no data for this long. */
const STALL_MS = 2 * 60_000;
/** How long the end of a backup waits for the consistency check, which takes under a second. */
const CONFIRMATION_MS = 60_000;
/** The check needs up to three rounds, and each may wait for a member that does not respond. */
const CONFIRMATION_ROUNDS = 5;
/** The wait of a final backup, which is then stored without a confirmation. */
const FINAL_CONFIRMATION_MS = 5_000;

export interface Upload {
  readonly backup: Backup;
  readonly name: string;
  readonly target: BackupTarget;
  readonly clock: Clock;
  readonly signal: AbortSignal;
  /** A running backup keeps overwritten values in memory, up to this size. */
  readonly replacedBytesMax: number;
  /** The timeout of a call to a member. */
  readonly peerMs: number;
  /** Writes the files that precede the backup. */
  prepare(): Promise<void>;
  /** Whether a majority has confirmed the state in the backup. */
  isConfirmed(): boolean;
  /** Whether the node is stopping, and its last writes cannot be restored without this backup. */
  isFinal(): boolean;
  /** Why the node should not continue, or null. */
  objection(): string | null;
}

/** Resolves to the size of the stored file. */
export async function uploadBackup(upload: Upload): Promise<number> {
  const { backup, target, clock } = upload;
  const controller = new AbortController();
  const { signal } = controller;
  const stop = (): void => controller.abort(upload.signal.reason);
  if (upload.signal.aborted) stop();
  upload.signal.addEventListener("abort", stop);
  // A call that hangs may ignore the signal, and must not keep the state in memory.
  signal.addEventListener("abort", () => backup.release());
  let bytes = 0;
  let takenAt: number = clock.now();
  async function* pieces(): AsyncGenerator<Uint8Array> {
    for await (const piece of backup.pieces()) {
      [bytes, takenAt] = [bytes + piece.length, clock.now()];
      yield piece;
    }
    // Overwrites during the remaining waits must not abort the backup, and a wait is no stall.
    backup.release();
    takenAt = Number.POSITIVE_INFINITY;
    await awaitConfirmation(upload, signal);
    takenAt = clock.now();
    signal.throwIfAborted();
  }
  function problem(): string | null {
    if (clock.now() - takenAt > STALL_MS) return "the destination has stopped accepting data";
    const isLarge = backup.replacedBytes() > upload.replacedBytesMax;
    return isLarge ? "the upload is too slow for the current write rate" : upload.objection();
  }
  function check(): void {
    const why = problem();
    if (why === null) cancel = clock.after(CHECK_MS, check);
    else controller.abort(new Error(why));
  }
  let cancel = clock.after(CHECK_MS, check);
  try {
    await upload.prepare();
    signal.throwIfAborted();
    await target.write(upload.name, Readable.from(pieces(), { objectMode: false }), signal);
    return target.storedBytes(bytes);
  } catch (error) {
    throw controller.signal.aborted ? controller.signal.reason : error;
  } finally {
    cancel();
    upload.signal.removeEventListener("abort", stop);
  }
}

/** The backup of a diverged node must not appear, because no replay could tell that it is wrong. */
async function awaitConfirmation(upload: Upload, signal: AbortSignal): Promise<void> {
  const { clock } = upload;
  const startedAt = clock.now();
  const timeoutMs = Math.max(CONFIRMATION_MS, CONFIRMATION_ROUNDS * upload.peerMs);
  while (!upload.isConfirmed() && !signal.aborted) {
    const waitedMs = clock.now() - startedAt;
    if (upload.isFinal() && waitedMs >= FINAL_CONFIRMATION_MS) return;
    if (waitedMs >= timeoutMs) throw new Error("no majority has confirmed this node's state");
    await new Promise<void>((resolve) => clock.after(CHECK_MS, resolve));
  }
}

/** Names have whole seconds, and a backup must not replace one of those in `backupNames`. */
export async function unusedSecond(
  { clock, wallClock }: { readonly clock: Clock; readonly wallClock: () => number },
  backupNames: string,
): Promise<number> {
  for (;;) {
    const at = 1_000 * Math.floor(wallClock() / 1_000);
    if (!backupNames.includes(`-${at / 1_000}.label`)) return at;
    await new Promise<void>((resolve) => clock.after(at + 1_000 - wallClock(), resolve));
  }
}
