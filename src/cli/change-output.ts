/** Formats a change of a key, for `watch` and `history`. */
import type { GoneEvent, PutEvent, WatchEventKind } from "../client/index.ts";
import { oneLine } from "../lib/text.ts";
import {
  type Colour,
  displayKey,
  displayValue,
  entryToJson,
  keyBytes,
  keyToJson,
  type Output,
  truncate,
  valueToJson,
} from "./output.ts";

export type Change = PutEvent | GoneEvent;

interface ChangeFormat {
  readonly output: Output;
  readonly previous: boolean;
  /** Leaves the new value out of the table. */
  readonly hidesValue?: boolean;
}

const REVISION_WIDTH = 8;
const EVENT_WIDTH = 6;
const COLOURS: Readonly<Record<WatchEventKind, Colour>> = {
  put: "green",
  delete: "red",
  expire: "yellow",
};

/** A change in each output format. The text is escaped. */
export function formatChange(event: Change, options: ChangeFormat) {
  const { previous } = options;
  const values = [event.type === "put" ? event : null, ...(previous ? [event.previous] : [])];
  const raw = [event.revision, event.type, keyBytes(event), ...values.map((entry) => entry?.bytes)];
  return { text: textOf(event, options), data: dataOf(event, previous), raw };
}

/** Whether the key existed before the change, but the event does not include that value. */
export function lacksPrevious(event: Change): boolean {
  const isCreation = event.type === "put" && event.version === 1;
  return event.previous === null && !isCreation;
}

function textOf(event: Change, { output, previous, hidesValue = false }: ChangeFormat): string {
  const { type, revision } = event;
  const key = displayKey(event);
  const value =
    event.type === "put" && !hidesValue ? `  ${truncate(displayValue(event.bytes))}` : "";
  const before = previous && event.previous ? truncate(displayValue(event.previous.bytes)) : null;
  const was = lacksPrevious(event)
    ? "the previous value is unknown"
    : `it was ${before ?? "absent"}`;
  const at = String(revision).padStart(REVISION_WIDTH);
  const kind = output.colourize(COLOURS[type], type.padEnd(EVENT_WIDTH));
  return `${at}  ${kind}  ${oneLine(`${key}${value}`)}${previous ? oneLine(`  (${was})`) : ""}`;
}

function dataOf(event: Change, withPrevious: boolean) {
  const { type, revision, previous } = event;
  return {
    event: type,
    ...keyToJson(event),
    ...(event.type === "put" && { ...valueToJson(event.bytes), version: event.version }),
    revision,
    ...(withPrevious && { prev: previous === null ? null : entryToJson(previous) }),
  };
}
