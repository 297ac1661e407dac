/**
 * A naive model of all commands, with plain maps that are scanned in full and copied before each
 * transaction. It shares no logic with the store.
 */
import { byteStringToBytes, byteString } from "../../../src/lib/bytes.ts";
import {
  type Command,
  encodeCommand,
  type PlainCommand,
  type Put,
} from "../../../src/core/kv/commands/command.ts";
import type { Compare } from "../../../src/core/kv/commands/compare.ts";
import type { Operation, Txn } from "../../../src/core/kv/commands/operation.ts";
import type { KeyRange, Query } from "../../../src/core/kv/mvcc/query.ts";
import type { LeaseId } from "../../../src/core/kv/mvcc/version.ts";
import { valueOf } from "./model.ts";

/** A key as it appears in results, with its value as text. */
interface Entry {
  readonly key: string;
  readonly value: string;
  readonly version: number;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly lease?: LeaseId;
}
interface ModelLease {
  readonly id: LeaseId;
  readonly ttlMs: number;
  readonly deadline: number;
  readonly isTtlLease: boolean;
}
interface CachedResponse {
  readonly name: string;
  /** Null for an anonymous client, which matches any user. */
  readonly user: string | null;
  readonly bytes: string;
  readonly time: number;
  readonly result: object;
}
/** What a watcher would see. */
interface ModelEvent {
  readonly revision: number;
  readonly key: string;
  readonly type: "put" | "delete" | "expire";
}

const RESPONSE_TTL_MS = 10 * 60_000;
const NUMBER_MAX = 2 ** 53 - 1;
/** The first id of TTL leases. Those with smaller ids are hidden from clients. */
const OWN_MIN = 2 ** 52;

export function isHidden({ id, isTtlLease }: ModelLease): boolean {
  return isTtlLease && id < OWN_MIN;
}

export class FullModel {
  revision = 1;
  /** The oldest readable revision. */
  oldest = 0;
  keys = new Map<string, Entry>();
  /** The state of all keys at each revision. */
  private readonly past = new Map<number, ReadonlyMap<string, Entry>>();
  readonly leases = new Map<LeaseId, ModelLease>();
  readonly events: ModelEvent[] = [];
  private nextLease = 1;
  private replies: CachedResponse[] = [];
  private time = 0;
  /** The revision that the current command writes. */
  private at = 0;

  apply(command: Command, time: number): object {
    const result = this.carried(command, time);
    this.past.set(this.revision, new Map(this.keys));
    return result;
  }

  /** Runs a query. */
  query({ limit, keysOnly, countOnly, order, bounds, revision, ...range }: Query) {
    const found = inRange(revision === undefined ? this.keys : this.keysAt(revision), range);
    const told = found.filter((entry) => isWithin(entry, bounds)).sort(comparison(order));
    const page = told.filter((_, at) => !countOnly && (limit === 0 || at < limit));
    const items = page.map((each) => (keysOnly ? { ...each, value: "" } : each));
    return { items, count: found.length, more: !countOnly && page.length < told.length };
  }

  private keysAt(revision: number): ReadonlyMap<string, Entry> {
    const before = [...this.past.keys()].filter((each) => each <= revision);
    return this.past.get(Math.max(...before)) ?? new Map();
  }

  private carried(command: Command, time: number, user: string | null = null): object {
    this.time = time;
    this.at = this.revision + 1;
    if (command.type === "as") return this.carried(command.command, time, command.author.user);
    if (command.type !== "once") return this.plain(command);
    const { key: name } = command;
    const bytes = byteString(encodeCommand(command.command));
    this.replies = this.replies.filter((reply) => reply.time + RESPONSE_TTL_MS >= time);
    const known = this.replies.find((reply) => reply.name === name);
    if (known === undefined) {
      const result = this.plain(command.command);
      this.replies.push({ name, user, bytes, time, result: withoutValues(result) as object });
      return result;
    }
    const isSameUser = known.user === user || known.user === null || user === null;
    return known.bytes === bytes && isSameUser
      ? { ...known.result, isReplay: true }
      : this.refused("IDEMPOTENCY_CONFLICT");
  }

  private plain(command: PlainCommand): object {
    switch (command.type) {
      case "txn":
        return this.txn(command);
      case "grant": {
        if (this.leases.has(command.id)) return this.refused("LEASE_EXISTS");
        return this.done({ leases: [this.grant(command.id, command.ttlMs, false)] });
      }
      case "renew":
        return this.done({ leases: command.ids.map((id) => this.renew(id)) });
      case "revoke": {
        const lease = this.named(command.id);
        if (lease === null) return this.refused("LEASE_NOT_FOUND");
        return this.done({ deleted: this.end(lease, "delete"), leases: [lease] });
      }
      case "expire": {
        let deleted = 0;
        for (const id of command.ids) {
          const lease = this.leases.get(id);
          if (lease !== undefined && lease.deadline <= this.time) {
            deleted += this.end(lease, "expire");
          }
        }
        return this.done({ deleted });
      }
      case "clock":
      case "time":
      case "auth":
      case "format":
        return this.done({});
      case "put": {
        const before = this.keys.get(command.key) ?? null;
        const problem = this.problemOf(command);
        if (problem !== null) return this.refused(problem, before);
        const current = this.put(command);
        return this.done({ current, previous: command.returnPrevious ? before : null });
      }
      case "delete": {
        const before = this.keys.get(command.key);
        if (before === undefined) return this.done({});
        this.remove(before, "delete");
        return this.done({ deleted: 1, previous: command.returnPrevious ? before : null });
      }
      case "bump":
        this.revision = Math.max(command.revision, this.revision + 1_000_000_000);
        this.nextLease = Math.max(this.nextLease, this.revision);
        this.oldest = this.revision;
        this.events.length = 0;
        return this.done({});
      case "compact":
      case "quota":
        throw new Error("this command is handled in model.ts");
      case "alarm":
      case "prefixQuota":
      case "import":
        throw new Error("no such command is generated");
    }
  }

  private txn(txn: Txn): object {
    const before = new Map(this.keys);
    const plan = flatten(txn, before);
    for (const each of plan.all) {
      const problem = each.type === "put" ? this.problemOf(each) : null;
      if (problem !== null) return this.refused(problem);
      if (each.type === "increment" && this.sum(each) === null) return this.refused("NOT_A_NUMBER");
      const { revision } = each.type === "get" ? each : { revision: undefined };
      if (revision === undefined) continue;
      if (revision > this.revision) return this.refused("REVISION_IN_FUTURE");
      if (revision < this.oldest) return this.refused("REVISION_COMPACTED");
    }
    return this.done({ txn: this.carryOut(txn, before) });
  }

  /** Compares see the state `before` the transaction, and operations see the current state. */
  private carryOut(txn: Txn, before: ReadonlyMap<string, Entry>): object {
    const succeeded = txn.compares.every((compare) => holds(compare, before));
    const list = succeeded ? txn.success : txn.failure;
    return { succeeded, results: list.map((operation) => this.step(operation, before)) };
  }

  private step(operation: Operation, before: ReadonlyMap<string, Entry>): object {
    const { type } = operation;
    switch (type) {
      case "put": {
        const previous = operation.returnPrevious ? (this.keys.get(operation.key) ?? null) : null;
        const current = this.put(operation);
        return { type, current, previous };
      }
      case "delete": {
        const found = inRange(this.keys, operation);
        for (const each of found) this.remove(each, "delete");
        return { type, deleted: found.length, previous: operation.returnPrevious ? found : [] };
      }
      case "get": {
        const { type: _, ...query } = operation;
        return { type, ...this.query(query) };
      }
      case "increment": {
        const value = this.sum(operation) ?? Number.NaN;
        const put = { key: operation.key, value: byteStringToBytes(`${value}`), lease: KEEP };
        return { type, value, current: this.put(put) };
      }
      case "txn":
        return { type, ...this.carryOut(operation, before) };
    }
  }

  private sum({ key, by, initial }: Extract<Operation, { type: "increment" }>): number | null {
    const text = this.keys.get(key)?.value ?? String(initial);
    if (!/^-?\d+$/.test(text) || String(Number(text)) !== text || text === "-0") return null;
    const sum = BigInt(text) + BigInt(by);
    const isExact = [BigInt(text), sum].every((each) => -NUMBER_MAX <= each && each <= NUMBER_MAX);
    return isExact ? Number(sum) : null;
  }

  private put({ key, lease: choice = { kind: "none" }, ...put }: AnyPut): object {
    const before = this.keys.get(key);
    const value = valueOf(put, before?.value);
    const keeps = /keep/i.test(choice.kind) ? before?.lease : undefined;
    if (keeps === undefined && before !== undefined) this.leave(before);
    let lease = keeps;
    if (choice.kind === "lease") lease = choice.id;
    if (choice.kind === "oldTtl") lease = this.grant(0, choice.ttlMs, true).id;
    if (choice.kind === "ttl") {
      while (this.leases.has(OWN_MIN + this.nextLease)) this.nextLease++;
      lease = this.grant(OWN_MIN + this.nextLease++, choice.ttlMs, true).id;
    }
    this.revision = this.at;
    const version = (before?.version ?? 0) + 1;
    const createRevision = before?.createRevision ?? this.at;
    const metadata = { version, createRevision, modRevision: this.at, ...(lease && { lease }) };
    this.keys.set(key, { key, value, ...metadata });
    this.events.push({ revision: this.at, key, type: "put" });
    return metadata;
  }

  private remove(entry: Entry, type: "delete" | "expire"): void {
    this.leave(entry);
    this.keys.delete(entry.key);
    this.revision = this.at;
    this.events.push({ revision: this.at, key: entry.key, type });
  }

  /** Removes the key's TTL lease, if it has one. */
  private leave({ lease = 0 }: Entry): void {
    if (this.leases.get(lease)?.isTtlLease === true) this.leases.delete(lease);
  }

  private end({ id }: ModelLease, type: "delete" | "expire"): number {
    const all = inRange(this.keys, { key: "", end: null });
    const found = all.filter((entry) => entry.lease === id);
    for (const each of found) this.remove(each, type);
    this.leases.delete(id);
    return found.length;
  }

  private grant(wanted: LeaseId, ttlMs: number, isTtlLease: boolean): ModelLease {
    let id = wanted;
    while (wanted === 0 && (id === 0 || this.leases.has(id))) id = this.nextLease++;
    const lease = { id, ttlMs, deadline: Math.min(this.time + ttlMs, NUMBER_MAX), isTtlLease };
    this.leases.set(id, lease);
    return lease;
  }

  private renew(id: LeaseId): ModelLease | null {
    const lease = this.named(id);
    if (lease === null) return null;
    const renewed = { ...lease, deadline: Math.min(this.time + lease.ttlMs, NUMBER_MAX) };
    this.leases.set(id, renewed);
    return renewed;
  }

  private named(id: LeaseId): ModelLease | null {
    const lease = this.leases.get(id);
    return lease === undefined || isHidden(lease) ? null : lease;
  }

  private problemOf({ key, value, lease }: AnyPut): string | null {
    const mustBeThere = value === "keep" || lease?.kind === "mustKeep";
    if (mustBeThere && !this.keys.has(key)) return "KEY_NOT_FOUND";
    const isFree = lease?.kind !== "lease" || this.leases.get(lease.id)?.isTtlLease === false;
    return isFree ? null : "LEASE_NOT_FOUND";
  }

  private done(more: object): object {
    const { revision } = this;
    return { ok: true, revision, current: null, previous: null, deleted: 0, ...more };
  }

  private refused(code: string, live: Entry | null = null): object {
    const { key: _, value: __, ...current } = live ?? { key: "", value: "" };
    return { ok: false, code, revision: this.revision, current: live === null ? null : current };
  }
}

/** The replayed form of a result: read values are removed, and `more` is set. */
function withoutValues(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(withoutValues);
  if (typeof value !== "object" || value === null) return value;
  const told = Object.entries(value).map(([name, each]) => [name, withoutValues(each)]);
  const all = Object.fromEntries(told) as Record<string, unknown>;
  const { previous, items, more } = all;
  if (previous !== undefined) all["previous"] = Array.isArray(previous) ? [] : null;
  if (!Array.isArray(items)) return all;
  return { ...all, items: [], more: more === true || items.length > 0 };
}

/** The operations that the transaction would run, in order. */
function flatten(txn: Txn, keys: ReadonlyMap<string, Entry>): { readonly all: Operation[] } {
  const list = txn.compares.every((compare) => holds(compare, keys)) ? txn.success : txn.failure;
  return {
    all: list.flatMap((each) => (each.type === "txn" ? flatten(each, keys).all : [each])),
  };
}

type AnyPut = Pick<Put, "key" | "value"> & Partial<Pick<Put, "lease">>;
const KEEP = { kind: "keep" } as const;

type AnyRange = { readonly key: string; readonly end?: KeyRange["end"] };

function inRange(keys: ReadonlyMap<string, Entry>, { key, end }: AnyRange): Entry[] {
  const sorted = [...keys.values()].sort((a, b) => (a.key < b.key ? -1 : 1));
  if (end === undefined) return sorted.filter((entry) => entry.key === key);
  return sorted.filter((entry) => entry.key >= key && (end === null || entry.key < end));
}

function holds(compare: Compare, keys: ReadonlyMap<string, Entry>): boolean {
  const found = inRange(keys, compare);
  if (compare.target === "value") {
    const { relation, value } = compare;
    const order = (entry: Entry) => sign(entry.value, byteString(value));
    return found.length > 0 && found.every((entry) => agrees(order(entry), relation));
  }
  const { target, relation, number } = compare;
  const numbers = found.length === 0 ? [0] : found.map((entry) => entry[target] ?? 0);
  return numbers.every((each) => agrees(sign(each, number), relation));
}

function isWithin({ modRevision, createRevision }: Entry, bounds: Query["bounds"]): boolean {
  if (bounds === undefined) return true;
  const { minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = bounds;
  const isIn = (revision: number, [min, max]: readonly [number, number]) =>
    revision >= min && revision <= (max || Number.POSITIVE_INFINITY);
  return (
    isIn(modRevision, [minModRevision, maxModRevision]) &&
    isIn(createRevision, [minCreateRevision, maxCreateRevision])
  );
}

function comparison(order: Query["order"]): (a: Entry, b: Entry) => number {
  const { by, isReverse } = order ?? { by: "key", isReverse: false };
  const direction = isReverse ? -1 : 1;
  const byName = (a: Entry, b: Entry) => sign(a.key, b.key) * (by === "key" ? direction : 1);
  return (a, b) => direction * sign(a[by], b[by]) || byName(a, b);
}

function sign<Of extends string | LeaseId>(a: Of, b: Of): number {
  return a === b ? 0 : a < b ? -1 : 1;
}

function agrees(order: number, relation: Compare["relation"]): boolean {
  return { "=": order === 0, "!=": order !== 0, "<": order < 0, ">": order > 0 }[relation];
}
