/** Formats the output of commands: by default, text at a terminal and JSON in a pipe. */
import { Buffer } from "node:buffer";
import { styleText } from "node:util";
import { escapeCharacter, oneLine } from "../../lib/text.ts";
import { displayValue, escapeBackslashes, escapeBytes, escapeForTerminal } from "./display.ts";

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

/** JSON that is being built. Assigning its fields is several times faster than spreading them. */
export type Fields = Record<string, unknown>;
export type Data = Readonly<Fields>;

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

interface MachineFormatter<Item> {
  readonly data: (item: Item) => Data;
  readonly raw: (item: Item) => readonly unknown[];
}

/** Builds the fields of a `Result` separately, so that only the printed format takes time. */
export interface Formatter<Item> extends MachineFormatter<Item> {
  readonly text: (item: Item) => string;
}

/** Like `Formatter`, for the fields of a `ListItem`. */
export interface ListFormatter<Item> extends MachineFormatter<Item> {
  readonly row: (item: Item) => Row;
}

/** The colours of this program, by their names in `node:util`. */
export type Colour = "bold" | "green" | "red" | "yellow";

/** Each of these characters takes one column. Measuring a truncated value would be slow. */
const NARROW = /^[ -~…]*$/;
/** Such a mark, like most vowels of Devanagari, takes a column. The library counts no marks. */
const SPACING_MARK = /\p{Spacing_Mark}/gu;
/**
 * Lines are joined into writes of at most this size. A pipe of Linux takes such a write whole or
 * not at all, so a message on standard error cannot land inside a line.
 */
const WRITE_BYTES_MAX = 4_096;

/** For items that already have all formats. */
const FORMATTED = {
  text: ({ text }: Pick<Result, "text">): string => text,
  row: ({ row }: ListItem): Row => row,
  data: ({ data }: Pick<ListItem, "data">): Data => data,
  raw: ({ data, raw }: { readonly data: Data; readonly raw?: Result["raw"] | undefined }) =>
    raw ?? Object.values(data),
};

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
    this.printAll([{ text, data, raw }], FORMATTED);
  }

  printResult({ text, data, raw }: Result): void {
    this.printUnescaped(text, data, raw);
  }

  /** Prints a result for each item. No line is held back for a later call. */
  printAll<Item>(items: readonly Item[], formatter: Formatter<NoInfer<Item>>): void {
    if (this.format === "table") this.#writeLines(items, formatter.text);
    else this.#writeLines(items, (item) => this.#machineReadable(item, formatter));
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
  lines(lines: readonly ListItem[]): Promise<void> {
    return this.list(lines, FORMATTED);
  }

  /** Like `lines`, for long lists. */
  async list<Item>(items: readonly Item[], formatter: ListFormatter<NoInfer<Item>>): Promise<void> {
    if (this.format !== "table") {
      this.#writeLines(items, (item) => this.#machineReadable(item, formatter));
    } else if (items.length > 0) {
      this.#hasPrinted = true;
      await this.#columns(items.map(formatter.row));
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

  /** Joins the lines, because a system call takes longer than formatting a line. */
  #writeLines<Item>(items: readonly Item[], lineOf: (item: Item) => string): void {
    let text = "";
    let textBytes = 0;
    for (const item of items) {
      this.#hasPrinted = true;
      const line = lineOf(item);
      const bytes = Buffer.byteLength(line) + 1;
      if (text !== "" && textBytes + bytes > WRITE_BYTES_MAX) {
        this.#stream.write(text);
        [text, textBytes] = ["", 0];
      }
      text += `${line}\n`;
      textBytes += bytes;
    }
    if (text !== "") this.#stream.write(text);
  }

  #machineReadable<Item>(item: Item, { data, raw }: MachineFormatter<Item>): string {
    if (this.format === "raw") return raw(item).map(rawField).join("\t");
    const json = JSON.stringify(data(item));
    // JSON leaves some control characters unescaped.
    return this.isTerminal ? oneLine(json) : json;
  }

  async #columns(rows: readonly Row[]): Promise<void> {
    // Imported here, because only tables need it. It does not use Intl.Segmenter, which crashes a
    // Node.js without the full data of ICU.
    const { default: widthOf } = await import("fast-string-width");
    const columns = new Set<string>();
    for (const row of rows) for (const name in row) columns.add(name);
    const names = [...columns];
    const cellOf = (text: string) => ({
      text,
      width: NARROW.test(text) ? text.length : widthOf(text.normalize().replace(SPACING_MARK, " ")),
    });
    const head = names.map((name) => cellOf(name.toUpperCase()));
    const body = rows.map((row) => names.map((name) => cellOf(oneLine(String(row[name] ?? "-")))));
    const lines = [head, ...body];
    const widths = names.map((_, at) => Math.max(...lines.map((line) => line[at]?.width ?? 0)));
    this.#writeLines(lines, (line) => {
      const padded = line.map(
        ({ text, width }, at) => text + " ".repeat((widths[at] ?? 0) - width),
      );
      const text = padded.join("  ").trimEnd();
      return line === head ? this.colourize("bold", text) : text;
    });
  }
}

export function resultOf<Item>(item: Item, { text, data, raw }: Formatter<Item>): Result {
  return { text: text(item), data: data(item), raw: raw(item) };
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
  return oneLine(escapeBackslashes(text));
}
