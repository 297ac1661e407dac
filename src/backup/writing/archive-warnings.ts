/** Logs what is wrong with the location. A cause that persists is logged once. */
import { AssertionError } from "../../lib/assert.ts";
import { type ArchivePlace, findFork, type Survey } from "../layout/archive-survey.ts";
import { reasonOf } from "../targets/target.ts";
import { type Need, patienceMs, type Situation, surveyMsOf } from "./archive-steps.ts";
import type { ArchiverDeps } from "./archiver-deps.ts";

type WarningDeps = Pick<ArchiverDeps, "target" | "settings" | "clock" | "log" | "signal">;

export class ArchiveWarnings {
  readonly #deps: WarningDeps;
  /** The last warning for each cause that persists. */
  readonly #warned = new Map<string, string>();
  #forkCheckedAt = Number.NEGATIVE_INFINITY;

  constructor(deps: WarningDeps) {
    this.#deps = deps;
  }

  noteFailure(error: unknown): void {
    const { target, signal } = this.#deps;
    if (!isFailure(error, signal) || this.#warned.has("target")) return;
    this.#warnOnce("target", `backup to ${target.text} failed: ${reasonOf(error)}; retrying`);
  }

  noteSuccess(): void {
    const { target, log } = this.#deps;
    if (this.#warned.delete("target")) log.info(`${target.text} is reachable again`);
  }

  checkBackups(situation: Situation, need: Need | null, neededMs: number): void {
    const { target } = this.#deps;
    const { survey: found, task } = situation;
    const isLeftToOthers = need !== null && !["gap", "divergence", "backlog"].includes(need);
    const isNeglected = isLeftToOthers && neededMs >= patienceMs(situation, need);
    const isAlone = isNeglected && situation.rank !== 0 && !found.isBackupPending && task === null;
    const other = `the newest backup in ${target.text} may be for another --backup-recipient`;
    const nobody = `no other member is making backups in ${target.text}`;
    this.#warnOnce("damage", found.damage && `in the backups in ${target.text}, ${found.damage}`);
    if (situation.lacksRecipients) {
      const isUnprotected = isAlone && !situation.isStopping;
      const remedy = "set --backup-recipient, or give all members another --backup-to";
      const barred = `this node uploads nothing to ${target.text}, where backups are encrypted`;
      this.#warnOnce("recipients", `${barred}: ${remedy}`);
      this.#warnOnce("unprotected", isUnprotected ? `${nobody} either: ${remedy}` : null);
      return;
    }
    this.#warnOnce("recipients", found.hasOtherRecipients ? other : null);
    if (isAlone && !situation.isStopping)
      this.#warnOnce("alone", `${nobody}: check their --backup-to`);
  }

  async checkForFork(place: ArchivePlace, { isShared, base }: Survey): Promise<void> {
    const { settings, clock } = this.#deps;
    if (clock.now() - this.#forkCheckedAt < surveyMsOf(settings)) return;
    if (!isShared || base === null) return;
    this.#forkCheckedAt = clock.now();
    this.#warnOnce("fork", await findFork(place, settings.ignored ?? []));
  }

  /** A `text` of null means that the cause has ended. */
  #warnOnce(cause: string, text: string | null): void {
    if (text === null) return void this.#warned.delete(cause);
    if (this.#warned.get(cause) !== text) this.#deps.log.warn(text);
    this.#warned.set(cause, text);
  }
}

/** Returns false for an error that the shutdown has caused. Rethrows a bug. */
export function isFailure(error: unknown, signal: AbortSignal): boolean {
  if (error instanceof AssertionError) throw error;
  return !signal.aborted;
}
