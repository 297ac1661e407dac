/** `quorate copy`: compares the keys of two prefixes at one revision. */
import {
  deletionOf,
  keysAt,
  type KeyState,
  lockReasonIn,
  type Send,
  type SkipReason,
  type Step,
  stepsBetween,
} from "../../client/undo.ts";
import { KEY_BYTES_MAX } from "../../core/kv/mvcc/key.ts";
import { textToByteString } from "../../lib/buffer.nodejs.ts";
import { oneLine } from "../../lib/text.ts";
import { CommandError, EXIT } from "../exit.ts";
import { historyAt } from "../history/revision-times.ts";
import { Output } from "../output.ts";
import { Progress } from "../progress.ts";
import type { Session } from "../session.ts";
import { formatKey, senderOf } from "../step-preview.ts";
import { pluralize } from "../units.ts";
import { exclusionsOf } from "./exclusions.ts";
import { ENTRIES_MAX, type SourceOptions, TOTAL_BYTES_MAX } from "./push-source.ts";
import { transactionsOf } from "./transactions.ts";
import { type Comparison, type Destination, type WriteFlags, writePrefix } from "./write-prefix.ts";

export interface CopyFlags extends WriteFlags {
  readonly move?: boolean;
}

export interface CopyArguments extends Destination {
  readonly source: string;
}

interface Copy extends SourceOptions {
  readonly send: Send;
  readonly given: CopyArguments;
  readonly flags: CopyFlags;
  readonly revision: number;
}

/** The keys of one prefix, by their names after the prefix, in order. */
type Keys = ReadonlyMap<string, KeyState>;

/** Returns the exit code. Rejects with CommandError, Interrupted or QuorateError. */
export async function copy(
  session: Session,
  given: CopyArguments,
  flags: CopyFlags,
): Promise<number> {
  const job: Copy = {
    given,
    flags,
    send: senderOf(session),
    prefix: textToByteString(given.prefix),
    isExcluded: await exclusionsOf(flags.exclude, session.warn),
    progress: new Progress(new Output(process.stderr)),
    revision: (await historyAt(session.caller)).revision,
  };
  const comparison = await compare(job).finally(() => job.progress.end());
  return writePrefix(comparison, {
    ...job,
    session,
    name: flags.move ? "move" : "copy",
    source: given.source,
    diffLabel: oneLine(given.source),
    refusal,
  });
}

async function compare(job: Copy): Promise<Comparison> {
  const { given, flags, prefix, revision } = job;
  const sources = await readKeys(job, given.source, () => true);
  const ordinary = [...sources.values()].filter((state) => skipReasonOf(state) === null).length;
  // A source that has only skipped keys must not empty the target.
  if (sources.size === 0 || (flags.delete && ordinary === 0)) {
    const keys = sources.size === 0 ? "no keys to copy" : "only locks and keys with a lease";
    throw new CommandError(`${given.source} has ${keys}: nothing was changed`, EXIT.failed);
  }
  const targets = await readKeys(job, given.prefix, (name) => flags.delete || sources.has(name));
  const isSpared = (name: string): boolean =>
    skipReasonOf(sources.get(name)) !== null || skipReasonOf(targets.get(name)) !== null;
  const differences = stepsBetween(
    comparedKeys(sources, isSpared, (state, name) => copyOf(state, prefix + name)),
    comparedKeys(targets, isSpared, (state) => state),
    // A move writes even an equal key, so that the source is deleted only if the copy exists.
    { withCurrentValues: flags.diff === true, rewritesEqual: flags.move === true },
  );
  const writes: Step[] = [];
  for await (const step of differences) writes.push(step);
  const removals = new Map<Step, Step>();
  for (const step of flags.move ? writes : []) {
    const source = sources.get(step.key.slice(prefix.length));
    if (source !== undefined && step.action !== "skip") removals.set(step, deletionOf(source));
  }
  const transactions = transactionsOf(writes, removals);
  // A second run for the remaining keys would delete the moved ones, whose source is gone.
  if (flags.move && flags.delete) {
    for (const [name, source] of sources) {
      if (skipReasonOf(source) !== null || !isSpared(name)) continue;
      throw refusal(prefix + name, "has a lease, so --move with --delete cannot move all keys");
    }
    if (transactions.length > 1 || removals.size < ordinary) {
      const problem = "--move with --delete must move all keys in one transaction, and cannot";
      throw new CommandError(`${problem}: copy with --delete, then move without it`, EXIT.failed);
    }
  }
  const steps = [...writes, ...removals.values(), ...skipsOf(sources), ...skipsOf(targets)];
  const isPartial = steps.some(({ key, reason }) => {
    if (reason !== "lock") return reason === "leased" || reason === "maybe_lock";
    // A lock matters only if it is in the way of an ordinary key.
    const source = key.startsWith(prefix) ? sources.get(key.slice(prefix.length)) : undefined;
    return source !== undefined && skipReasonOf(source) === null;
  });
  return { revision, steps, transactions, isPartial };
}

async function readKeys(
  { send, revision, isExcluded, progress }: Copy,
  prefixText: string,
  isWanted: (name: string) => boolean,
): Promise<Keys> {
  const prefix = textToByteString(prefixText);
  const keys = new Map<string, KeyState>();
  let bytes = 0;
  for await (const state of keysAt(send, { prefix, revision })) {
    const name = state.key.slice(prefix.length);
    if (!isWanted(name) || isExcluded(name)) continue;
    keys.set(name, state);
    progress.show(`reading ${pluralize(keys.size, "key")}`);
    bytes += state.key.length + state.value.length;
    if (keys.size > ENTRIES_MAX || bytes > TOTAL_BYTES_MAX) {
      const text = `${prefixText} has more than ${ENTRIES_MAX} keys or 1 GiB`;
      throw new CommandError(`${text}: copy it in parts`, EXIT.failed);
    }
  }
  return keys;
}

async function* comparedKeys(
  keys: Keys,
  isSpared: (name: string) => boolean,
  convert: (state: KeyState, name: string) => KeyState,
): AsyncGenerator<KeyState, void> {
  for (const [name, state] of keys) if (!isSpared(name)) yield convert(state, name);
}

function copyOf(state: KeyState, key: string): KeyState {
  if (key.length > KEY_BYTES_MAX) {
    throw refusal(state.key, `needs a target key of more than ${KEY_BYTES_MAX} bytes`);
  }
  // The lease of a TTL belongs to one key, so the copy takes only its remaining time.
  return { ...state, key, lease: state.lease && { ...state.lease, id: null, hasEnded: true } };
}

function skipReasonOf(state: KeyState | undefined): SkipReason | null {
  if (state === undefined || state.lease === null) return null;
  const { expiresAt, hasEnded } = state.lease;
  const leaseReason = hasEnded ? "lease_ended" : "leased";
  return lockReasonIn(state) ?? (expiresAt === null ? leaseReason : null);
}

function skipsOf(keys: Keys): Step[] {
  return [...keys.values()].flatMap((state) => {
    const reason = skipReasonOf(state);
    return reason === null ? [] : { ...deletionOf(state), action: "skip", reason };
  });
}

function refusal(key: string, problem: string): CommandError {
  return new CommandError(`${formatKey(key).name} ${problem}: nothing was changed`, EXIT.failed);
}
