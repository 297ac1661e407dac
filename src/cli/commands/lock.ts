/** `quorate lock`: runs a program while it holds a lock. */
import { hostname, userInfo } from "node:os";
import { Argument, type Command, InvalidArgumentError, Option } from "commander";
import { QuorateError } from "../../client/error.ts";
import type { Lock } from "../../client/index.ts";
import { stripOwnerSuffix } from "../../client/locks/locks.ts";
import { unlessRefused } from "../../lib/system.nodejs.ts";
import { UNIT_MS } from "../../lib/parse.ts";
import { runProgram, splitAtDashes } from "../child/run-program.ts";
import { CommandError, EXIT, Interrupted, interruptible } from "../exit.ts";
import {
  durationParser,
  readName,
  readTtl,
  formatExactDuration,
} from "../arguments/argument-parsers.ts";
import {
  type CommonOptions,
  type Session,
  warnIfEmpty,
  withCommonOptions,
  withSession,
} from "../session.ts";
import { prepareQuickExit } from "../quick-exit.ts";
import { oneLine } from "../../lib/text.ts";

interface LockFlags extends CommonOptions {
  readonly owner?: string;
  readonly ttl: number;
  readonly wait: number;
  readonly grace?: number;
}

const TTL_DEFAULT_MS = 10_000;
const WAIT_DEFAULT_MS = 60_000;
/** The time for a release after a signal or a failed renewal. A healthy cluster needs less. */
const RELEASE_GRACE_MS = 2_000;
/** The limit of the client library, which appends a unique ID. */
const OWNER_CHARS_MAX = 200;
const readDuration = durationParser({ minMs: 0, maxMs: Number.POSITIVE_INFINITY });

const NOTES = `
The program gets these variables to guard its writes with (quorate txn --help has an example):
  QUORATE_LOCK_TOKEN  the fencing token, greater than that of any earlier holder
  QUORATE_LOCK_KEY    the key of the lock; its create_revision is the token

The lock is held until the program exits. After a signal, it is held until the processes that the
program has started have exited too. If the lock cannot be renewed, or if this command is killed,
they all get SIGTERM, and then SIGKILL before the lock can expire. --grace can delay that SIGKILL.

--wait 0s skips a program only while another host holds the lock. To run a scheduled job on one
host, claim a key with the date instead, with quorate put --if-version 0.

Examples:
  quorate lock deploy -- ./deploy.sh --now
  quorate lock scheduler --wait forever -- ./scheduler
  quorate lock list

Exit codes: that of the program (128 + n if signal n killed it; 126 if it cannot be run; 127 if it
does not exist); 1 the lock is held; 2 usage error; 3 the cluster cannot grant it; 5 the lock was
lost while the program ran.`;

export function addLockCommand(program: Command): void {
  const command = program
    .command("lock")
    .description("Run a program while holding a lock.")
    .usage("[options] <name> -- <program> [args...]")
    .addArgument(new Argument("<name>", "the lock name").argParser(readName))
    .argument("[program...]", "the program to run, after --")
    .option("--owner <text>", "the name in lock list (default: user@host:pid)", readOwner)
    .addOption(
      new Option("--ttl <time>", "how long the lock outlives this process if that is killed")
        .default(TTL_DEFAULT_MS, formatExactDuration(TTL_DEFAULT_MS))
        .argParser(readTtl),
    )
    .addOption(
      new Option("--wait <time>", "how long to wait for the lock, or forever")
        .default(WAIT_DEFAULT_MS, formatExactDuration(WAIT_DEFAULT_MS))
        .argParser(readWait),
    )
    .option(
      "--grace <time>",
      "how long to wait before SIGKILL (default: no limit while the lock is renewed)",
      durationParser({ minMs: 0, maxMs: UNIT_MS.d }),
    );
  withCommonOptions(command)
    .addHelpText("after", NOTES)
    .action((name: string, _words: unknown, flags: LockFlags) => {
      const { before, after } = splitAtDashes(command.args, process.argv);
      // `quorate lock list -- program` takes a lock that is named list.
      if (before.length === 1 && name === "list" && after.length === 0) {
        refuseLockOptions(command);
        return withSession(flags, "read", list);
      }
      if (before.length !== 1 || after.length === 0) {
        const example = `quorate lock ${name} -- make deploy`;
        throw new CommandError(`specify the program after --, as in: ${example}`, EXIT.usage);
      }
      return withSession(flags, "read", (session) => {
        prepareQuickExit();
        return lockAndRun(session, { name, words: after }, flags);
      });
    });
}

/** `lock list` would ignore these options, although `--owner` looks like a filter. */
function refuseLockOptions(command: Command): void {
  const names = ["owner", "ttl", "wait", "grace"];
  const given = names.find((name) => command.getOptionValueSource(name) === "cli");
  if (given === undefined) return;
  const advice = "remove it, or specify a program after -- to take a lock that is named list";
  throw new CommandError(`lock list has no --${given}: ${advice}`, EXIT.usage);
}

function readWait(text: string): number {
  if (text === "forever") return Number.POSITIVE_INFINITY;
  try {
    return readDuration(text);
  } catch {
    throw new InvalidArgumentError("Use a duration such as 0s, 30s or 5m, or forever.");
  }
}

function readOwner(text: string): string {
  if (readName(text).length <= OWNER_CHARS_MAX) return text;
  throw new InvalidArgumentError(`Use at most ${OWNER_CHARS_MAX} characters.`);
}

function defaultOwner(): string {
  // In a container, the user often has only a number.
  const user = unlessRefused(() => userInfo())?.username ?? process.getuid?.();
  return `${user}@${unlessRefused(hostname) ?? "unknown"}:${process.pid}`.slice(-OWNER_CHARS_MAX);
}

/** Prints the holder of each lock, and how many clients wait for it. */
async function list({ client, output }: Session): Promise<void> {
  for await (const { name, holder, waiting } of client.locks()) {
    const owner = holder === null ? "nobody" : stripOwnerSuffix(holder.owner);
    const since = holder?.since ?? null;
    const text = `${name} is held by ${owner}${since ? ` since ${since}` : ""}; ${waiting} waiting`;
    const data = { name, owner: holder?.owner ?? null, token: holder?.token ?? null, waiting };
    output.print(oneLine(text), { ...data, since }, Object.values(data));
  }
  warnIfEmpty(output, "there are no locks");
}

/** Takes the lock, runs the program, and releases the lock. Returns the program's exit code. */
export async function lockAndRun(
  session: Omit<Session, "passwords">,
  { name, words }: { readonly name: string; readonly words: readonly string[] },
  { owner = defaultOwner(), ttl, wait, grace }: Omit<LockFlags, keyof CommonOptions>,
): Promise<number> {
  const { client, environment, warn } = session;
  return interruptible(async (signal) => {
    const lock = await client.lock(name, { owner, ttlMs: ttl, waitMs: wait, signal });
    const guard = { QUORATE_LOCK_TOKEN: String(lock.token), QUORATE_LOCK_KEY: lock.guard.key };
    const env = { ...environment, ...guard };
    let isStopped = false;
    try {
      signal.throwIfAborted();
      return await runProgram(words, { env, warn, held: { lock, ttlMs: ttl }, graceMs: grace });
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      isStopped = true;
      const text = `${error.message}; check whether the program left partial work`;
      throw new CommandError(text, EXIT.lockLost);
    } finally {
      if (!lock.signal.aborted) await (isStopped ? releaseBriefly(lock) : release(lock, session));
    }
  });
}

/** After failed renewals, the cluster probably does not respond, so a failure is not reported. */
async function releaseBriefly(lock: Lock): Promise<void> {
  await lock.release({ timeoutMs: RELEASE_GRACE_MS }).catch((error: unknown) => {
    if (!(error instanceof QuorateError)) throw error;
  });
}

/** Releases the lock. A failure is only a warning, because the lock then expires by its TTL. */
async function release(lock: Lock, { warn }: Pick<Session, "warn">): Promise<void> {
  const stop = new AbortController();
  try {
    await interruptible((signal) => {
      signal.addEventListener("abort", () => {
        setTimeout(() => stop.abort(signal.reason), RELEASE_GRACE_MS).unref();
      });
      return lock.release({ signal: stop.signal });
    });
  } catch (error) {
    if (!(error instanceof QuorateError || error instanceof Interrupted)) throw error;
    warn(`the lock could not be released, and expires after its --ttl: ${error.message}`);
  }
}
