/** `quorate wait`: ends when a key exists, has a value, or is gone. */
import { Buffer, isUtf8 } from "node:buffer";
import type { Command } from "commander";
import { isTransient, QuorateError } from "../../client/error.ts";
import type { Projection } from "../../client/watch/follow.ts";
import { LinkedController } from "../../client/linked-controller.ts";
import { backoffMs, pause } from "../../client/transport/retries.ts";
import { UNIT_MS } from "../../lib/parse.ts";
import { durationParser, formatExactDuration, keyArgument } from "../arguments/argument-parsers.ts";
import { CommandError, EXIT, interruptible } from "../exit.ts";
import { prepareQuickExit } from "../quick-exit.ts";
import {
  type CommonOptions,
  messageWithHint,
  type Session,
  withCommonOptions,
  withSession,
} from "../session.ts";

interface WaitFlags extends CommonOptions {
  readonly deleted?: boolean;
  readonly exact?: boolean;
  readonly within?: number;
}

interface Condition {
  readonly key: string;
  /** Completes "the key …" if the condition holds. It omits the value, which may be a secret. */
  readonly state: string;
  /** `bytes` is null if the key does not exist. */
  readonly holdsFor: (bytes: Uint8Array | null) => boolean;
  /** Whether a value for which the condition does not hold looks as if it did. */
  readonly resembles?: (bytes: Uint8Array) => boolean;
}

/** A timer of Node.js lasts at most 24.8 days. */
const WITHIN_MAX_MS = 24 * UNIT_MS.d;

const NOTES = `
The command ends at once if the condition already holds. It waits for its first connection for the
time of --within, or else of --timeout. Once it has reached a node, it waits through outages.

Examples:
  quorate wait db/ready
  quorate wait deploy/phase done --within 10m
  quorate wait maintenance --deleted

Exit codes: 0 success; 1 the time of --within has passed; 2 usage error; 3 no node was reached, or
the key may not be read.`;

export function addWaitCommand(program: Command): void {
  const command = program
    .command("wait")
    .description("Wait until a key exists, has a value, or is deleted.")
    .addArgument(keyArgument())
    .argument("[value]", "wait until the key has this value, with or without a final line ending")
    .option("--deleted", "wait until the key does not exist")
    .option("--exact", "allow a key that ends with a slash; it is still one key, and not a prefix")
    .option(
      "--within <time>",
      "stop waiting after this time (default: no limit)",
      durationParser({ minMs: 1, maxMs: WITHIN_MAX_MS }),
    );
  withCommonOptions(command)
    .addHelpText("after", NOTES)
    .action((key: string, value: string | undefined, flags: WaitFlags) => {
      const condition = conditionOf(key, value, flags);
      return withSession(flags, "read", (session) => {
        prepareQuickExit();
        return wait(session, condition, flags);
      });
    });
}

function conditionOf(key: string, value: string | undefined, flags: WaitFlags): Condition {
  if (key.endsWith("/") && flags.exact !== true) {
    const problem = `${key} looks like a prefix, but wait takes one key`;
    throw new CommandError(`${problem}: name a key under it, or add --exact`, EXIT.usage);
  }
  if (flags.deleted === true) {
    if (value === undefined) return { key, state: "is gone", holdsFor: (bytes) => bytes === null };
    throw new CommandError("specify either a value or --deleted", EXIT.usage);
  }
  if (value === undefined) return { key, state: "exists", holdsFor: (bytes) => bytes !== null };
  // A value that comes from a file or from `echo` has a line ending.
  const wanted = ["", "\n", "\r\n"].map((ending) => Buffer.from(value + ending));
  return {
    key,
    state: "has the value",
    holdsFor: (bytes) => bytes !== null && wanted.some((each) => each.equals(bytes)),
    resembles: (bytes) => isUtf8(bytes) && Buffer.from(bytes).toString().trim() === value.trim(),
  };
}

async function wait(session: Session, condition: Condition, flags: WaitFlags): Promise<void> {
  const { key, state } = condition;
  const { within } = flags;
  const deadline = within === undefined ? undefined : AbortSignal.timeout(within);
  const outages = new Outages(session, flags);
  try {
    const revision = await interruptible((interrupt) => {
      const { signal } = new LinkedController(interrupt, deadline);
      return outages.outlast(() => watchUntil(session, condition, signal), signal);
    });
    session.output.print(`${key} ${state}: revision ${revision}`, { key, revision }, [revision]);
  } catch (error) {
    if (within === undefined || error !== deadline?.reason) throw error;
    outages.throwIfNeverReached();
    const text = `stopped waiting until ${key} ${state} after ${formatExactDuration(within)}`;
    throw new CommandError(text, EXIT.no);
  }
}

/** Retries the start of a watch. A watch survives an outage only once it has started. */
class Outages {
  readonly #session: Session;
  readonly #flags: WaitFlags;
  readonly #startedAt = performance.now();
  #lastError: QuorateError | null = null;
  #hasWarned = false;

  constructor(session: Session, flags: WaitFlags) {
    this.#session = session;
    this.#flags = flags;
  }

  async outlast(watch: () => Promise<number>, signal: AbortSignal): Promise<number> {
    for (let failures = 1; ; failures++) {
      try {
        return await watch();
      } catch (error) {
        if (!(error instanceof QuorateError && isTransient(error))) throw error;
        this.#lastError = error;
        if (!this.#session.caller.hasReachedNode) this.#checkFirstConnection(error);
        await pause(backoffMs(failures), signal);
      }
    }
  }

  throwIfNeverReached(): void {
    if (this.#lastError !== null && !this.#session.caller.hasReachedNode) throw this.#lastError;
  }

  /** Throws the error unless there is still time for a node to start, as at a boot. */
  #checkFirstConnection(error: QuorateError): void {
    const { within, timeout } = this.#flags;
    if (!error.retryable) throw error;
    if (this.#hasWarned || performance.now() - this.#startedAt < timeout) return;
    if (within === undefined) throw error;
    this.#hasWarned = true;
    this.#session.warn(`still waiting for a node: ${messageWithHint(error)}`);
  }
}

/** Resolves to a revision at which the condition held, even if it held only briefly. */
async function watchUntil(
  { caller, warn }: Session,
  { key, holdsFor, resembles }: Condition,
  signal: AbortSignal,
): Promise<number> {
  // Imported here, as the other commands start faster without it.
  const { Followed } = await import("../../client/watch/follow.ts");
  signal.throwIfAborted();
  let heldAt: number | null = null;
  let lists = 0;
  let hasHinted = false;
  const read: Projection<number | null>["read"] = (entries, revision, events) => {
    // The revision is 0 until the key has been read.
    if (revision === 0 || heldAt !== null) return heldAt;
    if (events === undefined && ++lists > 1) warn(`some changes of ${key} may have been missed`);
    const bytes = entries.get(key)?.bytes ?? null;
    if (holdsFor(bytes)) heldAt = revision;
    else if (!hasHinted && bytes !== null && resembles?.(bytes) === true) {
      hasHinted = true;
      warn(`${key} differs from the value only in white space or a byte order mark; still waiting`);
    }
    return heldAt;
  };
  // Unlike a plain watch, a followed value soon leaves a node that is frozen or cut off.
  const followed = new Followed(caller, { key }, { read, isSame: Object.is });
  const close = (): void => followed.close();
  signal.addEventListener("abort", close);
  try {
    for await (const revision of followed) if (revision !== null) return revision;
    throw signal.reason;
  } finally {
    signal.removeEventListener("abort", close);
    close();
  }
}
