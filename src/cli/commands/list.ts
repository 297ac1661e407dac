/** `quorate list`: lists keys in byte order. */
import { Buffer } from "node:buffer";
import { type Command, Option } from "commander";
import type { Entry, ListOptions, Page } from "../../client/index.ts";
import { entryFormatter } from "../output/entry-output.ts";
import type { ListFormatter } from "../output/output.ts";
import { readName, integerParser } from "../arguments/argument-parsers.ts";
import {
  type CommonOptions,
  sessionAction,
  type Session,
  warnIfEmpty,
  withExamples,
} from "../session.ts";
import { atOption } from "../arguments/at-option.ts";

interface ListFlags extends CommonOptions {
  readonly limit?: number;
  readonly reverse?: boolean;
  readonly keysOnly?: boolean;
  readonly ttl?: boolean;
  readonly count?: boolean;
  readonly delimiter?: string;
  readonly revision?: number;
  readonly at?: Date;
}

/** A key, or the prefix of a delimiter group. */
type Line = Entry | string;

/** The largest page of the HTTP API. */
const PAGE_MAX = 1_000;

export function addListCommand(program: Command): void {
  const command = program
    .command("list")
    .alias("ls")
    .description("List keys and values at one revision, in byte order.")
    .argument("[prefix]", "only keys with this prefix")
    .option("--limit <n>", "maximum number of keys (default: all)", integerParser(1))
    .option("--reverse", "in descending order")
    .option("--keys-only", "omit values")
    .option("--ttl", "add a column with the remaining time to live")
    .addOption(
      new Option("--count", "print only the number of keys").conflicts([
        "limit",
        "reverse",
        "keysOnly",
        "ttl",
        "delimiter",
      ]),
    )
    .option("--delimiter <text>", "group keys that have this text after the prefix", readName)
    .option("--revision <n>", "read at this revision", integerParser(1))
    .addOption(atOption());
  withExamples(
    command,
    "quorate list",
    "quorate list app/ --delimiter /",
    "quorate list app/ --reverse --limit 1",
    "quorate list app/ --count",
  ).action(sessionAction("read", list));
}

/** Prints the key count, or the keys and delimiter groups page by page. */
async function list(
  { client, output }: Session,
  prefix: string | undefined,
  { limit = Number.POSITIVE_INFINITY, ...flags }: ListFlags,
): Promise<void> {
  const { reverse = false, keysOnly = false, ttl = false, delimiter, revision, at } = flags;
  if (flags.count === true) {
    const count = await client.count({ prefix, revision, at });
    return output.print(String(count), { count });
  }
  const options: ListOptions = { prefix, reverse, keysOnly, delimiter, revision, at };
  const formatter = lineFormatter(entryFormatter({ keysOnly, ttl }));
  let cursor: string | undefined;
  let left = limit;
  do {
    const page = await client.list({ ...options, limit: Math.min(left, PAGE_MAX), cursor });
    const lines = linesOf(page, { reverse });
    await output.list(lines, formatter);
    left -= lines.length;
    cursor = left > 0 ? (page.cursor ?? undefined) : undefined;
  } while (cursor !== undefined);
  warnIfEmpty(output, prefix ? `there are no keys with the prefix ${prefix}` : "there are no keys");
}

/**
 * Merges the keys and delimiter groups of a page into one sorted list. A group that is not UTF-8
 * has replacement characters.
 */
function linesOf(
  { items, prefixes }: Page,
  { reverse }: { readonly reverse: boolean },
): readonly Line[] {
  if (prefixes.length === 0) return items;
  const keys = items.map((line) => ({ line, place: Buffer.from(line.key, line.keyEncoding) }));
  const groups = prefixes.map((line) => ({ line, place: Buffer.from(line) }));
  const sorted = [...keys, ...groups].sort((one, other) => Buffer.compare(one.place, other.place));
  return (reverse ? sorted.reverse() : sorted).map(({ line }) => line);
}

function lineFormatter({ row, data, raw }: ListFormatter<Entry>): ListFormatter<Line> {
  return {
    row: (line) => (typeof line === "string" ? { key: line } : row(line)),
    data: (line) => (typeof line === "string" ? { prefix: line } : data(line)),
    raw: (line) => (typeof line === "string" ? [line] : raw(line)),
  };
}
