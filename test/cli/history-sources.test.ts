/** `quorate history --from` on a backup whose revisions have no times. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { backupHistory } from "../../src/cli/history/from-backup.ts";
import { encodeCommand } from "../../src/core/kv/commands/command.ts";
import { KvStore } from "../../src/core/kv/store.ts";
import { configurationOf } from "../../src/core/raft/membership.ts";
import { snapshotBytes } from "../../src/core/storage/snapshot-format.ts";
import { put } from "../core/kv/fixtures.ts";

test("--since takes a revision, and refuses a time that the backup cannot resolve", async () => {
  const folder = mkdtempSync(join(tmpdir(), "quorate-history-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const store = new KvStore();
  for (const time of [1, 2]) store.apply(encodeCommand(put("k", `v${time}`)), time);
  const meta = { index: 2, term: 1, time: 2, configuration: configurationOf({ voters: ["n1"] }) };
  const file = join(folder, "old.backup");
  writeFileSync(file, Buffer.concat([...snapshotBytes(meta, store.freeze().chunks())]));

  const since = (point) => backupHistory(file, undefined, { key: "k", since: point });
  const { changes } = await since({ revision: store.revision - 1 });
  expect(await Array.fromAsync(changes)).toMatchObject([[{ revision: store.revision }]]);
  await expect(since({ at: new Date() })).rejects.toThrow("has no times: use a revision");
});
