/** The optional fields of a report. The decoder silently drops those that it does not know. */
import { expect, test } from "vitest";
import { reportReply } from "../../../src/net/peer/wire/report-codec.ts";
import { checksummed } from "../../../src/net/peer/wire/wire.ts";
import { REPORT } from "./report-example.ts";

const CLAIM = { member: "n2", label: "one.label", generation: 3, isHeld: true, failedAgoMs: null };

test.for([
  { uploadClaim: CLAIM, archivedIndex: 17, archivesFrom: 5 },
  { uploadClaim: { ...CLAIM, isHeld: false, failedAgoMs: 12.5 } },
  { uploadClaim: null, archivedIndex: null, archivesFrom: null },
  {},
])("the state of the archive reaches a peer: %j", (fields) => {
  const { encode, decode } = checksummed(reportReply);
  const report = { ...REPORT, ...fields };
  expect(decode(encode(report))).toStrictEqual(report);
});
