/** The log that each release wrote at its limits replays to the state that the release recorded. */
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { KvStore } from "../../src/core/kv/store.ts";
import { SEGMENT_BYTES_MAX } from "../../src/server/config/sizing.ts";
import { waitUntilDurable, withLockedDisk } from "../../src/server/bootstrap/offline-disk.ts";
import { ContentHash } from "../../src/service/content-hash.nodejs.ts";
import { openStorage } from "../../src/core/storage/open.ts";
import { chunksOf, restored, run } from "../core/kv/fixtures.ts";
import { fileOf, recordedBy, RELEASES } from "./releases.ts";

async function commandsOf(commit: string) {
  const folder = mkdtempSync(join(tmpdir(), "quorate-golden-"));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  execFileSync("tar", ["-xzf", fileOf(commit, "tar.gz"), "-C", folder]);
  return withLockedDisk(folder, async (disk) => {
    const { saved, wal } = openStorage(disk, { segmentBytesMax: SEGMENT_BYTES_MAX });
    await waitUntilDurable((done) => wal.write(null, done));
    return [...saved.entries].filter(({ kind }) => kind === "command");
  });
}

function stateOf(store: KvStore) {
  const hash = new ContentHash();
  run(store.readAll(store.revision, (page) => hash.add(page)));
  const { commands, digest, revision, compactRevision } = store;
  return { commands, digest, revision, compactRevision, hash: hash.finish() };
}

test.each(RELEASES)(
  "the log written by release $commit replays to the recorded state",
  async ({ commit }) => {
    const { directory } = recordedBy(commit);
    const commands = (await commandsOf(commit)).slice(0, directory.commands);
    const straight = new KvStore();
    let viaSnapshots = new KvStore();
    for (const { data, time } of commands) {
      // A node restored from a snapshot just before a rejected command must reject it too.
      if (!straight.apply(data, time).ok) viaSnapshots = restored(chunksOf(viaSnapshots));
      viaSnapshots.apply(data, time);
    }
    expect(stateOf(straight)).toEqual(directory);
    expect(stateOf(viaSnapshots)).toEqual(directory);
  },
);
