/** Writes the files of clusters that are restored from each other, or rolled back. */
import { mkdirSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import {
  archiveFolder,
  encodePart,
  labelName,
  partName,
  startName,
} from "../../src/backup/layout/archive-format.ts";
import { readStored } from "../../src/backup/reading/backup-file.ts";
import { FolderTarget } from "../../src/backup/targets/folder-target.ts";
import { readBackup } from "../../src/backup/reading/read-backup.ts";
import { backupName } from "../../src/backup/targets/target.ts";
import { listTimelines, originMarksOf } from "../../src/backup/layout/timelines.ts";
import { encodeCommand } from "../../src/core/kv/commands/command.ts";
import { KvStore } from "../../src/core/kv/store.ts";
import { makeEntry } from "../../src/core/raft/entry.ts";
import { configurationOf } from "../../src/core/raft/membership.ts";
import { snapshotBytes } from "../../src/core/storage/snapshot-format.ts";
import { originOf } from "../../src/server/bootstrap/origin-file.ts";
import { put } from "../core/kv/fixtures.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";
import { NOON } from "./sample-archive.ts";

/** A cluster that starts at `second` with a backup. Each write takes ten seconds, and is a part. */
function run({ folder, cluster, generation, second, store, meta, marks = [], first = [] }) {
  const archive = join(folder, archiveFolder(cluster));
  mkdirSync(archive, { recursive: true });
  let { index, time } = meta;
  const offset = NOON + 1_000 * second - time;
  const point = () => ({ generation, index, offset: 0, fingerprint: "00000000" });
  const apply = (command) => {
    const data = encodeCommand(command);
    store.apply(data, time);
    return makeEntry({ index: ++index, term: 1, time, kind: "command", data });
  };
  const append = (command) => {
    const bytes = Buffer.concat([...encodePart([apply(command)], store.digest)]);
    const file = join(archive, partName({ ...point(), first: index }));
    writeFileSync(file, bytes);
    return file;
  };
  const backUp = () => {
    const [at, frozen] = [time + offset, store.freeze()];
    const position = { index, term: 1, time, configuration: configurationOf({ voters: ["n1"] }) };
    const file = join(folder, backupName(cluster, at));
    writeFileSync(file, Buffer.concat([...snapshotBytes(position, frozen.chunks())]));
    frozen.release();
    writeFileSync(join(archive, labelName({ ...point(), revision: store.revision, at })), "");
    return file;
  };
  for (const name of marks) writeFileSync(join(archive, name), "");
  first.forEach(apply);
  const backup = backUp();
  append({ type: "time", unixMs: time + offset });
  return {
    folder,
    backup,
    backUp,
    compact: () => append({ type: "compact", revision: store.revision }),
    write: (...values) =>
      values.map((value) => {
        time += 10_000;
        return append(put("k", value));
      }),
    /** `to` may be "file", which restores the first backup as a file from outside the location. */
    async restore(id, to, { at, keeps = false, isOldRelease = false }) {
      const target = new FolderTarget(folder);
      const read =
        to === "file"
          ? await readStored(target, { name: basename(backup) }, {})
          : await readBackup(backup, { to });
      const marks = originMarksOf(originOf(read, keeps), await listTimelines(target));
      const own = {
        marks: isOldRelease ? marks.slice(-1) : marks,
        first: keeps ? [] : [{ type: "bump", revision: 0 }],
      };
      return run({ ...read, ...own, folder, cluster: id, generation: 1, second: at });
    },
    /** `record` is "fork", "gap", or "nothing" as in an earlier release. */
    async rollBack(revision, { at, record }) {
      const next = { generation: generation + 1, isFork: record === "fork" };
      const read = await readBackup(backup, { to: { revision } });
      return run({
        ...read,
        ...next,
        folder,
        cluster,
        second: at,
        marks: record === "nothing" ? [] : [startName(next)],
      });
    },
  };
}

/** The cluster `aa` has written a2, a3 and a4 with those revisions, at seconds 10, 20 and 30. */
export function firstCluster() {
  const empty = {
    store: new KvStore(),
    meta: { index: 0, time: 0 },
    first: [{ type: "format", format: 5 }],
  };
  const cluster = run({
    ...empty,
    folder: temporaryFolder(),
    cluster: "aa",
    generation: 1,
    second: 0,
  });
  return { ...cluster, parts: cluster.write("a2", "a3", "a4") };
}
