/** The order in which nodes make backups, and the names of backups. */
import { expect, test } from "vitest";
import type { NodeId } from "../../src/core/raft/types.ts";
import { clusterIdFromEtcdId } from "../../src/service/members/member-ids.nodejs.ts";
import { backupName, clusterIdOfBackup, parseBackupName } from "../../src/backup/targets/target.ts";
import { backupRankOf } from "../../src/backup/writing/archive-steps.ts";

const [n1, n2, n3] = ["n1", "n2", "n3"] as NodeId[] as [NodeId, NodeId, NodeId];

test("followers get backup priority in name order, and the leader comes last", () => {
  const ranks = [n1, n2, n3].map((self) => backupRankOf(self, n1, [n3, n1, n2]));
  expect(ranks).toEqual([2, 0, 1]);
  expect(backupRankOf(n3, n1, [n1, n3])).toBe(0);
  expect(backupRankOf(n1, n1, [n1])).toBe(0);
});

test("a node makes no backups if there is no leader or it is not a voter", () => {
  expect(backupRankOf(n1, null, [n1, n2])).toBeNull();
  expect(backupRankOf(n3, n1, [n1, n2])).toBeNull();
});

test("a backup name encodes the cluster and the time, and other names are ignored", () => {
  const at = Date.parse("2026-12-23T01:02:03.000Z");
  const name = backupName("0123456789abcdef", at + 999);
  expect(name).toBe("quorate-0123456789abcdef-20261223T010203Z.backup");
  expect(parseBackupName(name, 7)).toEqual({ name, at, bytes: 7 });
  const others = ["monday.backup", `${name}.tmp`, name.replace("1223T", "9923T")];
  expect(others.map((other) => parseBackupName(other, 7))).toEqual([null, null, null]);
});

test("backup names are parsed for a cluster whose id comes from etcd", () => {
  const cluster = clusterIdFromEtcdId(7n, "origin");
  const backup = parseBackupName(backupName(cluster, 5_000), 7);
  expect(backup?.at).toBe(5_000);
  expect(clusterIdOfBackup(backup)).toBe(cluster);
});
