/** Helpers that create and read data directories and backups for the offline commands. */
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { must } from "../../../src/lib/assert.ts";
import { readIdentity } from "../../../src/core/driver/identity.ts";
import type { NodeId } from "../../../src/core/raft/types.ts";
import { openNodeDisk } from "../../../src/core/storage/disk.nodejs.ts";
import { openStorage } from "../../../src/core/storage/open.ts";
import { collectBackup } from "../../service/backup-helpers.ts";
import { Lab, linearizable, putOf, within } from "../../service/lab.ts";

export const MEMBERS = new Map(
  ["n1", "n2", "n3"].map((name, at) => [name as NodeId, `http://127.0.0.1:500${at + 1}`]),
);

/** Writes a backup with every kind of data. Returns the file and the store that it came from. */
export async function backupIn(folder: string, more = []) {
  const lab = await Lab.start(["old"]);
  const { service, store } = await lab.leader();
  const write = (
    command: Parameters<typeof service.write>[0],
    idempotencyKey: string | null = null,
  ) => service.write(command, { ...within(), idempotencyKey });
  for (const value of ["1", "2", "3"]) await write(putOf("a", value));
  await write({ ...putOf("b", "with a lease"), lease: { kind: "ttl", ttlMs: 60_000 } });
  await write({ type: "grant", id: 7, ttlMs: 90_000 });
  await write(putOf("c", "once"), "the-key");
  await write(putOf("large", "x".repeat(300_000)));
  await write({ type: "compact", revision: 3 });
  for (const command of more) await write(command);
  const backup = await service.backups.begin(linearizable());
  const file = join(folder, "backup");
  writeFileSync(file, await collectBackup(backup));
  backup.release();
  await lab.close();
  return { file, store };
}

/** Reads the identity and the saved state, as a starting node would. */
export async function contentsOf(path: string) {
  const disk = await openNodeDisk({
    path,
    fail: (error) => {
      throw error;
    },
  });
  const identity = must(readIdentity(disk), "the identity file is missing");
  const { saved, notes, snapshotName } = openStorage(disk, { segmentBytesMax: 1e6 });
  await disk.close();
  return { identity, saved: { ...saved, entries: [...saved.entries] }, notes, snapshotName };
}

/** The contents of all files except the identity, which differs in every directory. */
export function filesIn(path: string): Record<string, string> {
  const names = readdirSync(path).filter((name) => name !== "identity.json");
  return Object.fromEntries(
    names.map((name) => [name, readFileSync(join(path, name)).toString("base64")]),
  );
}
