/** Ten years pass on a cluster that is already ten years old, with self-signed certificates. */
import { equal } from "node:assert/strict";
import { until } from "../../../support/until.ts";
import type { ChaosCluster } from "../chaos-cluster.ts";
import { age, backupsOf, restoreLatest } from "./aging.ts";
import { handshake } from "./handshake.ts";
import {
  DAY_MS,
  setClock,
  type SoakOptions,
  stopCleanly,
  withSoakCluster,
  YEAR_MS,
} from "./soak-cluster.ts";

const YEARS = 10;

export function passYears({ backups, log }: SoakOptions): Promise<void> {
  const prepare = (soak: ChaosCluster) => {
    const founders = soak.cluster.initialCluster.replaceAll("http:", "https:");
    // A running node schedules backups on the monotonic clock, so a jump makes none due there.
    const settings = {
      "initial-cluster": founders,
      "peer-auto-tls": "true",
      "backup-every": "15s",
    };
    for (const node of soak.nodes) node.configure(settings);
    return age(soak, { boundary: YEARS * YEAR_MS, backups, founders });
  };
  return withSoakCluster({ prepare }, async (soak, client) => {
    // Leases run on cluster time, so no jump may end this one.
    await client.put("leased", "v", { ttlMs: DAY_MS });
    for (let year = 1; year <= YEARS; year++) {
      const aheadMs = year * (YEAR_MS + DAY_MS);
      const absent = soak.nodes[year % soak.nodes.length];
      await absent.stop();
      for (const node of soak.nodes) await setClock(node, aheadMs);
      equal((await client.increment("years")).value, year);
      absent.start();
      await soak.cluster.ready();
      for (const { name, member } of soak.nodes) {
        await until(`${name} has renewed its certificate in year ${year}`, async () => {
          const { expiresAt } = await handshake(member.peerUrl, { rejectUnauthorized: false });
          return expiresAt > Date.now() + aheadMs;
        });
      }
      const since = new Date(Date.now() + aheadMs - DAY_MS).toISOString().replaceAll("-", "");
      await until(
        `year ${year} has a backup`,
        () => backupsOf(soak).at(-1).split("-").at(-1) > since,
      );
      log(`year ${year}: new certificates, and a backup`);
    }
    const { revision } = await client.put("leased", "v", { ifVersion: 1 });
    const restored = await restoreLatest(soak, { revision, backups });
    equal(restored.get("years")?.version, YEARS);
    await stopCleanly(soak);
  });
}
