/** Puts a change into the variables of the program that `quorate watch` runs. */
import { isUtf8 } from "node:buffer";
import type { Change } from "../output/change-output.ts";
import { displayKey, keyBytes } from "../output/display.ts";

/** Linux limits an environment variable, including its name, to 128 KiB. */
const VARIABLE_BYTES_MAX = 100_000;

export interface VariableOptions {
  readonly passesValue: boolean;
}

/** Says why the variables cannot hold a change, and what to do instead. Null if they can. */
export function problemOfChange(change: Change, { passesValue }: VariableOptions): string | null {
  const key = displayKey(change);
  const ofKey = problemOfBytes(keyBytes(change));
  if (ofKey !== null) {
    const advice = "read the changes from --output json instead of running a program";
    return `QUORATE_KEY cannot hold the key ${key}, which ${ofKey}: ${advice}`;
  }
  const ofValue = passesValue && change.type === "put" ? problemOfBytes(change.bytes) : null;
  if (ofValue === null) return null;
  const advice = "add --no-value, and let the program use quorate get --raw if it needs the value";
  return `QUORATE_VALUE cannot hold the value of ${key}, which ${ofValue}: ${advice}`;
}

/** An undefined variable is removed, so that the program does not inherit that of another watch. */
export function variablesOf(
  change: Change,
  { passesValue }: VariableOptions,
): Readonly<Record<string, string | undefined>> {
  return {
    QUORATE_EVENT: change.type,
    QUORATE_REVISION: String(change.revision),
    QUORATE_KEY: change.key,
    QUORATE_VALUE: passesValue && change.type === "put" ? change.value : undefined,
  };
}

function problemOfBytes(bytes: Uint8Array): string | null {
  if (bytes.length > VARIABLE_BYTES_MAX) return "has more than 100,000 bytes";
  if (!isUtf8(bytes)) return "is not UTF-8";
  return bytes.includes(0) ? "has a NUL" : null;
}
