/** Warns if backups that this process has seen disappear, as when a share is unmounted. */
import type { Survey } from "../layout/archive-survey.ts";
import type { ArchiverDeps } from "./archiver-deps.ts";
import type { PlacedBackup } from "../layout/backup-order.ts";
import { clusterIdOfBackup, type StoredBackup } from "../targets/target.ts";

/** A location that hangs delays the stop of a node with nothing to archive by at most this. */
const STOP_CHECK_MS = 2_000;

type LossDeps = Pick<ArchiverDeps, "target" | "clock" | "log">;

export class LostBackups {
  readonly #deps: LossDeps;
  /** The names of the bases that were reported as lost. */
  readonly #lost = new Set<string>();
  /** The base that stayed in the mount point when the share returned. */
  #stray: string | null = null;

  constructor(deps: LossDeps) {
    this.#deps = deps;
  }

  compare(before: Survey, now: Survey): void {
    const { target, log } = this.#deps;
    if (before === now) return;
    const { base } = before;
    const hasAppeared = (name: string | null): boolean => has(now, name) && !has(before, name);
    if ([...this.#lost].some(hasAppeared)) {
      this.#lost.clear();
      this.#stray = base?.name ?? null;
      log.info(`the earlier backups are back in ${target.text}`);
      return;
    }
    if (base === null || has(now, base.name) || now.damage !== null) return;
    // Pruning always leaves a later backup.
    const isSuccessor = ({ index, at, label }: PlacedBackup): boolean =>
      label === null ? at >= base.at : index >= base.index;
    if (hasAppeared(this.#stray) || !now.backups.some(isSuccessor)) this.#warn(base);
  }

  /** A stop has no time for a survey, so any unknown backup counts as a successor of the base. */
  async checkAtStop({ base, backups }: Survey, timeoutMs: number): Promise<void> {
    const { target, clock } = this.#deps;
    if (base === null) return;
    const timeout = Promise.withResolvers<null>();
    const cancel = clock.after(Math.min(timeoutMs, STOP_CHECK_MS), () => timeout.resolve(null));
    const files = await Promise.race([target.list().catch(() => null), timeout.promise]);
    cancel();
    if (files === null) return;
    const older = new Set(backups.slice(0, backups.indexOf(base)).map(({ name }) => name));
    const own = files.filter((file) => clusterIdOfBackup(file) === clusterIdOfBackup(base));
    if (own.every(({ name }) => older.has(name))) this.#warn(base);
  }

  #warn({ name }: StoredBackup): void {
    const { target, log } = this.#deps;
    if (this.#lost.has(name)) return;
    this.#lost.add(name);
    const advice = "check that it is still mounted, and what removes files there";
    log.warn(`backups have disappeared from ${target.text}: ${advice}`);
  }
}

function has({ backups }: Survey, name: string | null): boolean {
  return backups.some((backup) => backup.name === name);
}
