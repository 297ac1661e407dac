/** Gives a cluster a past: high counters, a long uptime, and ten years of backups. */
import { equal, ok } from "node:assert/strict";
import { mkdirSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import {
  archiveFolder,
  fingerprintOf,
  labelName,
  sealName,
} from "../../../../src/backup/layout/archive-format.ts";
import { backupName } from "../../../../src/backup/targets/target.ts";
import type { NodeIdentity } from "../../../../src/core/driver/identity.ts";
import type { KvStore } from "../../../../src/core/kv/store.ts";
import { snapshotBytes } from "../../../../src/core/storage/snapshot-format.ts";
import { writeInitialState } from "../../../../src/server/bootstrap/initial-state.ts";
import { initialMemberIdentity } from "../../../../src/server/bootstrap/load-identity.ts";
import { withLockedDisk } from "../../../../src/server/bootstrap/offline-disk.ts";
import { readRestorable } from "../../../../src/server/offline/restore.ts";
import { type AgedState, agedState } from "../../../support/aged-state.ts";
import { eventually } from "../../../support/until.ts";
import type { ChaosCluster } from "../chaos-cluster.ts";
import { YEAR_MS } from "./soak-cluster.ts";

/** The key whose version is just below the boundary. */
export const OLD_KEY = "old";
const WRITES = 300;
/** Each process crosses the boundary with its monotonic clock after this time. */
const UPTIME_LEFT_MS = 8_000;

function locationOf({ cluster }: ChaosCluster): string {
  return join(cluster.folder, "backups");
}

/** Writes the data directories and the backup location of a cluster that has not started. */
export async function age(
  soak: ChaosCluster,
  past: { boundary: number; backups: number; founders?: string },
): Promise<void> {
  const { boundary, backups, founders = soak.cluster.initialCluster } = past;
  const state = agedState(boundary, WRITES, [OLD_KEY]);
  const log = { hardState: { term: state.position.term, vote: null }, entries: [] };
  const urls = new Map(founders.split(",").map((each) => each.split("=")));
  for (const node of soak.nodes) {
    const identity = { ...initialMemberIdentity(node.name, urls), joined: true };
    const initial = { ...state, identity, log, chunks: state.chunks() };
    await withLockedDisk(node.dataDir, (disk) => writeInitialState(disk, node.dataDir, initial));
    if (node === soak.nodes[0]) writeBackups(locationOf(soak), { ...state, identity }, backups);
    node.member.env["SOAK_UPTIME_MS"] = String(boundary - UPTIME_LEFT_MS);
    node.configure({
      "backup-to": locationOf(soak),
      "backup-keep": backups,
      "backup-log-every": "1s",
    });
  }
}

/** Every backup is a valid file, with a label and a seal. */
function writeBackups(
  folder: string,
  { identity, position, revision, chunks }: AgedState & { identity: NodeIdentity },
  count: number,
): void {
  const archive = join(folder, archiveFolder(identity.cluster));
  mkdirSync(archive, { recursive: true });
  const fingerprint = fingerprintOf(position, revision);
  for (let back = 1; back <= count; back++) {
    const at = 1_000 * Math.floor((Date.now() - (back * 10 * YEAR_MS) / count) / 1_000);
    const index = position.index - back;
    const meta = { ...position, index, configuration: identity.bootstrap };
    const bytes = Buffer.concat([...snapshotBytes(meta, chunks())]);
    const point = { generation: 1, index, offset: count - back, fingerprint };
    writeFileSync(join(folder, backupName(identity.cluster, at)), bytes);
    writeFileSync(join(archive, labelName({ ...point, at, revision })), "");
    writeFileSync(join(archive, sealName({ at, bytes: bytes.length, recipients: "none" })), "");
  }
}

/** The names of the backups, by date. */
export function backupsOf(soak: ChaosCluster): string[] {
  return readdirSync(locationOf(soak))
    .filter((name) => name.endsWith(".backup"))
    .sort();
}

/** Waits until the location restores `revision`, and is pruned to `backups` files if given. */
export function restoreLatest(
  soak: ChaosCluster,
  { revision, backups }: { readonly revision: number; readonly backups?: number },
): Promise<KvStore> {
  return eventually(async () => {
    if (backups !== undefined) equal(backupsOf(soak).length, backups);
    const { store } = await readRestorable(locationOf(soak), { to: "latest" });
    ok(store.revision >= revision, `the archive ends at ${store.revision}, before ${revision}`);
    return store as KvStore;
  });
}
