/** Counts this node's requests of the last minute by key prefix and by client, in fixed memory. */
import type { PlainCommand } from "../../core/kv/commands/command.ts";
import { type Operation, type Txn, flattenTxns } from "../../core/kv/commands/operation.ts";
import { isInternal } from "../../core/kv/commands/traits.ts";
import { unreachable } from "../../lib/assert.ts";
import { copyOfString } from "../../lib/bytes.ts";
import type { Call } from "../../net/request/call.ts";
import { TRAFFIC_ROWS_MAX, type TrafficRow } from "../../net/peer/wire/call-schemas.ts";

export type TrafficGroup = "prefix" | "client";
type Counts = { -readonly [Name in Exclude<keyof TrafficRow, "name">]: number };
type Actor = Pick<Call, "author" | "client" | "isFromConsole">;

/** The name of the row that aggregates untracked prefixes or clients. */
const OTHERS = "";
export const WINDOW_MS = 60_000;
const PERIODS = 12;
const PERIOD_MS = WINDOW_MS / PERIODS;
/** Longer key names are cut off. */
const NAME_BYTES_MAX = 256;

/** Rows by name. When it is full, the least busy rows are folded into more general ones. */
export class TrafficTable {
  readonly #rows = new Map<string, Counts>();
  readonly #by: TrafficGroup;

  constructor(by: TrafficGroup) {
    this.#by = by;
  }

  get rows(): TrafficRow[] {
    return [...this.#rows].map(([name, counts]) => ({ name, ...counts }));
  }

  countsOf(name: string): Counts {
    const known = this.#rows.get(name);
    if (known !== undefined) return known;
    if (this.#rows.size >= TRAFFIC_ROWS_MAX) this.#fold();
    // Copy the name, because a slice of a key would keep the whole key in memory.
    return this.#rows.get(name) ?? this.#create(copyOfString(name));
  }

  addAll(rows: readonly TrafficRow[]): this {
    // The busiest rows come first, so that folding never removes them in favor of small ones.
    for (const row of rows.toSorted(byRequests)) add(this.countsOf(row.name), row);
    return this;
  }

  #create(name: string): Counts {
    const counts = { reads: 0, writes: 0, readBytes: 0, writtenBytes: 0 };
    this.#rows.set(name, counts);
    return counts;
  }

  /** Keeps the rows with the most requests or bytes, and frees about half of the table. */
  #fold(): void {
    const rows = [...this.#rows];
    const mostRequests = rows.toSorted(([, a], [, b]) => byRequests(a, b));
    const rest = mostRequests.slice(TRAFFIC_ROWS_MAX / 4).sort(([, a], [, b]) => byBytes(a, b));
    const folded = rest.slice(TRAFFIC_ROWS_MAX / 8);
    for (const [name] of folded) this.#rows.delete(name);
    for (const [name, counts] of folded) {
      const parent = this.#by === "prefix" ? firstPartOf(name) : addressOf(name);
      const hasRoom = parent !== name && this.#rows.size < TRAFFIC_ROWS_MAX / 2;
      const target = hasRoom || this.#rows.has(parent) ? parent : OTHERS;
      add(this.#rows.get(target) ?? this.#create(target), counts);
    }
  }
}

interface Period extends Readonly<Record<TrafficGroup, TrafficTable>> {
  /** The clock time, in whole periods. */
  readonly at: number;
}

/**
 * A request counts once for its client and once for the prefix of its first key. Its bytes are
 * those of the keys and values that it sends or returns. Failed writes count too.
 */
export class Traffic {
  readonly #clock: { now(): number };
  /** Oldest first. */
  #periods: readonly Period[] = [];

  constructor(clock: { now(): number }) {
    this.#clock = clock;
  }

  /**
   * Counts a read. `key` is null for a request that names no key. The console polls the keys that
   * it shows, so its reads count only for their client.
   */
  onRead(actor: Actor, key: string | null, readBytes: number): void {
    const counted = actor.isFromConsole === true ? null : key;
    this.#count(actor, counted, { reads: 1, writes: 0, readBytes, writtenBytes: 0 });
  }

  onWrite(actor: Actor, command: PlainCommand): void {
    const parts = writesOf(command);
    let writtenBytes = 0;
    for (const part of parts) {
      const value = part.type === "put" && part.value !== "keep" ? part.value.length : 0;
      writtenBytes += part.key.length + value;
    }
    this.#count(actor, parts[0]?.key ?? null, { reads: 0, writes: 1, readBytes: 0, writtenBytes });
  }

  /** The rows of the last minute. */
  rows(by: TrafficGroup): TrafficRow[] {
    const recent = this.#after(Math.floor(this.#clock.now() / PERIOD_MS) - PERIODS);
    return new TrafficTable(by).addAll(recent.flatMap((period) => period[by].rows)).rows;
  }

  #count({ author, client }: Actor, key: string | null, counts: Counts): void {
    if (author === "node") return;
    const period = this.#current();
    add(period.client.countsOf(author === null ? client : `${client} ${author.user}`), counts);
    if (key !== null) add(period.prefix.countsOf(prefixOf(key)), counts);
  }

  #current(): Period {
    const at = Math.floor(this.#clock.now() / PERIOD_MS);
    const last = this.#periods.at(-1);
    if (last?.at === at) return last;
    const period = { at, prefix: new TrafficTable("prefix"), client: new TrafficTable("client") };
    this.#periods = [...this.#after(at - PERIODS), period];
    return period;
  }

  #after(at: number): readonly Period[] {
    return this.#periods.filter((period) => period.at > at);
  }
}

type Write =
  | { readonly type: "put"; readonly key: string; readonly value: Uint8Array | "keep" }
  | { readonly type: "delete" | "increment"; readonly key: string };

/** The writes of a command, in all branches. */
function writesOf(command: PlainCommand): readonly Write[] {
  if (isInternal(command)) return [];
  switch (command.type) {
    case "put":
    case "delete":
      return [command];
    case "import": {
      const changes = command.revisions.flatMap((each) => each.changes);
      return changes.map((each) => (each.type === "put" ? each : { ...each, key: each.range.key }));
    }
    case "txn":
      return writesOfTxn(command);
    case "grant":
    case "revoke":
    case "auth":
    case "prefixQuota":
      return [];
    default:
      return unreachable(command);
  }
}

function writesOfTxn(txn: Txn): readonly Write[] {
  const writes: Write[] = [];
  const take = (each: Operation) => each.type !== "get" && each.type !== "txn" && writes.push(each);
  for (const { success, failure } of flattenTxns(txn)) {
    success.forEach(take);
    failure.forEach(take);
  }
  return writes;
}

/** The first two parts of a key (see `childOf`), or as many as it has. */
function prefixOf(key: string): string {
  const first = key.indexOf("/", 1) + 1;
  const length = first === 0 ? 0 : key.indexOf("/", first + 1) + 1 || first;
  return key.slice(0, Math.min(length, NAME_BYTES_MAX));
}

function firstPartOf(prefix: string): string {
  return prefix.slice(0, prefix.indexOf("/", 1) + 1);
}

/** The name of a client is its address, followed by a space and its user if it has one. */
export function addressOf(client: string): string {
  return client.split(" ", 1)[0] ?? OTHERS;
}

function add(sum: Counts, { reads, writes, readBytes, writtenBytes }: Counts): void {
  sum.reads += reads;
  sum.writes += writes;
  sum.readBytes += readBytes;
  sum.writtenBytes += writtenBytes;
}

export function byRequests(a: Counts, b: Counts): number {
  return b.reads + b.writes - a.reads - a.writes || byBytes(a, b);
}

function byBytes(a: Counts, b: Counts): number {
  return b.readBytes + b.writtenBytes - a.readBytes - a.writtenBytes;
}
