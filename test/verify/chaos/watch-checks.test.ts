/** Tests that the watch checks accept valid streams and detect each violation. */
import { describe, expect, test } from "vitest";
import type { Change, Message, EventKeyValue } from "../../core/watch/validate.ts";
import { end, put } from "./fixtures.ts";
import {
  type Connection,
  connectionProblems,
  contradictions,
  historyOf,
  missingEvents,
} from "./watch-checks.ts";

describe("the watch check", () => {
  const event = (change: Change, id: number | null): Message => ({
    id,
    event: change.kind,
    data:
      change.now === null ? { key: change.key, mod_revision: change.revision } : { ...change.now },
  });
  const mark = (kind: string, revision: number): Message => ({
    id: revision,
    event: kind,
    data: { revision },
  });
  const changes = [put("a", "1", 2), put("a2", "2", 3), put("b", "3", 3), end("delete", "b", 4)];
  const [first, second, third, fourth] = changes as [Change, Change, Change, Change];
  const whole = [
    mark("progress", 1),
    event(first, 2),
    event(second, null),
    event(third, 3),
    event(fourth, 4),
  ];
  const connection = (
    messages: readonly Message[],
    about: Partial<Connection> = {},
  ): Connection => ({
    prefix: "",
    since: 1,
    listed: null,
    withPrevious: false,
    messages,
    completeTo: 4,
    ...about,
  });

  test("accepts both complete and interrupted streams", () => {
    expect(connectionProblems(connection(whole), changes)).toEqual([]);
    const cut = connection(whole.slice(0, 3), { completeTo: null });
    expect(connectionProblems(cut, changes)).toEqual([]);
  });

  test.each<[string, readonly Message[]]>([
    ["a missing event", whole.toSpliced(1, 1)],
    ["a duplicate event", [...whole, event(fourth, 4)]],
    ["reordered events", whole.toSpliced(2, 2, event(third, null), event(second, 3))],
    ["a resume id in the middle of a transaction", whole.toSpliced(2, 1, event(second, 3))],
    ["a premature progress event", whole.toSpliced(1, 0, mark("progress", 3))],
    ["its last event missing", whole.slice(0, 4)],
  ])("detects a stream with %s", (_name, messages) => {
    expect(connectionProblems(connection(messages), changes)).not.toEqual([]);
  });

  const listed = [first, second, third].map(({ now }) => now as EventKeyValue);
  test("accepts a watch that starts at the revision of a listing", () => {
    const good = connection([event(fourth, 4)], { since: 3, listed });
    expect(connectionProblems(good, changes)).toEqual([]);
  });

  test.each<[string, Partial<Connection>]>([
    ["a missing key", { listed: listed.slice(1) }],
    ["a duplicate key", { listed: [...listed, ...listed.slice(2)] }],
    ["a gap before the first watch event", { listed, messages: [] }],
  ])("detects a listing with %s", (_name, about) => {
    const bad = connection([event(fourth, 4)], { since: 3, ...about });
    expect(connectionProblems(bad, changes)).toHaveLength(1);
  });

  test("detects a missing previous value, unless that value was compacted", () => {
    const before = { ...second, before: first.now };
    const about = { withPrevious: true, since: 2 };
    const silent = connection([event(before, null), event(third, 3), event(fourth, 4)], about);
    const history = [first, before, third, fourth];
    expect(connectionProblems(silent, history, 2)).toHaveLength(1);
    expect(connectionProblems(silent, history, 3)).toEqual([]);
  });

  test("reconstructs the history across reconnections", () => {
    const cut = connection(whole.slice(0, 3), { completeTo: null });
    const rest = connection(whole.slice(2), { since: 2 });
    const history = historyOf([cut, rest]);
    expect(contradictions(history, changes, 0)).toEqual([]);
    expect(history.at(-1)?.before).toEqual(third.now);
  });

  test("detects watch events that differ from the history on disk", () => {
    expect(contradictions(changes.slice(1), changes, 0)).toHaveLength(1);
    expect(contradictions(changes, changes.slice(1), 0)).toHaveLength(1);
    expect(contradictions([...changes, put("z", "1", 5)], changes, 0)).toHaveLength(1);
    expect(contradictions(changes, changes.slice(1), 2)).toEqual([]);
  });

  test("detects an acknowledged write without an event", () => {
    expect(missingEvents([{ key: "a", value: "1", revision: 2 }], changes)).toEqual([]);
    expect(missingEvents([{ key: "a", value: "1", revision: 3 }], changes)).toHaveLength(1);
    expect(missingEvents([{ key: "a", value: "9", revision: 2 }], changes)).toHaveLength(1);
  });
});
