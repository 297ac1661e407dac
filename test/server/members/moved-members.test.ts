/** Member discovery on a node without a leader. */
import { testJobs } from "../../support/jobs.ts";
import { MockAgent } from "undici";
import { expect, test } from "vitest";
import { initialConfiguration } from "../../../src/core/raft/membership.ts";
import type { NodeId } from "../../../src/core/raft/types.ts";
import type { NodeComponents } from "../../../src/server/components.ts";
import type { Config } from "../../../src/server/config/config.ts";
import { startMemberDiscovery } from "../../../src/server/members/moved-members.ts";
import { Peers } from "../../../src/service/peers/peers.ts";

const [n1, n2, n3] = ["n1", "n2", "n3"] as [NodeId, NodeId, NodeId];

function configurationOf(...ids: readonly NodeId[]) {
  return initialConfiguration(new Map(ids.map((id) => [id, `http://${id}.test:5001`])));
}

test("the join token is not sent to the address of a removed member", async () => {
  const hello = async (id: NodeId) => ({ clientUrl: `http://${id}.test` });
  const peers = new Peers(n1, () => {}, hello);
  peers.applyConfiguration(configurationOf(n1, n2, n3), configurationOf(n1, n2, n3));
  await Promise.all([peers.probeLiveness(n2), peers.probeLiveness(n3)]);
  const configuration = configurationOf(n1, n3);
  peers.applyConfiguration(configuration, configuration);
  const parts = {
    self: { id: n1, cluster: "c" },
    peers,
    leaders: { leader: null },
    opened: { node: { currentMembers: () => ({ configuration }) } },
    transport: {},
    service: { reports: { fetch: async () => ({ members: [] }) } },
  } as unknown as NodeComponents;
  const network = new MockAgent({ enableCallHistory: true });
  network.disableNetConnect();
  const config = { join: [], joinToken: "t", electionMs: 500 } as unknown as Config;
  startMemberDiscovery(parts, { config, jobs: testJobs(), dispatcher: network });
  const asked = () =>
    new Set(
      network
        .getCallHistory()
        ?.calls()
        .map(({ origin }) => origin),
    );
  await expect.poll(asked).toContain("http://n3.test");
  expect(asked()).not.toContain("http://n2.test");
});
