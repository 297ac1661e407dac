/** Checks the etcd API's guarantees for watches and transactions against the store's history. */
import {
  Event_EventType as EventType,
  type KeyValue,
  type WatchResponse,
} from "../../../src/etcd/proto/etcd_pb.ts";
import type { Change, Message, EventKeyValue } from "../../core/watch/validate.ts";
import { falseOutcomes, type BankRead, staleReads, type Transfer } from "./bank-checks.ts";
import { type Connection, connectionProblems } from "./watch-checks.ts";

/** One read of all keys with a prefix. `isHistorical` is set for a serializable read. */
export interface Range extends Omit<BankRead, "values"> {
  readonly items: readonly EventKeyValue[];
}

/** An equality compare. For a missing key, all numbers are 0 and there is no value. */
export interface Compare {
  readonly key: string;
  readonly target: "mod_revision" | "version" | "value";
  readonly wanted: string | number;
}

/** Every value that it puts contains its name. `revision` is the response's, even if refused. */
export interface EtcdTxn extends Transfer {
  readonly compares: readonly Compare[];
}

export interface EtcdObservations {
  readonly ranges: readonly Range[];
  readonly txns: readonly EtcdTxn[];
  readonly watches: readonly Connection[];
}

/** Describes every violation. `prefix` covers the keys that the transactions write. */
export function etcdProblems(
  prefix: string,
  { ranges, txns, watches }: EtcdObservations,
  history: readonly Change[],
): readonly string[] {
  const changes = history.filter(({ key }) => key.startsWith(prefix));
  // The etcd API reports a lease expiry as a delete.
  const events = history.map((change) =>
    change.kind === "expire" ? { ...change, kind: "delete" as const } : change,
  );
  return [
    ...staleReads(ranges, txns),
    ...falseOutcomes(txns, changes),
    ...contradictions({ ranges, txns }, changes),
    ...watches.flatMap((watch) => connectionProblems(watch, events)),
  ];
}

/**
 * Converts a response to messages for the watch validator. The last event of each revision gets an
 * id, because a client can resume after it. `position` is the resume revision before this response.
 */
export function messagesOf(
  { header, events }: WatchResponse,
  position: number,
): readonly Message[] {
  if (events.length === 0) {
    const revision = Number(header?.revision);
    // Progress is the minimum over all watches of a stream, so a watch that is ahead ignores it.
    return revision < position ? [] : [{ id: revision, event: "progress", data: { revision } }];
  }
  return events.map(({ type, kv, prevKv }, at) => {
    const revision = Number(kv?.modRevision);
    const isLast = events[at + 1]?.kv?.modRevision !== kv?.modRevision;
    const isPut = type === EventType.PUT;
    const observed = eventKeyValueOf(kv as KeyValue);
    const now = isPut ? observed : { key: observed.key, mod_revision: revision };
    const data = { ...now, ...(prevKv !== undefined && { prev: eventKeyValueOf(prevKv) }) };
    return { id: isLast ? revision : null, event: isPut ? "put" : "delete", data };
  });
}

export function eventKeyValueOf({
  key,
  value,
  version,
  modRevision,
  createRevision,
}: KeyValue): EventKeyValue {
  return {
    key: Buffer.from(key).toString(),
    value: Buffer.from(value).toString(),
    encoding: "utf8",
    version: Number(version),
    mod_revision: Number(modRevision),
    create_revision: Number(createRevision),
  };
}

type State = ReadonlyMap<string, EventKeyValue>;

/** Finds ranges and transaction results that contradict the state at their revision. */
function contradictions(
  { ranges, txns }: Pick<EtcdObservations, "ranges" | "txns">,
  changes: readonly Change[],
): string[] {
  const ofRanges = ranges.map(({ how, revision, items }) => ({
    revision,
    isTrue: (state: State) => show(items) === show([...state.values()]),
    what: `${how} at ${revision} returned ${show(items)}`,
  }));
  const ofTxns = txns.flatMap(({ name, outcome, revision, compares }) => {
    if (revision === null) return [];
    const isDone = outcome === "ok";
    const isTrue = (state: State) => compares.every((each) => holds(each, state)) === isDone;
    const what = `${name} was ${outcome} at ${revision} with ${JSON.stringify(compares)}`;
    // A successful transaction evaluated its compares on the previous revision.
    return [{ revision: isDone ? revision - 1 : revision, isTrue, what }];
  });
  const state = new Map<string, EventKeyValue>();
  let at = 0;
  return [...ofRanges, ...ofTxns]
    .sort((a, b) => a.revision - b.revision)
    .flatMap(({ revision, isTrue, what }) => {
      for (let next = changes[at]; next !== undefined && next.revision <= revision; ) {
        if (next.now === null) state.delete(next.key);
        else state.set(next.key, next.now);
        at += 1;
        next = changes[at];
      }
      return isTrue(state) ? [] : [`${what}, not ${show([...state.values()])}`];
    });
}

function holds({ key, target, wanted }: Compare, state: State): boolean {
  const now = state.get(key);
  return target === "value" ? now?.value === wanted : (now?.[target] ?? 0) === wanted;
}

function show(items: readonly EventKeyValue[]): string {
  const each = items.map(({ key, value, version, mod_revision, create_revision }) =>
    [key, value, version, mod_revision, create_revision].join(" "),
  );
  return each.sort().join(", ");
}
