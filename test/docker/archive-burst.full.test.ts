/** In containers with a memory limit, every write of a long burst reaches the log archive. */
import { chmodSync } from "node:fs";
import { describe, expect, onTestFinished, test } from "vitest";
import { readStore } from "../../src/backup/reading/read-store.ts";
import { printed, quorate } from "../cli/run.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";
import { PROGRAM } from "../support/node-process.ts";
import { until } from "../support/until.ts";
import { engineMissing } from "./engine.ts";
import { LimitedCluster, NODES } from "./limited-cluster.ts";
import { MemoryLoads } from "./memory-loads.ts";

const VALUE_BYTES = 1_000_000;
const KEYS = 25;
const CLIENTS = 12;
const WRITES = 500;

async function archived(cluster: LimitedCluster): Promise<void> {
  await cluster.ready();
  for (const node of NODES) {
    await until(
      "the archive is complete",
      async () => {
        await cluster.assertRunning();
        const metrics = await (await fetch(`${cluster.url(node)}/metrics`)).text();
        return /^quorate_backup_log_lag_seconds 0$/m.test(metrics);
      },
      { intervalMs: 500 },
    );
  }
}

describe.skipIf(engineMissing !== null)(engineMissing ?? "a burst of 500 MB", () => {
  test.for([256, 1024])("kills no node of %i MiB, and can be restored", async (mib) => {
    const backups = temporaryFolder();
    // The nodes run as root, and share their files with the folder's group.
    chmodSync(backups, 0o770);
    const cluster = await LimitedCluster.create({ mib, program: PROGRAM, backups });
    onTestFinished(() => cluster[Symbol.asyncDispose]());
    for (const node of NODES) await cluster.start(node);
    await archived(cluster);
    const loads = new MemoryLoads(cluster, VALUE_BYTES, (KEYS + 0.5) * VALUE_BYTES);
    onTestFinished(() => loads[Symbol.dispose]());
    await loads.write(WRITES / KEYS, NODES, CLIENTS);
    // These are the largest writes that a node accepts.
    await loads.flood(3, 8);
    await archived(cluster);

    const { periods } = printed(await quorate(["inspect", backups]));
    expect(periods).toMatchObject([{ from: { revision: 1 } }]);
    for (const revision of [2, 100, 200, 300, 400, WRITES + 1])
      expect((await readStore(backups, { revision })).revision).toBe(revision);
  });
});
