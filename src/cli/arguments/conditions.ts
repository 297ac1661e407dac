/** The options that make `put` and `del` conditional. */
import { Option } from "commander";
import type { WriteConditions } from "../../client/index.ts";
import { integerParser, onlyOnce } from "./argument-parsers.ts";

export function ifVersionOption(): Option {
  return conditionOption("--if-version <n>", "version");
}

export function ifRevisionOption(): Option {
  return conditionOption("--if-revision <n>", "mod revision");
}

function conditionOption(flags: string, attribute: string): Option {
  const about = `only if the key has this ${attribute}; 0: it must not exist`;
  return new Option(flags, about).argParser(onlyOnce(integerParser(0)));
}

/** Picks the conditions that are set, because the client refuses an undefined one. */
export function conditionsIn({ ifVersion, ifRevision }: WriteConditions): WriteConditions {
  return {
    ...(ifVersion !== undefined && { ifVersion }),
    ...(ifRevision !== undefined && { ifRevision }),
  };
}
