/**
 * `make bench NAME=wear`: measures the bytes that a member writes to its device, in Quorate and
 * etcd. Each member has its own ext4 file system, so the journal counts too. A loop device slows
 * writes down, so nothing is timed here. The counter in `/proc/<pid>/io` is no substitute: for
 * small writes, it reports several times what reaches the device.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Volume, volumesMissing } from "../test/verify/chaos/volume.ts";
import { type StopLoad, startGoLoad } from "./drills/loads.ts";
import { ETCD, QUORATE, ServerCluster, type ServerKind } from "./etcd/cluster.ts";
import { type Load, runLoad } from "./etcd/loads.ts";
import { prepareAll } from "./etcd/programs.ts";
import { KEYS, KEYS_SECONDS } from "./etcd/scenarios.ts";

const SECONDS = Number(process.env["SECONDS"] || 120);
const LARGE_OBJECTS = Number(process.env["LARGE_OBJECTS"] || 50_000);
const ONLY = new RegExp(process.env["ONLY"] ?? "", "i");
const PORT = Number(process.env["PORT"] || 23_100);
/** Covers the grants of the leases, and the writes that follow the start of a cluster. */
const WARM_UP_MS = 10_000;
const SECONDS_PER_DAY = 86_400;
/** A node takes more snapshots on a small disk. The image is sparse, so only writes take space. */
const LARGE_VOLUME = "64G";

type LightLoad = (urls: readonly string[]) => StopLoad;

const LIGHT_LOADS: Readonly<Record<string, LightLoad>> = {
  Idle: () => () => Promise.resolve([]),
  "One put a second": (urls) => startGoLoad("trickle", urls, 1),
  "100 leases of 10 s": (urls) => startGoLoad("hold-leases", urls, 100),
};

interface HeavyLoad {
  /** Runs first, and is not counted. */
  readonly fill?: Load;
  readonly counted: Load;
}

const MANY_KEYS = { seconds: KEYS_SECONDS, flags: [`--keys=${KEYS}`] } as const;
const OBJECT_FLAGS = [`--objects=${LARGE_OBJECTS}`, "--object-bytes=15000"] as const;

const HEAVY_LOADS: Readonly<Record<string, HeavyLoad>> = {
  "Million keys: 2,000 puts a second, written": {
    fill: { work: "fill-keys", clients: 8, ...MANY_KEYS },
    counted: { work: "overwrite-keys", clients: 2_000, ...MANY_KEYS },
  },
  [`Large: ${LARGE_OBJECTS.toLocaleString("en")} creates, written`]: {
    counted: { work: "create", clients: 64, seconds: 0, flags: OBJECT_FLAGS },
  },
};

/** Runs a load, and returns a number of bytes. */
type Count = (cluster: ServerCluster, volumes: readonly Volume[]) => Promise<number>;

/** The mean of the bytes that the members write during `work`. */
async function bytesDuring(
  volumes: readonly Volume[],
  work: () => Promise<unknown>,
): Promise<number> {
  const total = async (): Promise<number> => {
    const counts = await Promise.all(volumes.map((volume) => volume.writtenBytes()));
    return counts.reduce((sum, count) => sum + count);
  };
  await sleep(WARM_UP_MS);
  const before = await total();
  await work();
  return ((await total()) - before) / volumes.length;
}

function bytesPerDay(start: LightLoad): Count {
  return async ({ kind, urls }, volumes) => {
    const stop = start(urls);
    const bytes = await bytesDuring(volumes, () => sleep(SECONDS * 1_000));
    const failure = (await stop()).find(({ error }) => error !== null);
    if (failure !== undefined) throw new Error(`${kind.name}: the load failed: ${failure.error}`);
    return (bytes / SECONDS) * SECONDS_PER_DAY;
  };
}

function bytesInTotal({ fill, counted }: HeavyLoad): Count {
  return async (cluster, volumes) => {
    if (fill !== undefined) await runLoad(cluster, fill);
    return bytesDuring(volumes, () => runLoad(cluster, counted));
  };
}

async function measure(
  kind: ServerKind,
  count: Count,
  scratch: string,
  size?: string,
): Promise<number> {
  const volumes: Volume[] = [];
  let cluster: ServerCluster | null = null;
  try {
    for (const at of [0, 1, 2])
      volumes.push(await Volume.make(join(scratch, kind.name + at), size));
    const dataDirs = volumes.map(({ dataDir }) => dataDir);
    cluster = new ServerCluster(kind, kind === ETCD ? PORT + 20 : PORT, { dataDirs });
    await cluster.ready();
    return await count(cluster, volumes);
  } finally {
    await cluster?.stop();
    for (const volume of volumes) await volume.remove();
  }
}

const megabytes = (bytes: number): string => Math.round(bytes / 1e6).toLocaleString("en");

async function printLightLoads(scratch: string): Promise<void> {
  const loads = Object.entries(LIGHT_LOADS).filter(([name]) => ONLY.test(name));
  if (loads.length > 0) console.log("|Load|Quorate, MB a day|etcd, MB a day|\n|---|--:|--:|");
  for (const [name, start] of loads) {
    // The clusters have separate devices, so they can run at the same time.
    const runs = [QUORATE, ETCD].map((kind) => measure(kind, bytesPerDay(start), scratch));
    // If one fails, the other must still unmount its volumes.
    await Promise.allSettled(runs);
    console.log(`|${name}|${(await Promise.all(runs)).map(megabytes).join("|")}|`);
  }
}

async function printHeavyLoads(scratch: string): Promise<void> {
  const loads = Object.entries(HEAVY_LOADS).filter(([name]) => ONLY.test(name));
  if (loads.length > 0) console.log("\n|Load|Quorate, MB|etcd, MB|Ratio|\n|---|--:|--:|--:|");
  for (const [name, load] of loads) {
    // One cluster at a time: a node that is short of CPU time writes fewer and larger batches.
    const own = await measure(QUORATE, bytesInTotal(load), scratch, LARGE_VOLUME);
    const theirs = await measure(ETCD, bytesInTotal(load), scratch, LARGE_VOLUME);
    console.log(`|${name}|${megabytes(own)}|${megabytes(theirs)}|${(own / theirs).toFixed(2)}|`);
  }
}

if (!(SECONDS > 0)) throw new Error("SECONDS must be a positive number");
prepareAll(["etcd", "load"]);
const scratch = mkdtempSync(join(import.meta.dirname, "..", ".bench-"));
const missing = await volumesMissing(scratch);
if (missing === null) {
  await printLightLoads(scratch);
  await printHeavyLoads(scratch);
} else console.error(`skipped: cannot create a file system on a loop device: ${missing}`);
rmSync(scratch, { recursive: true });
