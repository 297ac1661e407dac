/** Normalizes the client's `QUORATE_*` environment variables, and checks for unknown ones. */
import type { Command } from "commander";
import { trimEnvValue } from "../../lib/text.nodejs.ts";
import { isOneSlipFrom, nearestName } from "../../lib/parse.ts";
import { TOKEN, USER } from "./credentials.ts";
import { CommandError, EXIT } from "../exit.ts";

type Environment = Record<string, string | undefined>;

const PREFIX = "QUORATE_";
/** The variables that client commands read, and the one that names the settings file. */
const NORMALIZED = [
  "ENDPOINTS",
  "USER",
  "TOKEN",
  "CACERT",
  "CERT",
  "CERT_KEY",
  "TIMEOUT",
  "CONFIG",
].map((name) => PREFIX + name);
/** `quorate lock`, `watch` and `pull` set these for the programs that they run. */
const CHILD_PROCESS_VARIABLES =
  /^QUORATE_(LOCK_KEY|LOCK_TOKEN|RUN|RUN_IDS|EVENT|KEY|VALUE|REVISION)$/;
/** Kubernetes sets these for a service named `quorate` or `quorate-…`. */
const KUBERNETES_VARIABLES =
  /_(SERVICE_HOST|SERVICE_PORT(_\w+)?|PORT_\d+_(TCP|UDP|SCTP)(_[A-Z]+)?)$/;

/** Trims line endings, and unsets empty variables, as is done for the server's settings. */
export function normalizeVariables(env: Environment): void {
  for (const name of NORMALIZED) {
    const text = trimEnvValue(env[name] ?? "");
    if (text === "") delete env[name];
    else env[name] = text;
  }
}

/**
 * Throws CommandError for a variable that is almost a known one. Without its value, a node may be
 * open to all, or a command may go to the wrong cluster. The value does not matter if the known
 * variable is set too, or if an option of `command` overrides it.
 */
export function refuseMisspelledVariables(
  program: Command,
  env: Readonly<Environment>,
  command = program,
): void {
  const known = knownVariables(program);
  const overridden = overriddenVariables(command);
  const isSet = (name: string) => overridden.has(name) || trimEnvValue(env[name] ?? "") !== "";
  for (const name of unknownVariables(known, env)) {
    const meant = [...known].filter((each) => isOneSlipFrom(name, each));
    if (meant.length === 0 || meant.some(isSet)) continue;
    const problem = name.startsWith("\ufeff") ? "begins with a byte order mark" : "is unknown";
    const advice = `rename it to ${meant.join(" or ")}, or unset it`;
    throw new CommandError(`the variable ${name} ${problem}: ${advice}`, EXIT.usage);
  }
}

/** A warning for each `QUORATE_*` variable that no command of the program reads. */
export function variableWarnings(program: Command, env: Readonly<Environment>): string[] {
  const known = knownVariables(program);
  return unknownVariables(known, env)
    .filter((name) => /^\ufeff?QUORATE_/i.test(name))
    .map((name) => {
      const meant = nearestName(name, known);
      return `the variable ${name} is unknown and ignored: did you mean ${meant}?`;
    });
}

/** Whether a variable is probably meant for Quorate, although no command of `program` reads it. */
export function hasUnknownVariables(program: Command, env: Readonly<Environment>): boolean {
  return unknownVariables(knownVariables(program), env).length > 0;
}

/** The variables that have no effect, because their options are on the command line. */
function overriddenVariables(command: Command): ReadonlySet<string> {
  const names = command.options
    .filter((option) => command.getOptionValueSource(option.attributeName()) === "cli")
    .flatMap(({ envVar }) => envVar ?? []);
  // A user replaces a token.
  return new Set(command.opts()["user"] && names.includes(USER) ? [...names, TOKEN] : names);
}

function knownVariables(program: Command): ReadonlySet<string> {
  return new Set([...NORMALIZED, ...variablesOf(program)]);
}

function unknownVariables(known: ReadonlySet<string>, env: Readonly<Environment>): string[] {
  const names = Object.keys(env).filter((name) => !known.has(name) && resemblesOwnVariable(name));
  return names.filter((name) => {
    const isService =
      KUBERNETES_VARIABLES.test(name) || (name.endsWith("_PORT") && env[name]?.includes("://"));
    return !CHILD_PROCESS_VARIABLES.test(name) && !isService;
  });
}

/** Whether the name begins with the prefix, or with one slip in it. */
function resemblesOwnVariable(name: string): boolean {
  // One slip leaves either the start or the end of the prefix intact.
  if (!/QUO|TE_/i.test(name)) return false;
  return [-1, 0, 1].some((extra) => isOneSlipFrom(name.slice(0, PREFIX.length + extra), PREFIX));
}

function variablesOf({ options, commands }: Command): string[] {
  return [...options.flatMap(({ envVar }) => envVar ?? []), ...commands.flatMap(variablesOf)];
}
