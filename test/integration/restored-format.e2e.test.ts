/** The format version of a cluster that is restored from a backup in an old format. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { readBackup } from "../../src/backup/reading/read-backup.ts";
import { restore } from "../../src/server/offline/restore.ts";
import { contentsOf } from "../server/bootstrap/data-dirs.ts";
import { collectBackup } from "../service/backup-helpers.ts";
import { Lab, linearizable, within } from "../service/lab.ts";
import { call } from "../support/client.ts";
import { Cluster } from "../support/cluster.ts";
import { until } from "../support/until.ts";

test("a restored cluster upgrades from data format 1 even while a member is down", async () => {
  await using cluster = await Cluster.start({ stopped: true });
  const file = join(cluster.folder, "backup");
  const lab = await Lab.start(["old"], { keepsOldFormat: true });
  const { service } = await lab.leader();
  await service.write({ type: "quota", bytes: 2 ** 30, isDiskLow: false }, within());
  writeFileSync(file, await collectBackup(await service.backups.begin(linearizable())));
  await lab.close();
  const initialCluster = new Map(cluster.members.map(({ name, peerUrl }) => [name, peerUrl]));
  const present = cluster.members.slice(0, 2);
  for (const member of present) {
    const { name, dataDir, peerUrl } = member;
    await restore(file, { name, dataDir, peerUrl, initialCluster });
    const { snapshotName } = await contentsOf(dataDir);
    expect((await readBackup(join(dataDir, snapshotName))).store.format).toBe(1);
    member.start();
  }
  // An import needs format 3.
  const request = { method: "POST", body: {} };
  await until("an import is accepted", async () => {
    const reply = await call(`${present[0].url}/v1/admin/import`, request).catch(() => null);
    return reply?.status === 200;
  });
});
