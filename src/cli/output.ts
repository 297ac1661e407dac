/** Formats the output of commands: by default, text at a terminal and JSON in a pipe. */
import { escapeCharacter, oneLine } from "../lib/text.ts";
import { Buffer, isUtf8 } from "node:buffer";
import { styleText } from "node:util";
import type { Entry, NamedKey } from "../client/index.ts";
import { formatTimeLeft } from "./units.ts";

/** A stream such as standard output. */
export interface OutputStream {
  readonly isTTY?: boolean;
  readonly writableNeedDrain?: boolean;
  write(data: string | Uint8Array, done?: () => void): unknown;
  /** Whether the stream supports colours, and `NO_COLOR` is not set. */
  hasColors?(): boolean;
}

/** A table row, keyed by column name. Null is printed as `-`. */
export type Row = Readonly<Record<string, string | number | null>>;

/**
 * `table` is human-readable, `json` is one document per line, and `raw` is tab-separated values.
 */
export const FORMATS = ["table", "json", "raw"] as const;
export type Format = (typeof FORMATS)[number];

export interface OutputFlags {
  readonly output?: Format | undefined;
}

type Data = Readonly<Record<string, unknown>>;

/** One result of a command in each output format. The text is escaped. */
export interface Result {
  readonly text: string;
  readonly data: Data;
  readonly raw: readonly unknown[];
}

/** An item of a list, in each format. */
export interface ListItem {
  readonly row: Row;
  readonly data: Data;
  /** The fields for the raw format. Defaults to the values of `data`. */
  readonly raw?: readonly unknown[];
}

/** The colours of this program, by their names in `node:util`. */
export type Colour = "bold" | "green" | "red" | "yellow";

/** Longer values are truncated in tables. */
const VALUE_CHARS_MAX = 60;

export class Output {
  readonly format: Format;
  readonly #stream: OutputStream;
  #hasPrinted = false;

  constructor(stream: OutputStream, format?: Format) {
    this.#stream = stream;
    this.format = format ?? (this.isTerminal ? "table" : "json");
  }

  get isTerminal(): boolean {
    return this.#stream.isTTY === true;
  }

  /** Whether no result or row has been printed yet. */
  get isEmpty(): boolean {
    return !this.#hasPrinted;
  }

  /** Prints one result: `text` with control characters escaped, or `data`, or the `raw` values. */
  print(text: string, data: Data, raw?: readonly unknown[]): void {
    this.printUnescaped(this.format === "table" ? escapeForTerminal(text) : text, data, raw);
  }

  /** Like `print`, but does not escape `text`, which may have colours. The caller escapes it. */
  printUnescaped(text: string, data: Data, raw?: readonly unknown[]): void {
    this.#hasPrinted = true;
    this.#stream.write(`${this.format === "table" ? text : this.#machineReadable(data, raw)}\n`);
  }

  printResult({ text, data, raw }: Result): void {
    this.printUnescaped(text, data, raw);
  }

  /** Prints a value alone: as text at a terminal, and byte for byte in a pipe. */
  value(bytes: Uint8Array): void {
    this.#stream.write(this.isTerminal ? escapeForTerminal(displayValue(bytes)) : bytes);
  }

  /** Prints a table, or one line for each row. */
  table(rows: readonly Row[]): Promise<void> {
    return this.lines(rows.map((row) => ({ row, data: row })));
  }

  /** Like `table`, for items that have separate content for each format. */
  async lines(lines: readonly ListItem[]): Promise<void> {
    if (this.format !== "table") {
      for (const { data, raw } of lines) this.printUnescaped("", data, raw);
    } else if (lines.length > 0) {
      this.#hasPrinted = true;
      await this.#columns(lines.map(({ row }) => row));
    }
  }

  /** Prints bytes without any change. */
  raw(bytes: Uint8Array): void {
    this.#stream.write(bytes);
  }

  /** Waits for a slow reader of a pipe, so that long output does not pile up in memory. */
  async drain(): Promise<void> {
    if (this.#stream.writableNeedDrain !== true) return;
    // Unlike the `drain` event, this callback also runs if the stream fails.
    await new Promise<void>((resolve) => this.#stream.write("", resolve));
  }

  /** Colours the text if the terminal supports colours. */
  colourize(colour: Colour, text: string): string {
    const isColourful = this.isTerminal && this.#stream.hasColors?.() === true;
    return isColourful ? styleText(colour, text, { validateStream: false }) : text;
  }

  #machineReadable(data: Data, raw: readonly unknown[] | undefined): string {
    if (this.format === "raw") return (raw ?? Object.values(data)).map(rawField).join("\t");
    // JSON leaves some control characters unescaped.
    return this.isTerminal ? oneLine(JSON.stringify(data)) : JSON.stringify(data);
  }

  async #columns(rows: readonly Row[]): Promise<void> {
    // Imported here, because it is slow to load.
    const { default: widthOf } = await import("string-width");
    const names = [...new Set(rows.flatMap((row) => Object.keys(row)))];
    const cells = [
      names.map((name) => name.toUpperCase()),
      ...rows.map((row) => names.map((name) => oneLine(String(row[name] ?? "-")))),
    ];
    const widths = names.map((_, at) => Math.max(...cells.map((line) => widthOf(line[at] ?? ""))));
    const pad = (cell: string, at: number) => cell + " ".repeat((widths[at] ?? 0) - widthOf(cell));
    for (const [at, line] of cells.entries()) {
      const text = line.map(pad).join("  ");
      this.#stream.write(`${at === 0 ? this.colourize("bold", text.trimEnd()) : text.trimEnd()}\n`);
    }
  }
}

/**
 * Formats a raw field without tabs or line feeds. Null is empty; lists are comma-separated. Every
 * backslash starts an escape, so callers pass text and bytes that are not escaped yet.
 */
function rawField(value: unknown): string {
  if (Array.isArray(value)) {
    return value.map((item) => rawField(item).replaceAll(",", escapeCharacter)).join(",");
  }
  if (value === null || value === undefined) return "";
  if (value instanceof Uint8Array) return escapeBytes(value);
  const text = typeof value === "string" ? value : JSON.stringify(value);
  return oneLine(text.replaceAll("\\", "\\\\"));
}

/** Writes bytes as one line of text, from which they can be recovered. */
export function escapeBytes(bytes: Uint8Array): string {
  const doubled = Buffer.from(bytes).toString("latin1").replaceAll("\\", "\\\\");
  return oneLine(displayValue(Buffer.from(doubled, "latin1")));
}

export function keyBytes({ key, keyEncoding }: NamedKey): Uint8Array {
  return Buffer.from(key, keyEncoding);
}

/** A key for a table, in which base64 would look like another key. */
export function displayKey({ key, keyEncoding }: NamedKey): string {
  return keyEncoding === "base64" ? displayValue(Buffer.from(key, keyEncoding)) : key;
}

/** Escapes control characters like `oneLine`, but keeps line feeds and tabs. */
export function escapeForTerminal(text: string): string {
  return text.replace(/[^\n\t]+/g, oneLine);
}

/** The text of a value. If it is not UTF-8, each byte outside ASCII is written as `\xff`. */
export function displayValue(bytes: Uint8Array): string {
  const escaped = (byte: string) => `\\x${byte.charCodeAt(0).toString(16)}`;
  return (
    decodeUtf8(bytes) ??
    Buffer.from(bytes)
      .toString("latin1")
      .replace(/[\x80-\xff]/g, escaped)
  );
}

/** A key with its exact value, for JSON. */
export function entryToJson(entry: Entry, { keysOnly = false } = {}) {
  return {
    ...keyToJson(entry),
    ...(!keysOnly && valueToJson(entry.bytes)),
    version: entry.version,
    revision: entry.modRevision,
    ...(entry.lease !== undefined && { lease: entry.lease }),
    ...(entry.ttlMs !== undefined && { ttl_ms: entry.ttlMs }),
  };
}

/** The name of a key for JSON, in base64 if it is not UTF-8. */
export function keyToJson({ key, keyEncoding }: NamedKey) {
  return { key, ...(keyEncoding === "base64" && { key_encoding: keyEncoding }) };
}

/** A value for JSON, in base64 if it is not UTF-8. */
export function valueToJson(bytes: Uint8Array): { value: string; encoding?: "base64" } {
  const text = decodeUtf8(bytes);
  if (text !== null) return { value: text };
  return { value: Buffer.from(bytes).toString("base64"), encoding: "base64" };
}

/** Decodes UTF-8. Returns null if the bytes are invalid. */
export function decodeUtf8(bytes: Uint8Array): string | null {
  return isUtf8(bytes) ? Buffer.from(bytes).toString() : null;
}

/** Formats an entry as a list item. `ttl` adds the remaining TTL, which JSON always includes. */
export function entryToListItem(entry: Entry, { keysOnly = false, ttl = false } = {}): ListItem {
  const { version, modRevision: revision, ttlMs = null } = entry;
  return {
    row: {
      key: displayKey(entry),
      ...(!keysOnly && { value: truncate(displayValue(entry.bytes)), version, revision }),
      ...(ttl && { ttl: ttlMs === null ? null : formatTimeLeft(ttlMs) }),
    },
    data: entryToJson(entry, { keysOnly }),
    raw: [keyBytes(entry), ...(keysOnly ? [] : [entry.bytes]), ...(ttl ? [ttlMs] : [])],
  };
}

export function truncate(value: string): string {
  return value.length <= VALUE_CHARS_MAX ? value : `${value.slice(0, VALUE_CHARS_MAX)}…`;
}
