/** `quorate copy`: compares the keys of two prefixes, key by key. */
import {
  deletionOf,
  joined,
  keysAt,
  type KeyState,
  lockReasonIn,
  type Send,
  skipOf,
  type SkipReason,
  type Step,
  stepOf,
  withCurrentValue,
} from "../../client/undo/undo.ts";
import { KEY_BYTES_MAX } from "../../core/kv/mvcc/key.ts";
import { textToByteString } from "../../lib/buffer.nodejs.ts";
import { oneLine } from "../../lib/text.ts";
import { CommandError, EXIT } from "../exit.ts";
import { historyAt } from "../history/revision-times.ts";
import { Output } from "../output/output.ts";
import { Progress } from "../output/progress.ts";
import type { Session } from "../session.ts";
import { formatKey } from "../steps/step-preview.ts";
import { senderOf } from "../steps/step-writing.ts";
import { pluralize } from "../output/units.ts";
import { exclusionsOf } from "./exclusions.ts";
import type { SourceOptions } from "./push-source.ts";
import { type Comparison, type Destination, type WriteFlags, writePrefix } from "./write-prefix.ts";

export interface CopyFlags extends WriteFlags {
  readonly move?: boolean;
  readonly revision?: number;
}

export interface CopyArguments extends Destination {
  readonly source: string;
}

interface Copy extends SourceOptions {
  readonly send: Send;
  readonly given: CopyArguments;
  readonly flags: CopyFlags;
  /** The prefix of the source, as a byte string. */
  readonly sourcePrefix: string;
  /** The current revision, at which the target is read. */
  readonly revision: number;
  readonly sourceRevision: number;
  /** The locks in the target that are in the way of an ordinary key. The comparison adds them. */
  readonly blockingLocks: Set<string>;
}

/** The keys of both prefixes that have the same name after the prefix. */
interface Pair {
  readonly source: KeyState | null;
  readonly target: KeyState | null;
}

/** Returns the exit code. Rejects with CommandError, Interrupted or QuorateError. */
export async function copy(
  session: Session,
  given: CopyArguments,
  flags: CopyFlags,
): Promise<number> {
  const { revision } = await historyAt(session.caller);
  const job: Copy = {
    given,
    flags,
    revision,
    sourceRevision: flags.revision ?? revision,
    send: senderOf(session),
    prefix: textToByteString(given.prefix),
    sourcePrefix: textToByteString(given.source),
    isExcluded: await exclusionsOf(flags.exclude, session.warn),
    progress: new Progress(new Output(process.stderr)),
    blockingLocks: new Set(),
  };
  const comparison: Comparison = {
    revision,
    sourceRevision: job.sourceRevision,
    steps: () => stepsOf(job),
    isMissed: ({ key, reason }) =>
      reason === "leased" || reason === "maybe_lock" || job.blockingLocks.has(key),
    refusalToDivide: mustMoveAll(job) ? incompleteMoveError() : undefined,
  };
  const prefixes = flags.move ? [job.sourcePrefix, job.prefix] : [job.prefix];
  return writePrefix(comparison, {
    ...job,
    session,
    targets: prefixes.map((prefix) => ({ prefix })),
    name: flags.move ? "move" : "copy",
    source: given.source,
    diffLabel: oneLine(given.source),
    refusal,
  });
}

async function* stepsOf(job: Copy): AsyncGenerator<Step, void> {
  const { given, flags, progress } = job;
  let [sources, ordinary] = [0, 0];
  for await (const pair of pairsOf(job)) {
    if (pair.source !== null) progress.show(`reading ${pluralize(++sources, "key")}`);
    if (isOrdinary(pair.source)) ordinary++;
    yield* stepsOfPair(job, pair);
  }
  // A source that has only skipped keys must not empty the target.
  if (sources === 0 || (flags.delete && ordinary === 0)) {
    const keys = sources === 0 ? "no keys to copy" : "only locks and keys with a lease";
    throw new CommandError(`${given.source} has ${keys}: nothing was changed`, EXIT.failed);
  }
}

async function* pairsOf(job: Copy): AsyncGenerator<Pair, void> {
  const { flags, prefix, sourcePrefix, revision, sourceRevision } = job;
  // A move deletes the current source, so that must be what it copies.
  const movesEarlierState = flags.move === true && sourceRevision !== revision;
  const streams = [
    namesIn(job, sourcePrefix, sourceRevision),
    namesIn(job, prefix, revision),
    ...(movesEarlierState ? [namesIn(job, sourcePrefix, revision)] : []),
  ];
  for await (const [named = null, existing = null, current = named] of joined(streams)) {
    const source = named && { ...named, key: sourcePrefix + named.key };
    const target = existing && { ...existing, key: prefix + existing.key };
    if (source !== null && isOrdinary(source) && current?.modRevision !== source.modRevision) {
      const text = `${formatKey(source.key).name} has changed since revision ${sourceRevision}`;
      throw new CommandError(`${text}, so it cannot be moved: nothing was changed`, EXIT.no);
    }
    if (source !== null || (target !== null && flags.delete)) yield { source, target };
  }
}

/** Yields the keys of a prefix that are not excluded, under their names after the prefix. */
async function* namesIn(
  { send, isExcluded }: Copy,
  prefix: string,
  revision: number,
): AsyncGenerator<KeyState, void> {
  for await (const state of keysAt(send, { prefix, revision })) {
    const name = state.key.slice(prefix.length);
    if (!isExcluded(name)) yield { ...state, key: name };
  }
}

function stepsOfPair(job: Copy, { source, target }: Pair): readonly Step[] {
  const { flags } = job;
  const skips = [source, target].flatMap((state) => skipsOf(state));
  if (skips.length > 0) {
    if (target !== null && isOrdinary(source)) noteObstacle(job, target);
    return skips;
  }
  // A move writes even an equal key, so that the source is deleted only if the copy exists.
  const plain = stepOf(source && copyOf(job, source), target, flags.move === true);
  if (plain === null) return [];
  const step = flags.diff ? withCurrentValue(plain, target) : plain;
  if (source === null) return [step];
  if (step.action === "skip") {
    if (mustMoveAll(job)) throw incompleteMoveError();
    if (step.reason === "lock") job.blockingLocks.add(step.key);
    return [step];
  }
  if (!flags.move) return [step];
  const removal = deletionOf(source);
  return [{ ...step, removal: flags.diff ? withCurrentValue(removal, source) : removal }];
}

/** Notes a skipped key of the target that keeps an ordinary key from being copied. */
function noteObstacle(job: Copy, target: KeyState): void {
  if (mustMoveAll(job)) {
    throw refusal(target.key, "has a lease, so --move with --delete cannot move all keys");
  }
  if (skipReasonOf(target) === "lock") job.blockingLocks.add(target.key);
}

/** A second run for the remaining keys would delete the moved ones, whose source is gone. */
function mustMoveAll({ flags }: Copy): boolean {
  return flags.move === true && flags.delete === true;
}

function incompleteMoveError(): CommandError {
  const problem = "--move with --delete must move all keys in one transaction, and cannot";
  return new CommandError(`${problem}: copy with --delete, then move without it`, EXIT.failed);
}

function copyOf({ prefix, sourcePrefix }: Copy, state: KeyState): KeyState {
  const key = prefix + state.key.slice(sourcePrefix.length);
  if (key.length > KEY_BYTES_MAX) {
    throw refusal(state.key, `needs a target key of more than ${KEY_BYTES_MAX} bytes`);
  }
  // The lease of a TTL belongs to one key, so the copy takes only its remaining time.
  return { ...state, key, lease: state.lease && { ...state.lease, id: null, hasEnded: true } };
}

function isOrdinary(state: KeyState | null): boolean {
  return state !== null && skipReasonOf(state) === null;
}

function skipReasonOf(state: KeyState): SkipReason | null {
  if (state.lease === null) return null;
  const { expiresAt, hasEnded } = state.lease;
  const leaseReason = hasEnded ? "lease_ended" : "leased";
  return lockReasonIn(state) ?? (expiresAt === null ? leaseReason : null);
}

function skipsOf(state: KeyState | null): readonly Step[] {
  const reason = state && skipReasonOf(state);
  return state === null || reason === null ? [] : [skipOf(deletionOf(state), reason)];
}

function refusal(key: string, problem: string): CommandError {
  return new CommandError(`${formatKey(key).name} ${problem}: nothing was changed`, EXIT.failed);
}
