/** What a node knows of the location: its last listing, and its own uploads since. */
import { must } from "../../lib/assert.ts";
import type { Clock } from "../../lib/clock.ts";
import { comparePoints, type Point } from "../layout/archive-format.ts";
import { type ArchivePlace, type Survey, survey, type Tail } from "../layout/archive-survey.ts";
import type { StoredBackup } from "../targets/target.ts";
import { hasBase, surveyMsOf } from "./archive-steps.ts";
import type { ArchiverDeps } from "./archiver-deps.ts";

type ViewDeps = Pick<ArchiverDeps, "settings" | "clock" | "wallClock">;

interface Surveyed {
  readonly survey: Survey;
  readonly surveyedAt: number;
  /** When each backup was made, on the monotonic clock. */
  readonly madeAt: ReadonlyMap<string, number>;
  /** The offset at which the archive ended when this node first saw the base. */
  readonly offsetAtBase: number;
}

export interface View extends Tail, Surveyed {
  /** When the listing began. */
  readonly listedAt: number;
  /** How long it took to find the end, which is about one round trip. */
  readonly listingMs: number;
  /** Whether no running member has the entries after `end`. */
  readonly isGapFinal: boolean;
  /** See plain-uploads.ts. */
  readonly lacksRecipients: boolean;
}

interface Urgency {
  /** Whether this node waits for a backup, which only a survey shows. */
  readonly isBackupAwaited: boolean;
  readonly isStopping: boolean;
}

export class LocationView {
  readonly #deps: ViewDeps;
  #current: View | null = null;
  /** When the first listing began that has failed or is still running. */
  #unanswered: { readonly since: number; readonly hasFailed: boolean } | null = null;

  constructor(deps: ViewDeps) {
    this.#deps = deps;
  }

  /** Null until the first listing has succeeded. */
  get current(): View | null {
    return this.#current;
  }

  get listed(): View {
    return must(this.#current, "no listing");
  }

  get isUntried(): boolean {
    return this.#current === null && this.#unanswered === null;
  }

  get isSurveyDue(): boolean {
    const { settings, clock } = this.#deps;
    return this.#current === null || clock.now() - this.#current.surveyedAt >= surveyMsOf(settings);
  }

  /** For how long listings have failed or hung. The files may be gone, even if nobody writes. */
  get unreadableMs(): number {
    const { settings, clock } = this.#deps;
    if (this.#unanswered === null) return 0;
    const ms = clock.now() - this.#unanswered.since;
    return this.#unanswered.hasFailed || ms > surveyMsOf(settings) ? ms : 0;
  }

  /** Runs a listing that starts from the current view. Resolves to the view that it replaces. */
  async refresh(list: (before: View | null) => Promise<View>): Promise<View | null> {
    const before = this.#current;
    this.#unanswered ??= { since: this.#deps.clock.now(), hasFailed: false };
    try {
      const listed = await list(before);
      const replaced = this.#current;
      this.#current = merge(listed, { before, current: replaced });
      this.#unanswered = null;
      return replaced;
    } catch (error) {
      this.#unanswered &&= { ...this.#unanswered, hasFailed: true };
      throw error;
    }
  }

  /** Surveys the location if that is due, or its backups have changed. */
  async surveyIfDue(place: ArchivePlace, tail: Tail, urgency: Urgency): Promise<Surveyed> {
    const before = this.#current;
    if (before === null) return this.#survey(place, tail);
    const isUnchanged =
      before.backupNames === tail.backupNames && !this.isSurveyDue && !urgency.isBackupAwaited;
    // A stopping node has no time for a survey, unless it cannot append without one.
    const isHurried = urgency.isStopping && !before.survey.hasOtherRecipients;
    const isCurrent = isUnchanged || (isHurried && hasBase({ ...before, ...tail }));
    return isCurrent ? before : this.#survey(place, tail);
  }

  /** This node's own upload has continued the archive up to `end`. */
  extendTo(end: Point): void {
    this.#current = { ...this.listed, end };
  }

  async #survey(place: ArchivePlace, tail: Tail): Promise<Surveyed> {
    const { clock, wallClock } = this.#deps;
    const before = this.#current;
    const surveyedAt = clock.now();
    const found = await survey(place, before?.survey.damage);
    // A date can only tell an age since the last survey, as it may come from a wrong clock.
    const earliest = before?.surveyedAt ?? Number.NEGATIVE_INFINITY;
    const dated = (at: number) => Math.max(earliest, clock.now() - Math.max(0, wallClock() - at));
    const madeAt = new Map(
      found.backups.map(({ name, at }) => [name, before?.madeAt.get(name) ?? dated(at)]),
    );
    const hasSameBase = before !== null && before.survey.base?.name === found.base?.name;
    const offsetAtBase = hasSameBase ? before.offsetAtBase : (tail.end?.offset ?? 0);
    return { survey: found, surveyedAt, madeAt, offsetAtBase };
  }
}

/**
 * A listing never undoes what the node has learned since it began. That is the end of its own
 * upload, or the whole listing of a stop, which runs beside the last regular one.
 */
function merge(listed: View, { before, current }: Record<"before" | "current", View | null>): View {
  if (current === null || current === before) return listed;
  if (current.listedAt !== before?.listedAt) return current;
  const isOutdated =
    current.end !== null && listed.end !== null && comparePoints(current.end, listed.end) > 0;
  return isOutdated ? { ...listed, end: current.end } : listed;
}

export function backupAgeMs({ madeAt }: View, { name }: StoredBackup, clock: Clock): number {
  return clock.now() - must(madeAt.get(name), "a backup without an age");
}
