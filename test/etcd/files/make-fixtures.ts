/**
 * Makes a file of ./fixtures with real etcd. These were made by Debian's etcd 3.4.23, and by 3.7.4:
 *
 * ```
 * node test/etcd/files/make-fixtures.ts 3.4 path/to/etcd path/to/etcdctl
 * node test/etcd/files/make-fixtures.ts 3.7 path/to/etcd path/to/etcdutl
 * ```
 */
import { execFileSync } from "node:child_process";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { brotliCompressSync } from "node:zlib";
import { bytes, fill, historyOf, Members, packFolder, snapshotOf } from "./members.ts";

const [version = "", etcd = "", restorer = ""] = process.argv.slice(2);
const members = await Members.of(1);
const dataDir = members.dataDir(0);

try {
  const clients = await members.startAll([etcd, "--bcrypt-cost=4"]);
  const history = await historyOf(clients, await fill(clients));
  const snapshot = await snapshotOf(clients);
  const { header } = await clients.cluster.memberList({});
  // etcd 3.4 does not save its consistent index after these.
  await clients.kv.deleteRange({ key: bytes("absent") });
  await clients.signIn("root", "pw");
  await members.stop(0);
  const stopped = packFolder(dataDir);

  const again = await members.startAll([etcd]);
  await again.signIn("root", "pw");
  await again.put("later", "v");
  await members.stop(0);
  const ranAgain = packFolder(dataDir);

  const slow = await members.startAll([etcd, "--backend-batch-interval=1h"]);
  await slow.signIn("root", "pw");
  await slow.put("acknowledged", "v");
  await members.stop(0, "SIGKILL");
  const crashed = packFolder(dataDir);

  rmSync(dataDir, { recursive: true });
  writeFileSync(join(members.folder, "snapshot.db"), snapshot);
  const bump = version === "3.4" ? [] : ["--bump-revision=1000", "--mark-compacted"];
  const restore = ["snapshot", "restore", join(members.folder, "snapshot.db"), ...members.flags(0)];
  execFileSync(restorer, [...restore, "--initial-cluster-token=restored", ...bump], {
    stdio: "pipe",
  });

  const ids = { clusterId: String(header?.clusterId), memberId: String(header?.memberId) };
  const folders = { stopped, ranAgain, crashed, restored: packFolder(dataDir) };
  const fixture = JSON.stringify({
    history,
    ...ids,
    snapshot: snapshot.toString("base64"),
    folders,
  });
  writeFileSync(
    join(import.meta.dirname, `fixtures/etcd-${version}.json.br`),
    brotliCompressSync(fixture),
  );
} finally {
  await members.close();
}
