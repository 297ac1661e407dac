/** An example of a leader's status report. */
import type { NodeId } from "../../../src/core/raft/types.ts";
import type { NodeReport } from "../../../src/net/peer/wire/report-codec.ts";
import { sharedSettingsFor } from "../../support/shared-settings.ts";

export const REPORT: NodeReport = {
  version: "1.2.3",
  clientUrl: "http://127.0.0.1:4002",
  role: "leader",
  term: 7,
  trouble: null,
  counts: true,
  leadsForMs: 1_000.5,
  followers: [{ name: "n1", lag: 12, heardMs: 0.25 }],
  writesPerS: 400,
  readsPerS: 2_800,
  eventsPerS: 32,
  p99Ms: 3.1,
  fsyncMs: 0.3,
  loopDelayMs: null,
  memoryBytes: 150_000_000,
  diskBytes: 1_200_000_000,
  watchers: 4,
  lastBackup: null,
  events: [{ id: "n2-17", time: "2026-12-23T09:59:58.000Z", text: "n2 leads, after 0.61 s — ✓" }],
  archivesFrom: null,
  archivedIndex: null,
  uploadClaim: null,
  settings: sharedSettingsFor(1_000),
  handicaps: { isDiskLow: false, diskLags: true, slowLinkBytesPerS: 100_000 },
  members: [{ name: "n1" as NodeId, peerUrl: "http://127.0.0.1:5001" }],
};
