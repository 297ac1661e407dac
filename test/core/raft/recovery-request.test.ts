/** How a recovering node recognizes its own recovery request in the log. */
import { expect, test } from "vitest";
import { Recovering } from "../../../src/core/raft/recovering.ts";
import { makeEntry } from "../../../src/core/raft/entry.ts";
import { encodeRecoveryRequest, type RecoveryRequest } from "../../../src/core/raft/entry.ts";
import { asIndex, asTerm, type ClusterTime, type NodeId } from "../../../src/core/raft/types.ts";

const n1 = "n1" as NodeId;
const n2 = "n2" as NodeId;

function requestEntry(index: number, request: RecoveryRequest) {
  const position = { index: asIndex(index), term: asTerm(1), time: 0 as ClusterTime };
  return makeEntry({ ...position, kind: "recovery", data: encodeRecoveryRequest(request) });
}

test("recovery entries of another node or an earlier incarnation are ignored", () => {
  const recovering = new Recovering({ id: n1, incarnation: "second" });
  recovering.entryAppended(requestEntry(1, { id: n1, incarnation: "first" }));
  recovering.entryAppended(requestEntry(2, { id: n2, incarnation: "second" }));
  expect(recovering.requestIndex).toBe(null);
  recovering.entryAppended(requestEntry(3, { id: n1, incarnation: "second" }));
  expect(recovering.requestIndex).toBe(3);
});

test("a recovery entry is forgotten when the log is truncated at its index", () => {
  const recovering = new Recovering({ id: n1, incarnation: "second" });
  recovering.entryAppended(requestEntry(3, { id: n1, incarnation: "second" }));
  recovering.logTruncated(4);
  expect(recovering.requestIndex).toBe(3);
  recovering.logTruncated(3);
  expect(recovering.requestIndex).toBe(null);
});
