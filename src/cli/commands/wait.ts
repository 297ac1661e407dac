/** `quorate wait`: ends when a key exists, has a value, or is gone. */
import { Buffer } from "node:buffer";
import type { Command } from "commander";
import { isTransient, QuorateError } from "../../client/error.ts";
import type { Projection } from "../../client/follow.ts";
import { LinkedController } from "../../client/linked-controller.ts";
import { backoffMs, pause } from "../../client/retries.ts";
import { UNIT_MS } from "../../lib/parse.ts";
import { durationParser, formatExactDuration, keyArgument } from "../argument-parsers.ts";
import { CommandError, EXIT, interruptible } from "../exit.ts";
import { prepareQuickExit } from "../quick-exit.ts";
import { type CommonOptions, type Session, withCommonOptions, withSession } from "../session.ts";

interface WaitFlags extends CommonOptions {
  readonly deleted?: boolean;
  readonly within?: number;
}

interface Condition {
  readonly key: string;
  /** Completes "the key …" if the condition holds. It omits the value, which may be a secret. */
  readonly state: string;
  /** `bytes` is null if the key does not exist. */
  readonly holdsFor: (bytes: Uint8Array | null) => boolean;
}

/** A timer of Node.js lasts at most 24.8 days. */
const WITHIN_MAX_MS = 24 * UNIT_MS.d;

const NOTES = `
The command ends at once if the condition already holds. Once it has reached a node, it waits
through outages.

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
    .argument("[value]", "wait until the key has exactly this value")
    .option("--deleted", "wait until the key does not exist")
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

function conditionOf(key: string, value: string | undefined, { deleted }: WaitFlags): Condition {
  if (deleted === true) {
    if (value === undefined) return { key, state: "is gone", holdsFor: (bytes) => bytes === null };
    throw new CommandError("specify either a value or --deleted", EXIT.usage);
  }
  if (value === undefined) return { key, state: "exists", holdsFor: (bytes) => bytes !== null };
  const wanted = Buffer.from(value);
  const holdsFor = (bytes: Uint8Array | null): boolean => bytes !== null && wanted.equals(bytes);
  return { key, state: "has the value", holdsFor };
}

async function wait(session: Session, condition: Condition, { within }: WaitFlags): Promise<void> {
  const { key, state } = condition;
  const deadline = within === undefined ? undefined : AbortSignal.timeout(within);
  try {
    const revision = await interruptible((signal) =>
      outlastOutages(session, condition, new LinkedController(signal, deadline).signal),
    );
    session.output.print(`${key} ${state}: revision ${revision}`, { key, revision }, [revision]);
  } catch (error) {
    if (within === undefined || error !== deadline?.reason) throw error;
    const text = `stopped waiting until ${key} ${state} after ${formatExactDuration(within)}`;
    throw new CommandError(text, EXIT.no);
  }
}

/** A watch survives an outage only once it has started, which needs a leader. */
async function outlastOutages(
  session: Session,
  condition: Condition,
  signal: AbortSignal,
): Promise<number> {
  for (let failures = 1; ; failures++) {
    try {
      return await watchUntil(session, condition, signal);
    } catch (error) {
      const isOutage = error instanceof QuorateError && isTransient(error);
      if (!isOutage || !session.caller.hasReachedNode) throw error;
      await pause(backoffMs(failures), signal);
    }
  }
}

/** Resolves to a revision at which the condition held, even if it held only briefly. */
async function watchUntil(
  { caller, warn }: Session,
  { key, holdsFor }: Condition,
  signal: AbortSignal,
): Promise<number> {
  // Imported here, as the other commands start faster without it.
  const { Followed } = await import("../../client/follow.ts");
  signal.throwIfAborted();
  let heldAt: number | null = null;
  let lists = 0;
  const read: Projection<number | null>["read"] = (entries, revision, events) => {
    // The revision is 0 until the key has been read.
    if (revision === 0 || heldAt !== null) return heldAt;
    if (events === undefined && ++lists > 1) warn(`some changes of ${key} may have been missed`);
    if (holdsFor(entries.get(key)?.bytes ?? null)) heldAt = revision;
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
