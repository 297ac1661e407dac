/** Ordinary tools can copy a node's data directory. */
import { cpSync, readdirSync, renameSync, rmSync } from "node:fs";
import { expect, test } from "vitest";
import { call, keyUrl } from "../support/client.ts";
import { Cluster } from "../support/cluster.ts";
import { hasFlock } from "../support/platform.ts";

test.skipIf(!hasFlock)("a node starts on a copy, and leaves no lock when it stops", async () => {
  await using cluster = await Cluster.start({ size: 1 });
  const node = await cluster.leader();
  const { dataDir } = node;
  await call(keyUrl(node, "k"), { method: "POST", body: { value: "copied" } });
  await node.kill();
  const entries = readdirSync(dataDir, { withFileTypes: true });
  expect(entries.filter((entry) => !entry.isFile() && !entry.isDirectory())).toEqual([]);
  cpSync(dataDir, `${dataDir}-copy`, { recursive: true });
  rmSync(dataDir, { recursive: true });
  renameSync(`${dataDir}-copy`, dataDir);
  node.start();
  await cluster.ready();
  expect((await call(keyUrl(node, "k"))).body).toMatchObject({ value: "copied" });
  await node.stop();
  expect(readdirSync(dataDir).filter((name) => name.startsWith("lock-"))).toEqual([]);
});
