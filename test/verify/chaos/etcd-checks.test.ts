/** Tests that the checks of the etcd API accept valid histories and detect each violation. */
import { create, type MessageInitShape } from "@bufbuild/protobuf";
import { describe, expect, test } from "vitest";
import {
  Event_EventType as EventType,
  WatchResponseSchema,
} from "../../../src/etcd/proto/etcd_pb.ts";
import type { Change, Message, EventKeyValue } from "../../core/watch/validate.ts";
import {
  type EtcdObservations,
  type EtcdTxn,
  etcdProblems,
  messagesOf,
  type Range,
} from "./etcd-checks.ts";
import { end, put } from "./fixtures.ts";
import type { Connection } from "./watch-checks.ts";

const value = (name: string) => JSON.stringify({ by: name });
const [a, b, c] = [
  put("t/a", value("t1"), 2),
  put("t/b", value("t1"), 2),
  put("t/c", value("t0"), 3),
];
const again: Change = {
  ...put("t/a", value("t2"), 4),
  now: { ...(a.now as EventKeyValue), value: value("t2"), version: 2, mod_revision: 4 },
  before: a.now,
};
const gone = { ...end("expire", "t/c", 5), before: c.now };
const history = [a, b, c, again, gone];

describe("the etcd watch check", () => {
  type Response = MessageInitShape<typeof WatchResponseSchema>;
  const kv = (observed: EventKeyValue) => ({
    key: Buffer.from(observed.key),
    value: Buffer.from(observed.value),
    version: BigInt(observed.version),
    modRevision: BigInt(observed.mod_revision),
    createRevision: BigInt(observed.create_revision),
  });
  const event = ({ key, revision, now, before }: Change) => ({
    ...(now === null
      ? { type: EventType.DELETE, kv: { key: Buffer.from(key), modRevision: BigInt(revision) } }
      : { kv: kv(now) }),
    ...(before !== null && { prevKv: kv(before) }),
  });
  const events = (...changes: readonly Change[]): Response => ({ events: changes.map(event) });
  const progress = (revision: number): Response => ({ header: { revision: BigInt(revision) } });

  const problems = (responses: readonly Response[], since = 1) => {
    const messages: Message[] = [];
    for (const response of responses) {
      const position = messages.findLast(({ id }) => id !== null)?.id ?? since;
      messages.push(...messagesOf(create(WatchResponseSchema, response), position));
    }
    const about = { prefix: "t/", since, listed: null, withPrevious: true, completeTo: 5 };
    const watches: Connection[] = [{ ...about, messages }];
    return etcdProblems("t/", { ranges: [], txns: [], watches }, history);
  };

  const whole = [events(a, b, c), progress(3), events(again), events(gone), progress(5)];

  test("accepts a valid stream", () => {
    expect(problems(whole)).toEqual([]);
    expect(problems(whole.slice(2), 3)).toEqual([]);
    // Progress can go back when another watch on the same stream lags behind.
    expect(problems(whole.toSpliced(3, 0, progress(2)))).toEqual([]);
  });

  test.each<[string, readonly Response[], number]>([
    ["events out of order", [events(c, a, b), ...whole.slice(1)], 1],
    ["a duplicate event", whole.toSpliced(3, 0, events(again)), 1],
    ["a missing event", whole.toSpliced(2, 1), 1],
    ["its last event missing", whole.slice(0, 3), 1],
    ["one revision split across two responses", [events(a), events(b, c), ...whole.slice(1)], 1],
    ["a gap after the start revision", whole.slice(3), 3],
    ["a progress notification ahead of its events", whole.toSpliced(1, 1, progress(4)), 1],
    ["a wrong previous value", whole.toSpliced(2, 1, events({ ...again, before: b.now })), 1],
    ["a missing previous value", whole.toSpliced(3, 1, events({ ...gone, before: null })), 1],
  ])("detects a stream with %s", (_name, responses, since) => {
    expect(problems(responses, since)).not.toEqual([]);
  });
});

describe("the etcd transaction and range check", () => {
  const first: EtcdTxn = {
    name: "t1",
    outcome: "ok",
    revision: 2,
    compares: [{ key: "t/a", target: "version", wanted: 0 }],
    call: 0,
    end: 1,
  };
  const second: EtcdTxn = {
    name: "t2",
    outcome: "ok",
    revision: 4,
    compares: [
      { key: "t/a", target: "mod_revision", wanted: 2 },
      { key: "t/b", target: "value", wanted: value("t1") },
    ],
    call: 2,
    end: 3,
  };
  const refused: EtcdTxn = { ...second, name: "t3", outcome: "refused", call: 4, end: 5 };
  const unknown: EtcdTxn = { ...second, outcome: "unknown", revision: null };
  const range: Range = {
    how: "a range",
    revision: 4,
    isHistorical: false,
    items: [again, b, c].map(({ now }) => now as EventKeyValue),
    call: 4,
    end: 5,
  };
  const old = { ...range, revision: 2, items: [a.now as EventKeyValue, b.now as EventKeyValue] };
  const problems = (observed: Partial<EtcdObservations>, changes: readonly Change[] = history) =>
    etcdProblems("t/", { ranges: [], txns: [], watches: [], ...observed }, changes);

  test("accepts valid responses", () => {
    const lost = { ...unknown, name: "t9" };
    expect(problems({ ranges: [range], txns: [first, second, refused, lost] })).toEqual([]);
    expect(problems({ txns: [unknown] })).toEqual([]);
    expect(problems({ ranges: [{ ...old, isHistorical: true }], txns: [second] })).toEqual([]);
  });

  const twice = [...history, put("t/b", value("t2"), 6)];
  test.each<[string, Partial<EtcdObservations>, readonly Change[]]>([
    ["a refused transaction was applied", { txns: [{ ...refused, name: "t2" }] }, history],
    [
      "a transaction was refused although its compares held",
      { txns: [{ ...refused, revision: 3 }] },
      history,
    ],
    [
      "a transaction was applied although its compares failed",
      { txns: [{ ...second, compares: first.compares }] },
      history,
    ],
    ["a transaction of unknown outcome was applied twice", { txns: [unknown] }, twice],
    ["an acknowledged transaction was lost", { txns: [{ ...second, name: "t9" }] }, history],
    [
      "the revision decreased between two transactions",
      { txns: [second, { ...refused, revision: 3, compares: first.compares }] },
      history,
    ],
    ["a range response was stale", { ranges: [old], txns: [second] }, history],
    ["a range omitted a key", { ranges: [{ ...range, items: range.items.slice(1) }] }, history],
    [
      "a range returned the wrong version",
      { ranges: [{ ...range, items: [a.now as EventKeyValue, ...range.items.slice(1)] }] },
      history,
    ],
  ])("detects that %s", (_name, observed, changes) => {
    expect(problems(observed, changes)).not.toEqual([]);
  });
});
