/** What the log, the errors and the commands say about a first start and a lost quorum. */
import { once } from "node:events";
import { request } from "node:http";
import { join } from "node:path";
import { expect, test } from "vitest";
import { quorate } from "../cli/run.ts";
import { Cluster } from "../support/cluster.ts";
import { until } from "../support/until.ts";

const NO_QUORUM = /there is no quorum: n\d cannot reach a majority of the voters/;

test("a first start lists the members once, and a lost quorum is named everywhere", async () => {
  await using cluster = await Cluster.start();
  const leader = await cluster.leader();
  const [survivor, other] = await cluster.followers();
  const logged = (level, pattern) =>
    survivor.process.messages(level).filter((m) => pattern.test(m));
  await until("all profiles are in the log", async () => (await survivor.status()).log.last >= 5);
  expect(logged("info", /^members /)).toEqual(["members {n1,n2,n3} by entry 0: committed"]);

  await Promise.all([leader.kill(), other.kill()]);
  const missing = [leader.name, other.name].sort().join(", ");
  expect(await survivor.process.waitForLog(NO_QUORUM)).toContain(missing);
  await until("the survivor has no leader", async () => (await survivor.status()).leader === null);
  for (const path of ["/keys/k/?timeout=100ms", "/v1/cluster/leader", "/readyz?verbose"])
    expect(await (await fetch(survivor.url + path)).text()).toMatch(NO_QUORUM);
  const commands = [
    ["get", "k"],
    ["put", "k", "v"],
    ["export"],
    ["backup", join(cluster.folder, "now.backup")],
    ["lease", "grant", "10"],
    ["member", "remove", other.name],
  ];
  for (const command of commands) {
    const { code, stderr } = await quorate([
      ...command,
      "--endpoints",
      survivor.url,
      "--timeout=2s",
    ]);
    expect(stderr, command[0]).toMatch(NO_QUORUM);
    expect(code).not.toBe(0);
  }
  for (const command of [["status"], ["member", "list"]]) {
    const result = await quorate([...command, "--endpoints", survivor.url]);
    expect(result).toMatchObject({ code: 0, stderr: expect.stringMatching(NO_QUORUM) });
  }
  expect(logged("warn", NO_QUORUM)).toHaveLength(1);

  other.start();
  await survivor.process.waitForLog(/has a quorum again after \d+ s/);
  expect(await (await fetch(`${survivor.url}/readyz?verbose`)).text()).not.toMatch(NO_QUORUM);
});

test("a node that is stopping does not warn that the others have stopped", async () => {
  await using cluster = await Cluster.start();
  const leader = await cluster.leader();
  const [last, other] = await cluster.followers();
  // A request whose body never arrives keeps the node running after the others.
  const headers = { "content-length": "1", expect: "100-continue" };
  const upload = request(`${last.url}/v1/kv/k`, { method: "PUT", headers }).on("error", () => {});
  await once(upload, "continue");
  const { process } = last;
  await Promise.all([last, other, leader].map((node) => node.stop()));
  expect(process.messages("info")).toContain("stopped");
  expect(process.messages("warn").filter((line) => NO_QUORUM.test(line))).toEqual([]);
});
