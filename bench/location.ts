/**
 * `make bench NAME=location`: builds backup folders of 6,000 and 60,000 parts. It measures how long
 * `quorate inspect` takes, and the longest turn of the event loop in a poll, a survey and a prune.
 */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setImmediate as pause } from "node:timers/promises";
import {
  archiveFolder,
  encodePart,
  labelName,
  partName,
} from "../src/backup/layout/archive-format.ts";
import { prune } from "../src/backup/writing/archive-pruning.ts";
import { findTail, survey } from "../src/backup/layout/archive-survey.ts";
import { listTimelines } from "../src/backup/layout/timelines.ts";
import { Identities } from "../src/backup/reading/decryption.ts";
import { FolderTarget } from "../src/backup/targets/folder-target.ts";
import { inspectLocation } from "../src/backup/reading/inspect-location.ts";
import { backupName } from "../src/backup/targets/target.ts";
import { encodeCommand } from "../src/core/kv/commands/command.ts";
import { KvStore } from "../src/core/kv/store.ts";
import { makeEntry } from "../src/core/raft/entry.ts";
import { configurationOf } from "../src/core/raft/membership.ts";
import { snapshotBytes } from "../src/core/storage/snapshot-format.ts";
import { setV8Flags } from "../src/server/process/v8-flags.ts";
import { put } from "../test/core/kv/fixtures.ts";

const CLUSTER = "abcd";
/** With the default settings, a backup is made after this many parts. */
const PARTS_PER_BACKUP = 2_160;

/** Writes one entry in each part. */
function fill(folder: string, parts: number): void {
  const archive = join(folder, archiveFolder(CLUSTER));
  mkdirSync(archive, { recursive: true });
  const store = new KvStore();
  const configuration = configurationOf({ voters: ["n1"] });
  for (let [index, offset] = [1, 0]; index <= parts; index++) {
    const position = { index, term: 1, time: index };
    const compaction = { type: "compact", revision: store.revision };
    const data = encodeCommand(index % 100 === 0 ? compaction : put(`k${index % 100}`, "v"));
    const entry = makeEntry({ ...position, kind: "command", data });
    store.apply(data, index);
    offset += entry.bytes.length;
    const point = { generation: 1, index, offset, fingerprint: "00000000" };
    const bytes = Buffer.concat([...encodePart([entry], store.digest)]);
    writeFileSync(join(archive, partName({ ...point, first: index })), bytes);
    if (index % PARTS_PER_BACKUP !== 1) continue;
    const [at, frozen] = [10_000 * index, store.freeze()];
    const backup = [...snapshotBytes({ ...position, configuration }, frozen.chunks())];
    frozen.release();
    writeFileSync(join(folder, backupName(CLUSTER, at)), Buffer.concat(backup));
    writeFileSync(join(archive, labelName({ ...point, at, revision: store.revision })), "");
  }
}

/** The most CPU time of this thread between two turns of the event loop, while `work` runs. */
async function longestTurnMs(work: () => Promise<unknown>): Promise<string> {
  const usedMs = () => {
    const { user, system } = process.threadCpuUsage();
    return (user + system) / 1_000;
  };
  let [longest, isDone] = [0, false];
  const running = work().finally(() => (isDone = true));
  for (let last = usedMs(); !isDone; last = usedMs()) {
    await pause();
    longest = Math.max(longest, usedMs() - last);
  }
  await running;
  return longest.toFixed(1);
}

async function measure(folder: string, parts: number) {
  fill(folder, parts);
  const target = new FolderTarget(folder);
  const place = { target, cluster: CLUSTER, pause };
  const first = await longestTurnMs(() => findTail(place, null));
  const { end } = await findTail(place, null);
  const poll = await longestTurnMs(() => findTail(place, end));
  const surveyed = await longestTurnMs(() => survey(place));
  const startedAt = performance.now();
  const [location] = await listTimelines(target);
  const { damage } = await inspectLocation(location, new Identities(undefined), () => {});
  if (damage.length > 0) throw new Error(damage.join("\n"));
  const seconds = ((performance.now() - startedAt) / 1_000).toFixed(1);
  const retention = { keep: location.backups.length - 1, periodMs: 0 };
  const options = { signal: new AbortController().signal, warn: console.error };
  const pruned = await longestTurnMs(() => prune(place, [retention], options));
  const turns = { "first poll ms": first, "poll ms": poll, "survey ms": surveyed };
  return { parts, ...turns, "prune ms": pruned, "inspect s": seconds };
}

setV8Flags();
const parent = mkdtempSync(join(import.meta.dirname, "..", ".bench-"));
try {
  const rows = [];
  for (const parts of [6_000, 60_000]) rows.push(await measure(join(parent, `${parts}`), parts));
  console.table(rows);
} finally {
  rmSync(parent, { recursive: true, force: true });
}
