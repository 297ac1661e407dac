/** The list of recent events on a node. */
import { beforeEach, expect, test } from "vitest";
import type { CurrentConfiguration } from "../../../src/core/driver/node-deps.ts";
import { configurationOf } from "../../../src/core/raft/membership.ts";
import type { Index, NodeId } from "../../../src/core/raft/types.ts";
import { EventLog } from "../../../src/server/monitoring/event-log.ts";
import { n1, n2, n3 } from "../../net/peer/arbitrary.ts";

let eventLog: EventLog;

beforeEach(() => {
  eventLog = new EventLog(n1);
});

function texts(): readonly string[] {
  return eventLog.events.map(({ text }) => text);
}

function committed(
  voters: readonly NodeId[],
  more: { readonly learners?: readonly NodeId[]; readonly outgoing?: readonly NodeId[] } = {},
): CurrentConfiguration {
  const configuration = configurationOf({ voters, ...more });
  return { configuration, index: 1 as Index, isCommitted: true };
}

test("the leader records each membership change once, when it is complete", () => {
  eventLog.onConfiguration(committed([n1, n2]), n1);
  expect(texts()).toEqual([]);
  eventLog.onConfiguration(committed([n1, n2], { learners: [n3] }), n1);
  eventLog.onConfiguration(committed([n1, n3], { outgoing: [n1, n2] }), n1);
  eventLog.onConfiguration(committed([n1, n3]), n1);
  expect(texts()).toEqual([`${n3} became a voter`, `${n2} was removed`, `${n3} became a learner`]);
  eventLog.onConfiguration(committed([n1]), n3);
  expect(texts()).toHaveLength(3);
});

test("only the newest 50 events are kept, with unique ids", () => {
  for (let count = 0; count < 200; count++) eventLog.add(`event ${count}`);
  const { events } = eventLog;
  expect(events).toHaveLength(50);
  expect(events[0]?.text).toBe("event 199");
  expect(new Set(events.map(({ id }) => id)).size).toBe(50);
});
