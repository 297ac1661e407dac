/** Normalizes the client's `QUORATE_*` environment variables, and warns about unknown ones. */
import type { Command } from "commander";
import { trimEnvValue } from "../lib/text.nodejs.ts";
import { nearestName } from "../lib/parse.ts";

type Environment = Record<string, string | undefined>;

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
].map((name) => `QUORATE_${name}`);
/** `quorate lock` and `quorate watch` set these for the programs that they run. */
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

/** A warning for each `QUORATE_*` variable that no command of the program reads. */
export function variableWarnings(program: Command, env: Readonly<Environment>): string[] {
  const known = new Set([...NORMALIZED, ...variablesOf(program)]);
  return Object.entries(env).flatMap(([name, value = ""]) => {
    const isService =
      KUBERNETES_VARIABLES.test(name) || (name.endsWith("_PORT") && value.includes("://"));
    const isExpected = known.has(name) || CHILD_PROCESS_VARIABLES.test(name) || isService;
    if (isExpected || !/^\ufeff?QUORATE_/i.test(name)) return [];
    return `the variable ${name} is unknown and ignored: did you mean ${nearestName(name, known)}?`;
  });
}

function variablesOf({ options, commands }: Command): string[] {
  return [...options.flatMap(({ envVar }) => envVar ?? []), ...commands.flatMap(variablesOf)];
}
