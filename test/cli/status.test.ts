/** `quorate status` compares the clusters of its endpoints, which are imitated here. */
import { once } from "node:events";
import { createServer } from "node:http";
import { expect, onTestFinished, test } from "vitest";
import { freePorts } from "../support/ports.ts";
import { inProcess } from "./in-process.ts";

const STATUS = { name: "n1", leader: "n1", log: {}, space: { quota: null }, alarms: [] };

/** Starts a node that reports this cluster. With null, it refuses to. */
async function nodeOf(cluster: object | null): Promise<string> {
  const server = createServer(({ url }, response) => {
    const body = url === "/v1/status" ? STATUS : cluster;
    response.writeHead(body === null ? 503 : 200, { "quorate-node": "n1" });
    response.end(JSON.stringify(body ?? { code: "NOT_READY" }));
  });
  onTestFinished(() => void server.close());
  const [port] = await freePorts(1);
  await once(server.listen(port, "127.0.0.1"), "listening");
  return `http://127.0.0.1:${port}`;
}

const status = (urls: readonly string[]) => inProcess(["status", "-e", urls.join()]);

test("endpoints of different clusters are listed by cluster, and fail the command", async () => {
  const urls = await Promise.all(["a", "b", "a"].map((id) => nodeOf({ cluster_id: id })));
  const { code, stdout, stderr } = await status(urls);
  expect([code, stdout.trimEnd().split("\n").length]).toEqual([3, 3]);
  expect(stderr).toContain(`a (${urls[0]}, ${urls[2]}) and b (${urls[1]})`);
  expect(stderr).toContain("--initial-cluster");
});

test("a cluster that was made anew differs from the old one", async () => {
  const clusters = ["a", "b"].map((id) => ({ cluster_id: id, founding_id: "f" }));
  expect((await status(await Promise.all(clusters.map(nodeOf)))).code).toBe(3);
});

test.each([
  ["is in the same cluster", { cluster_id: "a", founding_id: "f" }],
  ["knows no id yet", { cluster_id: null, founding_id: "f" }],
  ["does not tell its cluster", null],
])("a node that %s causes no warning", async (_, other) => {
  const urls = await Promise.all([{ cluster_id: "a", founding_id: "f" }, other].map(nodeOf));
  expect(await status(urls)).toMatchObject({ code: 0, stderr: "" });
});
