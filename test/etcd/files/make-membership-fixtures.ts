/**
 * Makes fixtures/membership.json.br: a member's files after each of several changes, and the
 * members that etcd then listed. It was made by etcd 3.4.23, 3.5.16 and 3.7.4:
 *
 * ```
 * ETCD_DIRS=DIR:DIR:DIR node test/etcd/files/make-membership-fixtures.ts
 * ```
 */
import { execFileSync } from "node:child_process";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { brotliCompressSync, constants } from "node:zlib";
import { Cluster, type Member } from "./generated/cluster.ts";
import * as change from "./generated/membership-changes.ts";
import { findReleases, type Release } from "./generated/releases.ts";
import { packFolder, snapshotOf } from "./members.ts";

const stages: Record<string, { files: Record<string, string>; members: string[] }> = {};

async function record({ version, etcd, restorer }: Release, hasSnapshots: boolean) {
  const cluster = new Cluster();
  const command = [
    etcd,
    "--strict-reconfig-check=false",
    "--heartbeat-interval=50",
    "--election-timeout=500",
    ...(hasSnapshots ? ["--snapshot-count=4"] : []),
  ];
  const save = async (stage: string, member = cluster.voters[0] as Member) => {
    await cluster.awaitServing();
    const members = await cluster.retry(change.listMembers);
    cluster.disconnect();
    await member.stop();
    const name = `${version}, ${stage}${hasSnapshots ? ", with snapshots" : ""}`;
    console.log(name);
    stages[name] = { files: packFolder(member.dataDir), members };
    member.start(command);
    await cluster.awaitServing();
  };
  try {
    await cluster.found(1, command);
    const promoted = await change.addMember(cluster, true);
    await change.startAdded(cluster, promoted, command);
    await change.promote(cluster, promoted);
    const added = await change.addMember(cluster, false);
    await change.startAdded(cluster, added, command);
    await change.update(cluster, promoted, promoted.listenPeerUrls.slice(1));
    await change.addMember(cluster, true);
    await change.proposeRejected(cluster);
    await save("grown", added);
    await change.remove(cluster, cluster.voters[0] as Member);
    await change.remove(cluster, promoted);
    await save("shrunk");
    await change.startAdded(cluster, await change.addMember(cluster, false), command);
    await change.forceNewCluster(cluster, command);
    await save("forced");

    const file = join(cluster.folder, "snapshot.db");
    writeFileSync(file, await cluster.retry(snapshotOf));
    await cluster.stop("SIGKILL");
    cluster.members = [await cluster.newMember(), await cluster.newMember()];
    for (const member of cluster.members) {
      const flags = [...member.identityFlags, `--initial-cluster=${cluster.peerList}`];
      execFileSync(restorer, ["snapshot", "restore", file, ...flags], { stdio: "pipe" });
      member.start(command);
    }
    await save("restored");
  } finally {
    await cluster.stop("SIGKILL");
  }
  rmSync(cluster.folder, { recursive: true });
}

for (const release of findReleases()) {
  for (const hasSnapshots of [false, true]) await record(release, hasSnapshots);
}
const params = { [constants.BROTLI_PARAM_QUALITY]: 9, [constants.BROTLI_PARAM_LGWIN]: 24 };
writeFileSync(
  join(import.meta.dirname, "fixtures/membership.json.br"),
  brotliCompressSync(JSON.stringify(stages), { params }),
);
