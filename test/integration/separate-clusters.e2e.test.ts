/** Volumes that return to an empty cluster, which the same flags have founded in their absence. */
import { renameSync } from "node:fs";
import { expect, test } from "vitest";
import { call, get, put } from "../support/client.ts";
import { Cluster } from "../support/cluster.ts";

const idOf = async ({ url }) => String((await call(`${url}/v1/cluster`)).body["cluster_id"]);
const volumeOf = ({ dataDir }) => `${dataDir}.volume`;

async function startAll(cluster, settings) {
  for (const member of cluster.members) member.start(settings);
  await cluster.ready();
}

async function rebuildEach(cluster) {
  for (const member of cluster.members) {
    await member.stop();
    member.wipe();
    member.start();
    await cluster.ready();
  }
}

async function mountVolume(member) {
  await member.stop();
  member.wipe();
  renameSync(volumeOf(member), member.dataDir);
  return member.start();
}

test.each([
  ["that has been rebuilt", { isRebuilt: true, settings: {} }],
  ["with their id in a snapshot", { isRebuilt: false, settings: { "snapshot-entries": 10 } }],
])("volumes keep their data beside an empty cluster %s", async (_, { isRebuilt, settings }) => {
  await using cluster = await Cluster.start({ settings });
  const [n1, n2, n3] = cluster.members;
  for (let at = 0; at < 30; at++) await put(n1, `real/${at}`, "precious");
  const realId = await idOf(n1);
  await Promise.all(cluster.members.map((member) => member.kill()));
  for (const member of cluster.members) renameSync(member.dataDir, volumeOf(member));
  await startAll(cluster);
  for (let at = 0; at < 60; at++) await put(n1, `stray/${at}`, "v");
  const emptyId = await idOf(n1);
  if (isRebuilt) await rebuildEach(cluster);

  await mountVolume(n1);
  await n1.process.waitForLog(new RegExp(`^refused: n[23] .*${realId}.*${emptyId}`));
  await n1.process.waitForLog(new RegExp(`^nodes of another cluster .*${emptyId}.*${realId}`));
  await n2.process.waitForLog(new RegExp(`^nodes of another cluster .*${realId}.*${emptyId}`));
  expect(n1.process.messages("error").join("\n")).not.toMatch(/remove|older copy/);

  await mountVolume(n2);
  await mountVolume(n3);
  await cluster.ready();
  for (const member of cluster.members) {
    expect(await idOf(member)).toBe(realId);
    expect(await get(member, "real/29")).toBe("precious");
    expect(await get(member, "stray/0")).toBe("");
  }
});
