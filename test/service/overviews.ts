/** Builds overviews for in-process nodes, which exchange their reports directly. */
import { nodeClock } from "../../src/lib/clock.nodejs.ts";
import type { NodeId } from "../../src/core/raft/types.ts";
import { MemberReports } from "../../src/service/reports/member-reports.ts";
import { OverviewCollector } from "../../src/service/statistics/overview.ts";
import { SelfReport, type ProcessStatus } from "../../src/service/reports/self-report.ts";
import { PeerCallError } from "../../src/net/peer/sending/peer-link.ts";
import type { LabNode } from "./lab.ts";

const PROCESS_STATUS: Omit<ProcessStatus, "clientUrl" | "slowSyncMs"> = {
  version: "1.2.3",
  fsyncMs: 0.3,
  loopDelayMs: 1,
  memoryBytes: 150_000_000,
  diskBytes: 9_000,
  events: [],
};

/** `onAsk` is called before a node asks another one. It may throw a PeerCallError. */
export function createOverviews(
  nodes: readonly LabNode[],
  onAsk: (peer: NodeId) => void = () => {},
  slowSyncMsOf: (id: NodeId) => number | null = () => null,
): ReadonlyMap<NodeId, OverviewCollector> {
  const selves = new Map(
    nodes.map(({ id, service, leaders }, at) => {
      const time = `2026-12-23T00:00:0${at}.000Z`;
      const events = [{ id: `${id}-1`, time, text: `${id} did something` }];
      const processStatus = () => ({
        ...PROCESS_STATUS,
        clientUrl: `http://${id}.test:4001`,
        slowSyncMs: slowSyncMsOf(id),
        events,
      });
      return [id, new SelfReport({ service, leaders, clock: nodeClock, processStatus })];
    }),
  );
  const calls = {
    async report(peer: NodeId) {
      onAsk(peer);
      const self = selves.get(peer);
      if (self === undefined) throw new PeerCallError(peer, "no such node", { sent: false });
      return self.build();
    },
  };
  return new Map(
    nodes.map(({ id, node, service, leaders }) => {
      const deps = { node, leaders, calls, clock: nodeClock, timeouts: service.timeouts };
      const reports = new MemberReports(deps);
      const self = selves.get(id) as SelfReport;
      return [id, new OverviewCollector({ ...deps, service, self, reports })];
    }),
  );
}
