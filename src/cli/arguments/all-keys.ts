/**
 * Selects all keys for a permission or a quota. An empty prefix does not, because it is often an
 * unset variable of a script.
 */
import { Argument, InvalidArgumentError, Option } from "commander";
import { nonEmptyParser } from "./argument-parsers.ts";

export interface AllKeysFlag {
  readonly allKeys?: true;
}

export const readPrefix = nonEmptyParser("To select all keys, use --all-keys.");

/** The argument that `allKeysOption` replaces. */
export function prefixArgument(): Argument {
  return new Argument("[prefix]", "the key prefix").argParser(readPrefix);
}

export function allKeysOption(): Option {
  return new Option("--all-keys", "select all keys, instead of a prefix");
}

/** Returns the empty prefix for all keys. Throws InvalidArgumentError. */
export function selectedPrefix(prefix: string | undefined, { allKeys }: AllKeysFlag): string {
  if ((prefix === undefined) === (allKeys === true)) return prefix ?? "";
  throw new InvalidArgumentError("specify either a prefix or --all-keys");
}
