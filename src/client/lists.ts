/** Multi-key reads: listing, counting and batch gets. Each reads at one revision. */
import { Buffer } from "node:buffer";
import {
  optional,
  optionalInteger,
  validateBoolean,
  validateKey,
  validateList,
  validateOptions,
  validateString,
} from "./arguments.ts";
import type { Caller, CallOptions } from "./transport/caller.ts";
import { OPTIONS } from "./known-fields.ts";
import { readCall, readQuery, type ReadOptions } from "./single-keys.ts";
import {
  type Entry,
  type EntryJson,
  entryFromJson,
  entryOrNull,
  buildQueryString,
} from "./values.ts";

/** Selects keys; without options, all keys. */
export interface RangeOptions {
  readonly prefix?: string | undefined;
  /** The start of the range, inclusive. */
  readonly start?: string | undefined;
  /** The end of the range, exclusive. */
  readonly end?: string | undefined;
  /** Only keys that were written after this revision. */
  readonly since?: number | undefined;
}

export interface CountOptions extends ReadOptions, RangeOptions {}

export interface ListAllOptions extends ReadOptions, RangeOptions {
  /** Lists keys in descending order. */
  readonly reverse?: boolean | undefined;
  /** Omits the values. */
  readonly keysOnly?: boolean | undefined;
}

export interface ListOptions extends ListAllOptions {
  /** The maximum number of keys and prefixes in a page: 100 by default, 1000 at most. */
  readonly limit?: number | undefined;
  /** Groups keys that have this text after the prefix into one entry of `prefixes`. */
  readonly delimiter?: string | undefined;
  /** The cursor of the previous page. Repeat all other options with it. Null is the first page. */
  readonly cursor?: string | null | undefined;
}

/** A page of keys in byte order. */
export interface Page {
  readonly items: readonly Entry[];
  /** The groups formed by `delimiter`. Bytes that are not UTF-8 become replacement characters. */
  readonly prefixes: readonly string[];
  /** The cursor for the next page at the same revision, or null on the last page. */
  readonly cursor: string | null;
  /** All pages show the state at this revision. */
  readonly revision: number;
}

interface PageJson {
  readonly items: readonly EntryJson[];
  readonly prefixes: readonly (string | { readonly key: string })[];
  readonly cursor: string | null;
  readonly revision: number;
  readonly count: number;
}

const PAGE_MAX = 1_000;

export async function listPage(caller: Caller, options: ListOptions): Promise<Page> {
  validateOptions(options);
  const { reverse, keysOnly, delimiter, cursor } = options;
  const { items, prefixes, revision, ...page } = await readRange(caller, options, {
    limit: optionalInteger("limit", options.limit, 1),
    reverse: optional(validateBoolean, "reverse", reverse),
    keys_only: optional(validateBoolean, "keysOnly", keysOnly),
    delimiter: optional(validateString, "delimiter", delimiter),
    cursor: optional(validateString, "cursor", cursor ?? undefined),
  });
  const texts = prefixes.map(prefixText);
  return { items: items.map(entryFromJson), prefixes: texts, cursor: page.cursor, revision };
}

export async function countKeys(caller: Caller, options: CountOptions): Promise<number> {
  validateOptions(options, OPTIONS.count);
  return (await readRange(caller, options, { count_only: true })).count;
}

/** Iterates over the keys in a range at one revision. Pages are fetched on demand. */
export async function* listAll(
  caller: Caller,
  options: ListAllOptions,
): AsyncGenerator<Entry, void, void> {
  validateOptions(options);
  const { signal } = options; // A spread omits a getter, such as that of an AbortController.
  yield* itemsOf((cursor) => listPage(caller, { ...options, signal, limit: PAGE_MAX, cursor }));
}

/** Iterates over a paginated route, such as leases or locks. Pages are fetched on demand. */
export async function* listPaginated<Json, Item>(
  caller: Caller,
  { path, read }: { readonly path: string; readonly read: (json: Json) => Item },
  options: CallOptions,
): AsyncGenerator<Item, void, void> {
  validateOptions(options, OPTIONS.call);
  const items = itemsOf((cursor) => {
    const query = buildQueryString({ limit: PAGE_MAX, cursor });
    const call = { kind: "read", method: "GET", path: `${path}${query}` } as const;
    return caller.call<Paged<Json>>(call, options);
  });
  for await (const json of items) yield read(json);
}

type Paged<Item> = { readonly items: readonly Item[]; readonly cursor: string | null };

async function* itemsOf<Item>(
  pageAt: (cursor?: string) => Promise<Paged<Item>>,
): AsyncGenerator<Item, void, void> {
  let page = await pageAt();
  yield* page.items;
  while (page.cursor !== null) {
    page = await pageAt(page.cursor);
    yield* page.items;
  }
}

/** Returns the entries in the order of `keys`. Missing keys are null. */
export async function getMany(
  caller: Caller,
  keys: readonly string[],
  options: ReadOptions,
): Promise<(Entry | null)[]> {
  validateOptions(options, OPTIONS.read);
  const path = `/v1/batch/get${buildQueryString(readQuery(options))}`;
  const json = { keys: validateList("keys", keys, validateKey) };
  const call = { kind: "read", method: "POST", path, json } as const;
  const { items } = await caller.call<{ readonly items: (EntryJson | null)[] }>(
    call,
    readCall(options),
  );
  return items.map(entryOrNull);
}

type Parameters = Readonly<Record<string, string | number | boolean | undefined>>;

function readRange(caller: Caller, options: CountOptions, more: Parameters): Promise<PageJson> {
  const read = readQuery(options);
  const prefix = optional(validateString, "prefix", options.prefix);
  const start = optional(validateString, "start", options.start);
  const end = optional(validateString, "end", options.end);
  if (prefix !== undefined && (start !== undefined || end !== undefined)) {
    throw new TypeError("prefix cannot be combined with start or end");
  }
  const since = optionalInteger("since", options.since);
  const query = buildQueryString({ ...read, prefix, start, end, since, ...more });
  const call = { kind: "read", method: "GET", path: `/v1/kv${query}` } as const;
  return caller.call<PageJson>(call, readCall(options));
}

function prefixText(prefix: string | { readonly key: string }): string {
  return typeof prefix === "string" ? prefix : Buffer.from(prefix.key, "base64").toString("utf8");
}
