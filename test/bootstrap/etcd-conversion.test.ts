/** Data directories that real etcd has left become those of Quorate, or are refused. */
import { spawnSync } from "node:child_process";
import { hash } from "node:crypto";
import { closeSync, globSync, openSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import { etcdClusterId, memberIdOf } from "../../src/cluster/node-member-ids.ts";
import { readIdentity } from "../../src/node/identity.ts";
import { convertEtcdData } from "../../src/bootstrap/etcd-conversion.ts";
import { readBackup } from "../../src/backup/backup-file.ts";
import { NodeFolder } from "../../src/storage/node-disk.ts";
import { fixtureOf, historyIn, VERSIONS } from "../etcd-data/fixtures.ts";
import { temporaryFolder } from "./data-dirs.ts";

function directoryOf(
  version: string,
  folder: Parameters<ReturnType<typeof fixtureOf>["unpack"]>[0],
) {
  const dataDir = temporaryFolder();
  const fixture = fixtureOf(version);
  fixture.unpack(folder, dataDir);
  const config = { dataDir, walDir: null, forcesNewCluster: false };
  const disk = new NodeFolder(join(dataDir, "member/quorate"));
  return {
    ...fixture,
    dataDir,
    disk,
    database: join(dataDir, "member/snap/db"),
    convert: (signal = new AbortController().signal) =>
      convertEtcdData({ config, log: { info() {}, warn() {} }, signal }),
    async converted() {
      const [file = ""] = globSync(join(dataDir, "member/quorate/snapshot-*.snap"));
      return historyIn((await readBackup(file)).store);
    },
    etcdFiles(folder: string) {
      const paths = globSync("{snap,wal}/*", { cwd: join(dataDir, folder) }).toSorted();
      return paths.map((path) => [path, hash("sha1", readFileSync(join(dataDir, folder, path)))]);
    },
  };
}

describe.for(VERSIONS)("the directory of etcd %s", (version) => {
  test("is converted with its ids, and is moved aside unchanged", async () => {
    const it = directoryOf(version, "stopped");
    const before = it.etcdFiles("member");
    await it.convert();
    expect(await it.converted()).toEqual(it.history);
    expect(it.etcdFiles("member/etcd")).toEqual(before);
    const { cluster, id, bootstrap } = readIdentity(it.disk);
    const ids = [
      etcdClusterId(cluster),
      ...bootstrap.members.map((each) => memberIdOf(cluster, each)),
    ];
    expect([id, ...ids.map(String)]).toEqual(["m0", it.clusterId, it.memberId]);
  });

  test("is converted after a restore, without the members of the old cluster", async () => {
    const it = directoryOf(version, "restored");
    await it.convert();
    const bump = version === "3.4" ? 0 : 1_000;
    expect(await it.converted()).toMatchObject({
      now: it.history.now,
      revision: it.history.revision + bump,
    });
    const { cluster, bootstrap } = readIdentity(it.disk);
    expect(bootstrap.voters).toEqual(["m0"]);
    expect(String(memberIdOf(cluster, bootstrap.members[0]))).not.toBe(it.memberId);
  });

  test("is refused if an acknowledged write is only in the log", async () => {
    const it = directoryOf(version, "crashed");
    await expect(it.convert()).rejects.toThrow("database is incomplete");
    expect(it.disk.list()).toEqual([]);
  });
});

test("an interrupted conversion begins again, and removes no other file", async () => {
  const it = directoryOf("3.7", "stopped");
  writeFileSync(join(it.dataDir, "member_id"), "of an installer");
  const stopsWhileWriting = {
    throwIfAborted() {
      if (globSync(join(it.dataDir, "member/quorate/snapshot-*")).length > 0)
        throw new Error("stopped");
    },
  };
  await expect(it.convert(stopsWhileWriting)).rejects.toThrow("stopped");
  expect(readIdentity(it.disk)).toBeNull();
  await it.convert();
  expect(await it.converted()).toEqual(it.history);
  expect(globSync("*", { cwd: it.dataDir })).toContain("member_id");
});

test("a damaged log is refused", async () => {
  const it = directoryOf("3.7", "stopped");
  const [file = ""] = globSync(join(it.dataDir, "member/wal/*.wal"));
  writeFileSync(file, readFileSync(file, "latin1").replace("again", "AGAIN"), "latin1");
  await expect(it.convert()).rejects.toThrow("it is damaged (the checksum of a record is wrong)");
});

test.skipIf(spawnSync("flock", ["-V"]).status !== 0)("a locked database is refused", async () => {
  const it = directoryOf("3.7", "stopped");
  const fd = openSync(it.database, "r");
  onTestFinished(() => closeSync(fd));
  spawnSync("flock", ["3"], { stdio: ["ignore", "ignore", "ignore", fd] });
  await expect(it.convert()).rejects.toThrow("etcd is still running");
});
