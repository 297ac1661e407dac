/** The cluster overview, which every node can serve. */
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { encodeCommand, type Quota } from "../../../src/core/kv/commands/command.ts";
import { NO_QUOTA } from "../../../src/core/kv/state.ts";
import type { NodeId } from "../../../src/core/raft/types.ts";
import type { Overview, OverviewCollector } from "../../../src/service/statistics/overview.ts";
import { PeerCallError } from "../../../src/net/peer/sending/peer-link.ts";
import { must } from "../../../src/lib/assert.ts";
import { eventually } from "../../support/until.ts";
import { Lab, type LabNode, putOf, within } from "../lab.ts";
import { createOverviews } from "../overviews.ts";

let lab: Lab;
let leader: LabNode;
let asked: NodeId[];
/** Nodes that do not respond to report calls. */
let silent: readonly NodeId[];
/** The capacity of n2. The other nodes are unlimited. */
const QUOTA: Quota = { bytes: 1_000, isDiskLow: false };
let overviews: ReadonlyMap<NodeId, OverviewCollector>;

beforeEach(async () => {
  const capacityOf = (id: NodeId) => (id === "n2" ? QUOTA : NO_QUOTA);
  lab = await Lab.start(["n1", "n2", "n3"], { capacityOf });
  leader = await lab.leader();
  asked = [];
  silent = [];
  overviews = createOverviews(lab.nodes, (peer) => {
    asked.push(peer);
    if (silent.includes(peer)) throw new PeerCallError(peer, "no answer", { sent: true });
  });
});

afterEach(() => lab.close());

function overviewAt(at: LabNode): Promise<Overview> {
  return must(overviews.get(at.id), "the node has no overview").read();
}

function others(): readonly LabNode[] {
  return lab.nodes.filter(({ id }) => id !== leader.id);
}

describe("a healthy cluster", () => {
  test("has the same overview on all nodes", async () => {
    for (const node of lab.nodes) {
      const overview = await overviewAt(node);
      expect(overview.health).toEqual({
        state: "healthy",
        text: "3 of 3 voters are available, 1 can fail",
        mayFail: 1,
      });
      expect(overview).toMatchObject({ answeredBy: node.id, leader: leader.id, isChanging: false });
      expect(overview.leaderForMs).toBeGreaterThan(0);
      expect(overview.members.map(({ name, votes }) => [name, votes])).toEqual([
        ["n1", true],
        ["n2", true],
        ["n3", true],
      ]);
      expect(overview.events.map(({ id }) => id)).toEqual(["n3-1", "n2-1", "n1-1"]);
    }
  });

  test("asks each member for its status only once, even for concurrent requests", async () => {
    await Promise.all(Array.from({ length: 5 }, () => overviewAt(leader)));
    expect(asked.toSorted()).toEqual(
      others()
        .map(({ id }) => id)
        .toSorted(),
    );
  });
});

describe("with unreachable voters", () => {
  test("the overview names the unreachable voter, and reports no failure tolerance", async () => {
    const [follower] = others().map(({ id }) => id);
    silent = [follower as NodeId];
    const { health, members } = await overviewAt(leader);
    expect(health).toEqual({
      state: "degraded",
      text: `2 of 3 voters are available, no more can fail; ${follower} is unreachable`,
      mayFail: 0,
    });
    expect(members.find(({ name }) => name === follower)).toMatchObject({
      isReachable: false,
      report: null,
    });
  });

  test("the lag is null for a member that never responded to the leader", async () => {
    const dead = leader.id;
    lab.cut(dead);
    silent = [dead];
    await eventually(async () => {
      const next = lab.nodes.find(({ id, node }) => id !== dead && node.status().role === "leader");
      const { leader: told, members } = await overviewAt(must(next, "there is no new leader"));
      expect(told).not.toBe(dead);
      expect(members.find(({ name }) => name === dead)).toMatchObject({ lag: null });
    });
  });

  test("a node that reaches no majority reports no_majority", async () => {
    const [follower] = others();
    silent = lab.nodes.map(({ id }) => id).filter((id) => id !== follower?.id);
    const { health } = await overviewAt(follower as LabNode);
    expect(health.state).toBe("no_majority");
    expect(health.text).toBe("this node can reach only 1 of 3 voters");
  });
});

test("the overview names the member whose quota is nearly used up, and slow disks", async () => {
  const quota = encodeCommand({ type: "quota", ...QUOTA });
  await new Promise((resolve) => leader.node.submit([quota], resolve));
  await leader.service.write(putOf("k", "x".repeat(850)), within());
  await eventually(() => expect(lab.get("n2" as NodeId).store.usedBytes).toBeGreaterThan(800));
  const { health } = await overviewAt(leader);
  expect(health).toMatchObject({
    state: "degraded",
    text: "3 of 3 voters are available, 1 can fail; n2: its quota for keys is nearly used up",
  });
  overviews = createOverviews(lab.nodes, undefined, (id) => (id === "n1" ? null : 300.4));
  const slow = "its disk is slow (a sync takes 300 ms)";
  expect((await overviewAt(leader)).health).toEqual({
    state: "degraded",
    text:
      "3 of 3 voters are available, 1 can fail; " +
      `n2: its quota for keys is nearly used up, and ${slow}; n3: ${slow}`,
    mayFail: 1,
  });
});

test("a completed write counts toward the write rate", async () => {
  const [follower] = others();
  const { service } = must(follower, "there is no follower");
  await service.write(putOf("k", "v"), within());
  await eventually(async () => {
    const { writes } = service.load;
    expect(writes.recent(performance.now()).perSecond).toBeGreaterThan(0);
    expect(writes.count).toBe(1);
  });
  expect(service.load.writesInFlight).toBe(0);
});
