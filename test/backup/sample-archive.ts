/** Writes a small log archive with known contents. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Readable } from "node:stream";
import { expect } from "vitest";
import {
  encodePart,
  fingerprintOf,
  labelName,
  partName,
  startName,
} from "../../src/backup/layout/archive-format.ts";
import { encryptedTarget } from "../../src/backup/targets/encryption.ts";
import { FolderTarget } from "../../src/backup/targets/folder-target.ts";
import { readStore } from "../../src/backup/reading/read-store.ts";
import { backupName } from "../../src/backup/targets/target.ts";
import { encodeCommand } from "../../src/core/kv/commands/command.ts";
import { KvStore } from "../../src/core/kv/store.ts";
import { makeEntry } from "../../src/core/raft/entry.ts";
import { configurationOf, encodeConfiguration } from "../../src/core/raft/membership.ts";
import { snapshotBytes } from "../../src/core/storage/snapshot-format.ts";
import { put } from "../core/kv/fixtures.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";

export const NOON = Date.UTC(2026, 4, 4, 12);
export const at = (second: number) => ({ at: new Date(NOON + 1_000 * second) });
const configuration = configurationOf({ voters: ["n1"] });

/**
 * Writes revision N at second 10 × N, up to revision 9. Full backups have revisions 2 and 6,
 * and parts end with revisions 3, 5, 7 and 9. A later `generation` is that of a restored cluster,
 * and `dateOf` gives the error in the date of each backup.
 */
export async function archive({
  folder = temporaryFolder(),
  cluster = "abcd",
  recipient = "",
  generation = 1,
  dateOf = (_revision: number) => 0,
} = {}) {
  const plain = new FolderTarget(folder);
  const target = recipient === "" ? plain : await encryptedTarget(plain, [recipient]);
  const write = async (name: string, pieces: Iterable<Uint8Array>) => {
    await target.write(name, Readable.from(pieces), new AbortController().signal);
    return join(folder, name);
  };
  const store = new KvStore();
  const entries = [];
  const add = (time: number, kind: string, data: Uint8Array) => {
    entries.push(makeEntry({ index: entries.length + 1, term: 1, time, kind, data }));
    if (kind === "command") store.apply(data, time);
  };
  const point = () => ({
    generation,
    index: entries.length,
    offset: 0,
    fingerprint: "00000000",
  });
  /** Begins the next generation at `index`, with a backup that is never finished. */
  const beginGeneration = async (
    index: number,
    { bumpRevision = 0, isFork = false, at = NOON } = {},
  ) => {
    const next = { generation: generation + 1, index, offset: 0, revision: 0, at };
    const fingerprint = fingerprintOf(entries[index - 1], bumpRevision);
    for (const name of [startName({ ...next, isFork }), labelName({ ...next, fingerprint })])
      await write(`quorate-${cluster}.archive/${name}`, []);
  };
  const writePart = (first: number, inGeneration = generation) => {
    const part = { ...point(), generation: inGeneration, first };
    const name = `quorate-${cluster}.archive/${partName(part)}`;
    return write(name, encodePart(entries.slice(first - 1), store.digest));
  };
  const [backups, labels, parts, digests] = [{}, {}, {}, {}];
  const backUp = async (revision: number, date: number) => {
    const { time } = entries.at(-1);
    const meta = { index: entries.length, term: 1, time, configuration };
    const bytes = snapshotBytes(meta, store.freeze().chunks());
    backups[revision] = await write(backupName(cluster, date), bytes);
    const label = labelName({ ...point(), revision: store.revision, at: date });
    labels[revision] = await write(`quorate-${cluster}.archive/${label}`, []);
  };
  add(0, "command", encodeCommand({ type: "format", format: 4 }));
  add(0, "command", encodeCommand({ type: "time", unixMs: NOON }));
  if (generation > 1) add(0, "command", encodeCommand({ type: "bump", revision: 2e9 }));
  let first = 1;
  for (let revision = 2; revision <= 9; revision++) {
    const time = 10_000 * revision;
    add(time, "config", encodeConfiguration(configuration));
    add(time, "command", encodeCommand(put("a", `${cluster} ${revision}`)));
    digests[store.revision] = store.digest;
    if (revision === 2 || revision === 6) await backUp(revision, NOON + time + dateOf(revision));
    if (revision % 2 === 0) continue;
    parts[revision] = await writePart(first);
    first = entries.length + 1;
  }
  const warnings: string[] = [];
  const revisionAt = async (to, options = {}, from = folder) => {
    const read = await readStore(from, to, {
      onWarning: (line) => warnings.push(line),
      ...options,
    });
    expect(read.store.digest).toBe(digests[read.revision]);
    return read.revision;
  };
  return {
    folder,
    target,
    store,
    digests,
    backups,
    labels,
    parts,
    add,
    backUp,
    writePart,
    beginGeneration,
    warnings,
    revisionAt,
  };
}

export function flip(file: string, offset: number): void {
  const bytes = readFileSync(file);
  bytes[(offset + bytes.length) % bytes.length] ^= 1;
  writeFileSync(file, bytes);
}
