/** The commands of `make run` during an election or a membership change. */
import { once } from "node:events";
import { createServer } from "node:http";
import { expect, onTestFinished, test, vi } from "vitest";
import { DevCluster } from "../../dev/local-cluster/cluster.ts";
import { freePorts } from "../support/ports.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";

/** Three fake nodes that share one server, which sends these responses in order. */
async function clusterWith(responses: readonly (readonly [number, object])[]) {
  const left = [...responses];
  const [port = 0] = await freePorts(1);
  const server = createServer((_, response) => {
    const [status, body] = left.shift() ?? [500, {}];
    response.writeHead(status).end(JSON.stringify(body));
  }).listen(port, "127.0.0.1");
  onTestFinished(() => server.close().closeAllConnections());
  await once(server, "listening");
  const ports = { clientPort: port, peerPort: port };
  const quiet = { certs: null, print() {}, onLost() {} };
  const cluster = new DevCluster({ folder: temporaryFolder(), ...ports, ...quiet });
  for (const node of cluster.nodes) {
    Object.assign(node, { url: `http://127.0.0.1:${port}` });
    vi.spyOn(node, "isRunning", "get").mockReturnValue(true);
  }
  return cluster;
}

test("kill-leader waits for an election", async () => {
  const candidate = [200, { role: "candidate" }] as const;
  const leaders = Array(9).fill([200, { role: "leader" }]);
  const cluster = await clusterWith([candidate, candidate, candidate, ...leaders]);
  expect(await cluster.killLeader()).toMatch(/^n\d was the leader/);
});

test("remove-node retries during another change and after an unknown outcome", async () => {
  const busy = [409, { code: "CONFIG_CHANGE_IN_PROGRESS", retryable: true }] as const;
  const unknown = [504, { code: "FORWARD_FAILED", retryable: false, outcome: "unknown" }] as const;
  const cluster = await clusterWith([busy, busy, unknown, [404, {}]]);
  expect(await cluster.remove("n3")).toBe("n3 was removed, and its data was deleted");
});
