/** Runs a command with a client, and turns its errors into a line of text and an exit code. */
import type { Command, Option } from "commander";
import type { Caller, CallerOptions } from "../client/transport/caller.ts";
import { QuorateError } from "../client/error.ts";
import type { QuorateClient } from "../client/index.ts";
import { completeEndpoint, hasSecret } from "../client/transport/endpoint.ts";
import { CommandError, EXIT, EXIT_CODES } from "./exit.ts";
import { checkArguments, Passwords } from "./arguments/input.ts";
import { adviseUpgrade } from "./older-node.ts";
import { Output, type OutputFlags } from "./output/output.ts";
import { globalOptions } from "./arguments/global-options.ts";
import {
  type CredentialFlags,
  credentialEnvironment,
  resolveCredentials,
} from "./arguments/credentials.ts";
import { prepareQuickExit } from "./quick-exit.ts";
import { hideSecrets } from "./arguments/secrets.ts";
import { withLocalTimes } from "./arguments/times.ts";
import { readTlsFiles, type TlsFlags, tlsAdvice, tlsEnvironment } from "./arguments/tls-flags.ts";
import { oneLine, stepsOnLines } from "../lib/text.ts";

/** The options that all client commands have. */
export interface CommonOptions extends TlsFlags, CredentialFlags, OutputFlags {
  readonly endpoints: readonly string[];
  readonly timeout: number;
  /** Set by the command: standard input carries its data, so it cannot carry a password. */
  readonly hasDataOnStdin?: boolean;
  /** Set by the command: its requests carry a password other than that of `--user`. */
  readonly sendsPassword?: boolean;
  /** Set by the command: the user has not chosen `timeout`, so large transactions may exceed it. */
  readonly mayExtendTimeout?: boolean;
}

export interface Session {
  readonly client: QuorateClient;
  /** For requests that the client has no method for. */
  readonly caller: Caller;
  /** The endpoints, TLS options and credentials, for creating further clients. */
  readonly access: CallerOptions;
  /** Whether a large transaction may take longer than the timeout. */
  readonly mayExtendTimeout: boolean;
  /** The variables that let a child process connect to the same cluster. */
  readonly environment: Readonly<Record<string, string>>;
  readonly output: Output;
  readonly passwords: Passwords;
  /** Prints a line to standard error. */
  readonly warn: (text: string) => void;
}

/**
 * The kind of a command, which determines how an unknown outcome is reported. `copy` is a read that
 * fails if its output is closed early. `files` changes local files or reports by its exit code, and
 * continues without output.
 */
export type CommandKind = "read" | "copy" | "files" | "write" | "members";

/** Error codes for a missing object or a failed condition. They map to exit code 1. */
const EXPECTED_ERROR_CODES = new Set([
  "KEY_NOT_FOUND",
  "LEASE_NOT_FOUND",
  "LEASE_LOST",
  "LOCK_HELD",
  "MEMBER_EXISTS",
  "MEMBER_NOT_FOUND",
  "PERMISSION_NOT_GRANTED",
  "PRECONDITION_FAILED",
  "ROLE_NOT_GRANTED",
  "VERSION_MISMATCH",
]);

/** The hint that is appended to an error message, by error code. */
const ADVICE: Readonly<Record<string, string>> = {
  UNREACHABLE: "check that a node is running there, or set --endpoints",
  BAD_ANSWER: "check --endpoints: they must be the client URLs of Quorate nodes",
  NO_LEADER: "check with quorate status that a majority of the nodes is running",
  REVISION_COMPACTED: "use a later revision or time",
  CONFIG_CHANGE_IN_PROGRESS: "wait until it is complete, and try again",
  MEMBER_NOT_FOUND: "quorate member list shows the members",
  UNSAFE_CHANGE: "quorate member list shows the lag of each member",
  TLS_REQUIRED: "as in --endpoints https://127.0.0.1:4001 --cacert certs/ca.crt",
  AUTH_REQUIRED: "use --user, QUORATE_TOKEN or --cert",
  WRONG_PASSWORD: "check --user",
  INVALID_TOKEN: "create a new one with quorate token create --raw",
  LEASE_NOT_FOUND: "grant a new one with quorate lease grant",
  LOCK_HELD: "wait longer with --wait, or find the holder with quorate lock list",
  PERMISSION_NOT_GRANTED: "quorate role get shows its permissions",
  NOT_A_NUMBER: "set the key to a whole number first",
  PRECONDITION_FAILED: "read the key again before you retry",
  VERSION_MISMATCH: "read the key again before you retry",
};
/** The hint that is appended to an error with an unknown outcome. */
const UNKNOWN_OUTCOME_ADVICE: Readonly<Partial<Record<CommandKind, string>>> = {
  write: "the write may have been applied: check the result before you retry",
  members: "the change may have been applied: check quorate member list before you retry",
};

/** Adds the options that all client commands have. */
export function withCommonOptions(command: Command, output?: Option): Command {
  for (const option of globalOptions(output)) command.addOption(option);
  return command;
}

/** Whether neither `--timeout` nor its variable is set. */
export function hasDefaultTimeout(command: Command): boolean {
  return command.getOptionValueSource("timeout") === "default";
}

/** Adds the common options, and examples for the help. */
export function withExamples(command: Command, ...examples: readonly string[]): Command {
  const lines = examples.map((example) => `  ${example}\n`).join("");
  return withCommonOptions(command).addHelpText("after", `\nExamples:\n${lines}${EXIT_CODES}`);
}

/** Adds a subcommand to a group such as `user`, with the common options and one example. */
export function addSubcommand(
  group: Command,
  usage: string,
  [about, example]: readonly [about: string, example: string],
): Command {
  const command = group.command(usage).description(about);
  return withExamples(command, `quorate ${group.name()} ${example}`);
}

/**
 * Runs `work` with a client, and closes the client afterwards. `work` may return an exit code,
 * which defaults to 0. Rejects with CommandError if a request fails.
 */
export async function withSession(
  { timeout: timeoutMs, mayExtendTimeout = false, ...flags }: CommonOptions,
  commandKind: CommandKind,
  work: (session: Session) => Promise<number | void>,
): Promise<void> {
  // Imported here, as the server and --help start faster without them.
  const { QuorateClient } = await import("../client/index.ts");
  const { Caller } = await import("../client/transport/caller.ts");
  process.stdout.on("error", (error) => exitOnOutputError(error, commandKind));
  checkArguments();
  const passwords = new Passwords(flags);
  const tls = readTlsFiles(flags);
  // As in etcdctl, certificate flags make https the default scheme.
  const scheme = flags.cacert || flags.cert ? "https" : "http";
  const identity = await resolveCredentials(flags, passwords);
  const sendsSecret = hasSecret(identity) || flags.sendsPassword === true;
  const endpoints = flags.endpoints.map((each) => completeEndpoint(each, { scheme, sendsSecret }));
  const access = { endpoints, timeoutMs, ...tls, ...identity };
  const client = new QuorateClient(access);
  const caller = new Caller(access);
  const environment = {
    QUORATE_ENDPOINTS: endpoints.join(","),
    ...tlsEnvironment(flags),
    ...credentialEnvironment(flags),
  };
  const output = new Output(process.stdout, flags.output);
  try {
    const session = {
      client,
      caller,
      access,
      mayExtendTimeout,
      environment,
      output,
      passwords,
      warn,
    };
    process.exitCode = (await work(session)) ?? EXIT.done;
  } catch (error) {
    const failure = error instanceof QuorateError ? commandError(error, commandKind) : error;
    if (failure instanceof CommandError) await adviseUpgrade(failure, caller);
    throw failure;
  } finally {
    await Promise.all([client.close(), caller.close()]);
  }
}

/**
 * Wraps `work` as a commander action. `work` gets the session, the arguments and the options. It
 * must not import code that a node loads too: see `prepareQuickExit`.
 */
export function sessionAction<Args extends unknown[]>(
  commandKind: CommandKind,
  work: (session: Session, ...args: Args) => Promise<number | void>,
) {
  return function (this: Command, ...args: Args): Promise<void> {
    return withSession(this.opts<CommonOptions>(), commandKind, (session) => {
      prepareQuickExit();
      return work(session, ...args);
    });
  };
}

/** Converts a client error to a one-line CommandError with a hint. */
function commandError(error: QuorateError, commandKind: CommandKind): CommandError {
  if (error.outcome === "applied") return appliedError(error);
  const isUnknown = error.outcome === "unknown" && commandKind in UNKNOWN_OUTCOME_ADVICE;
  const text = isUnknown
    ? `${error.message}; ${UNKNOWN_OUTCOME_ADVICE[commandKind]}`
    : messageWithHint(error);
  return new CommandError(oneLine(text), exitCodeFor(error, isUnknown));
}

/** Describes a write whose retry could not return the values that the write has read. */
function appliedError({ details: { revision, succeeded } }: QuorateError): CommandError {
  const subject =
    succeeded === undefined
      ? "the write was"
      : `the comparisons ${succeeded ? "held" : "failed"}, and that branch was`;
  const applied = `${subject} applied at revision ${String(revision)}`;
  const problem = "the values that it read are no longer available";
  const text = `${applied}, but ${problem}: do not repeat the write`;
  return new CommandError(text, EXIT.unknown);
}

/** Returns the error's message, followed by its hint if there is one. */
export function messageWithHint(error: QuorateError): string {
  const advice = adviceOn(error);
  // Only errors about the history have times that are not part of a user's text.
  const message = "oldest" in error.details ? withLocalTimes(error.message) : error.message;
  return advice === undefined ? message : `${message}; ${advice}`;
}

function adviceOn(error: QuorateError): string | undefined {
  return "tls" in error.details ? tlsAdvice(error) : ADVICE[error.code];
}

function exitCodeFor({ code }: QuorateError, isUnknown: boolean): number {
  if (EXPECTED_ERROR_CODES.has(code)) return EXIT.no;
  return isUnknown ? EXIT.unknown : EXIT.failed;
}

/** Prints one line to standard error. */
export function warn(text: string): void {
  const line = oneLine(hideSecrets(text));
  process.stderr.write(`quorate: ${process.stderr.isTTY ? stepsOnLines(line) : line}\n`);
}

/** Explains an empty list at a terminal, where no output at all would look like a fault. */
export function warnIfEmpty(output: Output, text: string): void {
  if (output.isTerminal && output.isEmpty) warn(text);
}

/**
 * Exits after a write error on standard output. EPIPE, as from `head`, ends a `read` and fails a
 * `copy`. A command that changes the cluster continues, so that its exit code tells the outcome.
 */
export function exitOnOutputError(
  { code, message }: NodeJS.ErrnoException,
  commandKind: CommandKind,
): void {
  if (commandKind === "files") return;
  if (code === "EPIPE" && commandKind === "read") process.exit(EXIT.done);
  if (code === "EPIPE" && commandKind !== "copy") return;
  const isWrite = commandKind === "write";
  const advice = isWrite ? `; ${UNKNOWN_OUTCOME_ADVICE.write}` : "";
  warn(`standard output cannot be written: ${message}${advice}`);
  process.exit(isWrite ? EXIT.unknown : EXIT.failed);
}
