/**
 * Finds out whether this node could archive faster than the peers whose claims it waits for. Their
 * progress cannot tell, because all members may share a slow link. So a node that has waited for a
 * while uploads a small part beside them, a *trial*, and compares its speed with their progress.
 *
 * A takeover needs nothing from the holder, which may hang or run an earlier release. On a shared
 * link, a trial is no faster than the holder. A link that recovers is noticed only at that member's
 * next trial.
 */
import { comparePoints, type Point } from "../layout/archive-format.ts";
import { type ArchiveQueue, memoryBetween } from "./archive-queue.ts";
import { firstPartBytesOf, PART_INTERVALS, partBytesOf, tickMsOf } from "./archive-steps.ts";
import type { ArchiverDeps } from "./archiver-deps.ts";

/** A node replaces its peers only if it is this many times as fast, so that equals never do. */
const SPEEDUP_MIN = 1.5;
/** The size of the first trial, as a share of a first part. */
const FIRST_TRIAL_SHARE = 1 / 16;
/** A later trial should take this share of an interval, or enough round trips to hide latency. */
const TRIAL = { intervals: 1 / 4, roundTrips: 4 };
/** The pause after a trial, as a multiple of its duration. It limits the cost on a shared link. */
const PAUSE_FACTOR = 12;
/**
 * A long trial may have met a fault that has ended. So the pause exceeds this many intervals only
 * by a multiple of the shorter of the last two trials.
 */
const LONG_PAUSE = { intervals: 8, factor: 2 };
/** The pause also ends when the archive has grown by this many times the trial's size. */
const BYTES_PER_TRIAL = 24;

type TrialDeps = Pick<ArchiverDeps, "settings" | "clock">;
type Backlog = Pick<ArchiveQueue, "bytes" | "lastIndex">;

/** The period over which the peers are judged. */
interface Wait {
  readonly since: number;
  /** The end of the archive at that time. */
  readonly from: Point;
  /** The wait is over when the archive has reached this entry. */
  readonly until: number;
}

interface Trial {
  readonly from: Point;
  readonly bytes: number;
  /** Zero if the upload has failed. */
  readonly bytesPerMs: number;
  readonly endedAt: number;
  readonly ms: number;
  /** The duration of the trial before it, or zero. */
  readonly previousMs: number;
}

export class UploadTrials {
  readonly #queue: Backlog;
  readonly #deps: TrialDeps;
  #wait: Wait | null = null;
  #last: Trial | null = null;

  constructor(queue: Backlog, deps: TrialDeps) {
    this.#queue = queue;
    this.#deps = deps;
  }

  /** Whether this node would have brought the archive well beyond `end` while it waited. */
  isFaster(end: Point): boolean {
    // A listing does not show the part that a peer is uploading.
    const runningBytes = Math.min(this.#queue.bytes, partBytesOf(this.#deps.settings));
    return (this.#leadBytes(end) ?? 0) > runningBytes;
  }

  /** A peer's claim has kept this node from continuing the archive after `end`. */
  noteRefusal(end: Point): void {
    // Peers that have kept up are judged afresh, so that their past speed hides no slowdown.
    const haveKeptUp = (this.#leadBytes(end) ?? 1) <= 0;
    if (this.#waitAt(end) !== null && !haveKeptUp) return;
    this.#wait = { since: this.#deps.clock.now(), from: end, until: this.#queue.lastIndex };
  }

  endWait(): void {
    this.#wait = null;
  }

  /** The memory that a trial after `end` may take, or null if none is due. */
  dueBytes(end: Point, roundTripMs: number): number | null {
    const { settings } = this.#deps;
    if (this.#ripeWaitAt(end) === null || this.#currentTrialAt(end) !== null) return null;
    if (this.#last === null) return firstPartBytesOf(settings) * FIRST_TRIAL_SHARE;
    const ms = Math.max(TRIAL.intervals * settings.partMs, TRIAL.roundTrips * roundTripMs);
    return Math.min(this.#last.bytesPerMs * ms, settings.queueBytesMax);
  }

  /** Runs and measures the upload of the entries after `from` and up to `to`. */
  async run(from: Point, to: Point, upload: () => Promise<void>): Promise<void> {
    const { clock } = this.#deps;
    const [startedAt, bytes] = [clock.now(), memoryBetween(from, to)];
    let storedBytes = 0;
    try {
      await upload();
      storedBytes = bytes;
    } finally {
      const ms = Math.max(1, clock.now() - startedAt);
      const times = { endedAt: clock.now(), ms, previousMs: this.#last?.ms ?? 0 };
      this.#last = { from, bytes, bytesPerMs: storedBytes / ms, ...times };
    }
    // Only the progress of a peer ends the wait.
    this.#wait &&= { ...this.#wait, until: Math.max(this.#wait.until, to.index + 1) };
  }

  /** How far this node would be ahead of peers with a bonus on their speed; null if unknown. */
  #leadBytes(end: Point): number | null {
    const [wait, trial] = [this.#ripeWaitAt(end), this.#currentTrialAt(end)];
    if (wait === null || trial === null) return null;
    const ownBytes = trial.bytesPerMs * (this.#deps.clock.now() - wait.since);
    return ownBytes - SPEEDUP_MIN * memoryBetween(wait.from, end);
  }

  #waitAt(end: Point): Wait | null {
    const wait = this.#wait;
    if (wait?.from.generation !== end.generation) return null;
    return comparePoints(wait.from, end) <= 0 && end.index < wait.until ? wait : null;
  }

  /** The wait, if a peer has had the time for a part. The tick after that time may come early. */
  #ripeWaitAt(end: Point): Wait | null {
    const { settings, clock } = this.#deps;
    const wait = this.#waitAt(end);
    const ripeMs = PART_INTERVALS * settings.partMs - tickMsOf(settings) / 2;
    return wait !== null && clock.now() - wait.since >= ripeMs ? wait : null;
  }

  /** The last trial, until the pause after it has ended. */
  #currentTrialAt(end: Point): Trial | null {
    const { settings, clock } = this.#deps;
    const trial = this.#last;
    if (trial === null) return null;
    const ageMs = clock.now() - trial.endedAt;
    if (ageMs < settings.partMs) return trial;
    const shorterMs = Math.min(trial.ms, trial.previousMs);
    const longMs = LONG_PAUSE.intervals * settings.partMs + LONG_PAUSE.factor * shorterMs;
    const isPaidFor =
      end.generation !== trial.from.generation ||
      memoryBetween(trial.from, end) >= BYTES_PER_TRIAL * trial.bytes;
    return isPaidFor || ageMs >= Math.min(PAUSE_FACTOR * trial.ms, longMs) ? null : trial;
  }
}
