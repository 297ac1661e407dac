/** Formats a change of a key, for `watch` and `history`. */
import type { GoneEvent, PutEvent, WatchEventKind } from "../../client/index.ts";
import { oneLine } from "../../lib/text.ts";
import { displayKey, previewValue, rawKey } from "./display.ts";
import { addKey, addValue, entryToJson } from "./entry-output.ts";
import type { Colour, Fields, Formatter, Output } from "./output.ts";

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

/** Its `data` is a new object, to which the caller may add fields. */
interface ChangeFormatter extends Formatter<Change> {
  readonly data: (event: Change) => Fields;
}

export function changeFormatter(options: ChangeFormat): ChangeFormatter {
  return {
    text: (event) => textOf(event, options),
    data: (event) => dataOf(event, options.previous),
    raw: (event) => rawOf(event, options.previous),
  };
}

/** Whether the key existed before the change, but the event does not include that value. */
export function lacksPrevious(event: Change): boolean {
  const isCreation = event.type === "put" && event.version === 1;
  return event.previous === null && !isCreation;
}

function textOf(event: Change, { output, previous, hidesValue = false }: ChangeFormat): string {
  const { type, revision } = event;
  const key = displayKey(event);
  const value = event.type === "put" && !hidesValue ? `  ${previewValue(event.bytes)}` : "";
  const before = previous && event.previous ? previewValue(event.previous.bytes) : null;
  const was = lacksPrevious(event)
    ? "the previous value is unknown"
    : `it was ${before ?? "absent"}`;
  const at = String(revision).padStart(REVISION_WIDTH);
  const kind = output.colourize(COLOURS[type], type.padEnd(EVENT_WIDTH));
  return `${at}  ${kind}  ${oneLine(`${key}${value}`)}${previous ? oneLine(`  (${was})`) : ""}`;
}

function dataOf(event: Change, withPrevious: boolean): Fields {
  const json: Fields = { event: event.type };
  addKey(json, event);
  if (event.type === "put") {
    addValue(json, event);
    json["version"] = event.version;
  }
  json["revision"] = event.revision;
  if (withPrevious) json["prev"] = event.previous && entryToJson(event.previous);
  return json;
}

function rawOf(event: Change, withPrevious: boolean): readonly unknown[] {
  const value = event.type === "put" ? event.bytes : null;
  const fields = [event.revision, event.type, rawKey(event), value];
  return withPrevious ? [...fields, event.previous?.bytes] : fields;
}
