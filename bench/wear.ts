/**
 * `make bench-wear`: measures the bytes that a member writes to its device under light loads, in
 * Quorate and etcd. Each member has its own ext4 file system, so the journal counts too.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Volume, volumesMissing } from "../test/verify/chaos/volume.ts";
import { type StopLoad, startGoLoad } from "./drills/loads.ts";
import { ETCD, QUORATE, ServerCluster, type ServerKind } from "./etcd/cluster.ts";
import { prepareAll } from "./etcd/programs.ts";

const SECONDS = Number(process.env["SECONDS"] || 120);
const ONLY = new RegExp(process.env["ONLY"] ?? "", "i");
const PORT = Number(process.env["PORT"] || 23_100);
/** Covers the grants of the leases, and the writes that follow the start of a cluster. */
const WARM_UP_MS = 10_000;
const SECONDS_PER_DAY = 86_400;

type LightLoad = (urls: readonly string[]) => StopLoad;

const LOADS: Readonly<Record<string, LightLoad>> = {
  Idle: () => () => Promise.resolve([]),
  "One put a second": (urls) => startGoLoad("trickle", urls, 1),
  "100 leases of 10 s": (urls) => startGoLoad("hold-leases", urls, 100),
};

/** The mean of the members' bytes, extrapolated to a day. */
async function bytesPerDay(volumes: readonly Volume[]): Promise<number> {
  const total = async (): Promise<number> => {
    const counts = await Promise.all(volumes.map((volume) => volume.writtenBytes()));
    return counts.reduce((sum, count) => sum + count);
  };
  await sleep(WARM_UP_MS);
  const before = await total();
  await sleep(SECONDS * 1_000);
  return (((await total()) - before) / volumes.length / SECONDS) * SECONDS_PER_DAY;
}

async function measure(kind: ServerKind, start: LightLoad, scratch: string): Promise<number> {
  const volumes: Volume[] = [];
  let cluster: ServerCluster | null = null;
  try {
    for (const at of [0, 1, 2]) volumes.push(await Volume.make(join(scratch, kind.name + at)));
    const dataDirs = volumes.map(({ dataDir }) => dataDir);
    cluster = new ServerCluster(kind, kind === ETCD ? PORT + 20 : PORT, { dataDirs });
    await cluster.ready();
    const stop = start(cluster.urls);
    const bytes = await bytesPerDay(volumes);
    const failure = (await stop()).find(({ error }) => error !== null);
    if (failure !== undefined) throw new Error(`${kind.name}: the load failed: ${failure.error}`);
    return bytes;
  } finally {
    await cluster?.stop();
    for (const volume of volumes) await volume.remove();
  }
}

if (!(SECONDS > 0)) throw new Error("SECONDS must be a positive number");
prepareAll(["etcd", "load"]);
const scratch = mkdtempSync(join(import.meta.dirname, "..", ".bench-"));
const missing = await volumesMissing(scratch);
if (missing === null) {
  console.log("|Load|Quorate, MB a day|etcd, MB a day|\n|---|--:|--:|");
  for (const [name, start] of Object.entries(LOADS).filter(([each]) => ONLY.test(each))) {
    // The clusters have separate devices, so they can run at the same time.
    const runs = [QUORATE, ETCD].map((kind) => measure(kind, start, scratch));
    // If one fails, the other must still unmount its volumes.
    await Promise.allSettled(runs);
    const cells = (await Promise.all(runs)).map((bytes) => Math.round(bytes / 1e6));
    console.log(`|${name}|${cells.map((cell) => cell.toLocaleString("en")).join("|")}|`);
  }
} else console.error(`skipped: cannot create a file system on a loop device: ${missing}`);
rmSync(scratch, { recursive: true });
