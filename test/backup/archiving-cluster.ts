/** Starts in-process nodes that archive to a folder, with faults that a test can set. */
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, onTestFinished } from "vitest";
import { parseListing } from "../../src/backup/layout/archive-format.ts";
import { encryptedTarget } from "../../src/backup/targets/encryption.ts";
import { FolderTarget } from "../../src/backup/targets/folder-target.ts";
import { readStore } from "../../src/backup/reading/read-store.ts";
import { Jobs } from "../../src/lib/jobs.nodejs.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";
import { Lab, type LabOptions, putOf, within } from "../service/lab.ts";
import { startArchiver } from "./scheduled-node.ts";
import { until } from "../support/until.ts";
import { nodeClock } from "../../src/lib/clock.nodejs.ts";

const REFUSAL = "the target is down";

export async function start(
  names: readonly string[],
  {
    folder = temporaryFolder(),
    settings = {},
    recipientOf = () => null,
    ranks = new Map(names.map((name, at) => [name, at])),
    source: overrides = {},
    ...options
  }: LabOptions = {},
) {
  const lab = await Lab.start(names, options);
  const jobs = new Jobs(nodeClock);
  const pending = new Set();
  const stop = async () => {
    jobs.stop();
    await Promise.allSettled(pending);
    await lab.close();
  };
  onTestFinished(stop);
  /** What happens to the calls of each node to the target. */
  const faults = new Map<string, "refused" | "unconfirmed" | "hanging">();
  /** The state digest right after each revision, on the node that applied it first. */
  const digests = new Map<number, string>();
  const lines: string[] = [];
  const warnings: string[] = [];
  const [archivers, starters, stops] = [new Map(), new Map(), new Map()];
  const divergences = new Map<string, number>();
  await lab.leader();
  for (const { id, node, core, disk, wal, store, service } of lab.nodes) {
    store.listen((change) => change === "applied" && digests.set(store.revision, store.digest));
    const target = new FolderTarget(folder);
    for (const method of ["list", "names", "sizes", "write", "remove"]) {
      const real = target[method].bind(target);
      target[method] = async (...args) => {
        while (faults.get(id) === "hanging" && !jobs.signal.aborted) await sleep(5);
        if (faults.get(id) === "refused" || jobs.signal.aborted) throw new Error(REFUSAL);
        const call = real(...args);
        pending.add(call);
        const result = await call;
        if (method === "write" && faults.get(id) === "unconfirmed") throw new Error("no response");
        return result;
      };
    }
    const source = {
      node,
      core,
      disk,
      wal,
      store,
      backups: service.backups,
      rank: () => ranks.get(id),
      voters: () => names.length,
      divergences: () => divergences.get(id) ?? 0,
      ...overrides,
    };
    const recipient = recipientOf(id);
    const used = recipient === null ? target : await encryptedTarget(target, [recipient].flat());
    starters.set(id, () => {
      const own = new Jobs(nodeClock);
      jobs.onStop(() => own.stop());
      stops.get(id)?.stop();
      stops.set(id, own);
      archivers.set(
        id,
        startArchiver({ source, target: used, settings, jobs: own, lines, warnings }),
      );
    });
    starters.get(id)();
  }
  const lags = () => [...archivers.values()].map(({ lagMs }) => lagMs);
  const archived = () => until("the archive is complete", () => lags().every((ms) => ms === 0));
  let count = 0;
  const write = async (times = 1, value = "v") => {
    const { service } = await lab.leader();
    let revision = 0;
    for (let left = times; left > 0; left--) {
      ({ revision } = await service.write(
        putOf(`k${count % 7}`, `${value}${count++}`),
        within(60_000),
      ));
    }
    return revision;
  };
  const writeArchived = async (times = 1, value = "v") => {
    const revision = await write(times, value);
    await archived();
    return revision;
  };
  const expectRestorable = async (revision: number) => {
    const { store } = await readStore(folder, { revision });
    expect([store.revision, store.digest]).toEqual([revision, digests.get(revision)]);
  };
  const listing = () => parseListing(readdirSync(join(folder, "quorate-abcd.archive")));
  const backups = () => readdirSync(folder).filter((name) => name.endsWith(".backup"));
  await write();
  await until("there is a backup", () => lags()[0] === 0);
  if (recipientOf("n1") === recipientOf("n2")) await archived();
  return {
    lab,
    archivers,
    restart: (id: string) => starters.get(id)(),
    divergences,
    folder,
    faults,
    ranks,
    lines,
    /** All warnings, except those that repeat the error of a `refused` call. */
    warnings: () => warnings.filter((line) => !line.includes(REFUSAL)),
    lags,
    archived,
    write,
    writeArchived,
    expectRestorable,
    listing,
    backups,
    stop,
  };
}
