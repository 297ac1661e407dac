/**
 * `quorate pull --watch`. Each round writes the newest revision and then runs the program, so no
 * file changes while the program runs. A round that would delete files waits for a quiet prefix.
 */
import { byteStringToText } from "../../lib/buffer.nodejs.ts";
import { isTransient, QuorateError } from "../../client/error.ts";
import { follow, type Followed } from "../../client/watch/follow.ts";
import { listPage } from "../../client/lists.ts";
import { backoffMs, pause } from "../../client/transport/retries.ts";
import { mayBeLockKey } from "../../client/undo/undo.ts";
import { formatExactDuration } from "../arguments/argument-parsers.ts";
import { CommandError, EXIT, interruptible } from "../exit.ts";
import { messageWithHint, type Session } from "../session.ts";
import { ChangedKeys } from "./changed-keys.ts";
import type { Candidate } from "./lock-keys.ts";
import { Mirror } from "./mirror.ts";
import {
  noFilesText,
  preparePull,
  type Pull,
  type PullArguments,
  type PullFlags,
  writeOptionsOf,
} from "./pull.ts";
import { removalsOf } from "./pull-apply.ts";
import { NoConsentError, requireConsent } from "./pull-consent.ts";
import { QuietWait } from "./pull-quiet.ts";
import { printResult, printSkipped, sparedNotices } from "./pull-report.ts";

const RETRY_FIRST_MS = 1_000;
const RETRY_MAX_MS = 60_000;
/** An outage is reported if two checks in a row find it. A failover takes less time. */
const OUTAGE_CHECK_MS = 5_000;

/** Runs until it rejects with CommandError, Interrupted or QuorateError. */
export async function pull(
  session: Session,
  given: PullArguments,
  flags: PullFlags,
): Promise<never> {
  const job = await preparePull(session, given, flags);
  return await interruptible(async (signal) => {
    // The calls of a followed value end with their client.
    signal.addEventListener("abort", () => void session.caller.close());
    try {
      return await new Watch(job, signal).run();
    } catch (error) {
      signal.throwIfAborted();
      throw error;
    }
  });
}

class Watch {
  readonly #job: Pull;
  readonly #signal: AbortSignal;
  readonly #changes = new ChangedKeys();
  readonly #quiet = new QuietWait(() => this.#due.resolve());
  #mirror: Mirror;
  /** The revision in the folder. Null until a round has written it, and after one has failed to. */
  #heldRevision: number | null = null;
  #isEmpty = false;
  /** Only the first plan shows whether the folder is the wrong one. */
  #isFolderAccepted = false;
  /** The latest notices about spared files, which are not repeated. */
  #notices: ReadonlySet<string> = new Set();
  /** The number of rounds in a row that have failed. */
  #failures = 0;
  /** Runs between a failed round and its retry. */
  #retryTimer: NodeJS.Timeout | null = null;
  /** Resolved when a round is due, or when the command must end. */
  #due = Promise.withResolvers<void>();
  /** The permanent error of the followed value. */
  #end: { readonly error: unknown } | null = null;

  constructor(job: Pull, signal: AbortSignal) {
    this.#job = job;
    this.#signal = signal;
    this.#mirror = new Mirror(job);
  }

  async run(): Promise<never> {
    const followed = await this.#follow();
    const outageTimer = reportOutages(followed, this.#job.session);
    this.#signal.addEventListener("abort", () => this.#due.resolve());
    void this.#listen(followed);
    try {
      for (;;) {
        await this.#due.promise;
        this.#due = Promise.withResolvers();
        this.#signal.throwIfAborted();
        if (this.#end !== null) throw this.#end.error;
        await this.#round().catch((error: unknown) => this.#onFailure(error));
      }
    } finally {
      clearInterval(outageTimer);
      clearTimeout(this.#retryTimer ?? undefined);
      this.#quiet.end();
      followed.close();
    }
  }

  /** A followed value outlasts an outage only once it has started. */
  async #follow(): Promise<Followed<number>> {
    const { session, prefix } = this.#job;
    let reported = "";
    for (let failures = 1; ; failures++) {
      try {
        return await follow(session.caller, { prefix: byteStringToText(prefix) }, this.#changes);
      } catch (error) {
        if (!(error instanceof QuorateError) || !isTransient(error)) throw error;
        if (error.code !== reported) session.warn(`waiting: ${messageWithHint(error)}`);
        reported = error.code;
      }
      await pause(backoffMs(failures), this.#signal);
    }
  }

  async #listen(followed: Followed<number>): Promise<void> {
    try {
      for await (const _ of followed) this.#due.resolve();
    } catch (error) {
      this.#end = { error };
      this.#due.resolve();
    }
  }

  async #round(): Promise<void> {
    const [job, signal] = [this.#job, this.#signal];
    if (this.#quiet.isOver) await this.#quiet.confirm(() => this.#isClusterUp());
    const revision = await this.#takeChanges();
    const hasChanged = await this.#writeFiles(revision);
    const held = this.#heldRevision;
    if (held === null) return;
    // A revision that changes no file, such as that of a lock, does not shorten the backoff.
    if (!hasChanged && this.#retryTimer !== null) return;
    signal.throwIfAborted();
    const code = await job.reload.runIfPending(held);
    if (code !== EXIT.done) return this.#retryLater(`the program has exited with code ${code}`);
    this.#failures = 0;
    clearTimeout(this.#retryTimer ?? undefined);
    this.#retryTimer = null;
  }

  async #isClusterUp(): Promise<boolean> {
    const { session, prefix } = this.#job;
    try {
      await listPage(session.caller, {
        prefix: byteStringToText(prefix),
        limit: 1,
        keysOnly: true,
      });
      return true;
    } catch (error) {
      if (error instanceof QuorateError && isTransient(error)) return false;
      throw error;
    }
  }

  /** Resolves to whether a file has changed. */
  async #writeFiles(revision: number): Promise<boolean> {
    const [job, mirror] = [this.#job, this.#mirror];
    const wasEmpty = this.#isEmpty;
    this.#isEmpty = !mirror.hasFiles;
    if (this.#isEmpty) {
      this.#quiet.end();
      printSkipped(job, mirror);
      if (!wasEmpty) job.session.warn(`${noFilesText(job)}; waiting for keys`);
      return false;
    }
    const heldRevision = this.#heldRevision;
    this.#heldRevision = null;
    const planned = mirror.plan();
    if (!this.#isFolderAccepted) await requireConsent(planned, job, this.#signal);
    this.#isFolderAccepted = true;
    if (!this.#quiet.isOver && removalsOf(planned).length > 0) {
      this.#heldRevision = heldRevision;
      this.#quiet.wait();
      return false;
    }
    this.#quiet.end();
    const plan = await mirror.write(writeOptionsOf(job, this.#signal), planned);
    this.#heldRevision = revision;
    const skipped = printSkipped(job, mirror);
    const notices = new Set(sparedNotices(job, plan));
    for (const notice of notices) if (!this.#notices.has(notice)) job.session.warn(notice);
    if (notices.size > 0) this.#notices = notices;
    const hasChanged = plan.writes.length + plan.removals.length > 0;
    if (hasChanged || heldRevision === null) printResult(job, { plan, revision, skipped });
    return hasChanged;
  }

  /** Gives the mirror all changes up to the newest revision, which it returns. */
  async #takeChanges(): Promise<number> {
    const { prefix, lockKeys, isExcluded } = this.#job;
    const changes = this.#changes.take();
    const candidates = new Map<string, Candidate>();
    for (const [key, entry] of changes.entries) {
      if (entry === null || !mayBeLockKey(key)) continue;
      candidates.set(key, { modRevision: entry.modRevision, hasValue: entry.bytes.length > 0 });
    }
    const locks = await lockKeys
      .among(candidates, changes.revision, this.#signal)
      .catch((error: unknown) => {
        this.#changes.putBack(changes);
        throw error;
      });
    if (changes.isWhole) this.#mirror = new Mirror(this.#job);
    for (const [key, entry] of changes.entries) {
      const name = key.slice(prefix.length);
      if (isExcluded(name)) continue;
      this.#quiet.noteChange();
      this.#mirror.set(name, locks.get(key) ?? entry?.bytes ?? null);
    }
    return changes.revision;
  }

  #onFailure(error: unknown): void {
    if (!(error instanceof CommandError) || error instanceof NoConsentError) throw error;
    if (error.exitCode === EXIT.cannotRun || error.exitCode === EXIT.noProgram) throw error;
    this.#quiet.end();
    this.#retryLater(error.message);
  }

  #retryLater(problem: string): void {
    this.#signal.throwIfAborted();
    const delayMs = Math.min(RETRY_FIRST_MS * 2 ** this.#failures++, RETRY_MAX_MS);
    this.#job.session.warn(`${problem}; trying again in ${formatExactDuration(delayMs)}`);
    clearTimeout(this.#retryTimer ?? undefined);
    this.#retryTimer = setTimeout(() => {
      this.#retryTimer = null;
      this.#due.resolve();
    }, delayMs);
  }
}

/** Warns when the files may be outdated, and when they no longer are. */
function reportOutages(followed: Followed<number>, { warn }: Session): NodeJS.Timeout {
  let staleChecks = 0;
  return setInterval(() => {
    if (!followed.isStale && staleChecks >= 2) warn("the cluster responds again");
    staleChecks = followed.isStale ? staleChecks + 1 : 0;
    if (staleChecks === 2) warn("the cluster does not respond; the files stay as they are");
  }, OUTAGE_CHECK_MS);
}
