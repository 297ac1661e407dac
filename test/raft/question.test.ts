/** How a recovering node recognizes its own recovery request in the log (M13). */
import { expect, test } from "vitest";
import { Recovering } from "../../src/raft/recovering.ts";
import { makeEntry } from "../../src/raft/entry.ts";
import { encodeRecoveryRequest, type RecoveryRequest } from "../../src/raft/entry.ts";
import { asIndex, asTerm, type ClusterTime, type NodeId } from "../../src/raft/types.ts";

const n1 = "n1" as NodeId;
const n2 = "n2" as NodeId;

function question(index: number, rejoin: RecoveryRequest) {
  const place = { index: asIndex(index), term: asTerm(1), time: 0 as ClusterTime };
  return makeEntry({ ...place, kind: "recovery", data: encodeRecoveryRequest(rejoin) });
}

test("recovery requests of another node or an earlier incarnation are ignored", () => {
  const doubt = new Recovering({ id: n1, incarnation: "second" });
  doubt.entryAppended(question(1, { id: n1, incarnation: "first" }));
  doubt.entryAppended(question(2, { id: n2, incarnation: "second" }));
  expect(doubt.requestIndex).toBe(null);
  doubt.entryAppended(question(3, { id: n1, incarnation: "second" }));
  expect(doubt.requestIndex).toBe(3);
});

test("a truncated recovery request is forgotten", () => {
  const doubt = new Recovering({ id: n1, incarnation: "second" });
  doubt.entryAppended(question(3, { id: n1, incarnation: "second" }));
  doubt.logTruncated(4);
  expect(doubt.requestIndex).toBe(3);
  doubt.logTruncated(3);
  expect(doubt.requestIndex).toBe(null);
});
