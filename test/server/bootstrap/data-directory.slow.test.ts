/** Both layouts of the data directory, and the migration between them. */
import { cpSync, existsSync, mkdirSync, readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { nodeDirectoryOf } from "../../../src/server/bootstrap/directory/data-directory.ts";
import { durableFiles } from "../../../src/server/bootstrap/directory/durable-files.ts";
import { inspect } from "../../../src/server/bootstrap/inspect.ts";
import { retireEtcdData } from "../../../src/server/bootstrap/directory/member-directory.ts";
import { waitUntilDurable, withLockedDisk } from "../../../src/server/bootstrap/offline-disk.ts";
import { recover } from "../../../src/server/offline/recover.ts";
import { clusterIdFromEtcdId } from "../../../src/service/members/member-ids.nodejs.ts";
import { writeBolt } from "../../../src/etcd/files/bolt-writer.ts";
import { readIdentity, writeIdentity } from "../../../src/core/driver/identity.ts";
import { ReadOnlyNodeDisk } from "../../../src/core/storage/disk.nodejs.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import {
  etcd,
  ORIGIN,
  NODE,
  NODE_FILES,
  create,
  restoreInto,
  oldDirectory,
  migratedDirectory,
  copyOf,
  expectGuard,
  preparedMember,
  pathsIn,
  hashesIn,
  prepare,
} from "./member-dirs.ts";

describe("quorate serve", () => {
  const serve = (dataDir: string) => prepare(dataDir, { command: "serve" });

  test.for([
    "thesis.pdf",
    "member/snap/db",
    "default.etcd/member/wal/0000000000000000-0000000000000000.wal",
    "raft/raft.db",
    "version-2/log.1",
    "n1/identity.json",
  ])("refuses to create an empty store in a directory that contains %s", async (file) => {
    const dataDir = temporaryFolder();
    create(dataDir, file);
    await expect(serve(dataDir)).rejects.toThrow(`${dataDir} contains ${file}`);
    expect(Object.keys(hashesIn(dataDir))).toEqual([file]);
  });

  test("ignores system and empty directories, certificates, logs and backups", async () => {
    const dataDir = temporaryFolder();
    const files = ["lost+found/#12", ".snapshot/daily/db", "auto-tls/node.key", "tls/ca.pem"];
    for (const file of [...files, "logs/audit.jsonl.1.gz", "backups/monday.backup"]) {
      create(dataDir, file);
    }
    mkdirSync(join(dataDir, "empty"));
    expect(await serve(dataDir)).toEqual({ path: dataDir, action: "create" });
  });

  test("opens its own data despite foreign files, and moves nothing", async () => {
    const dataDir = await restoreInto(temporaryFolder());
    create(dataDir, "member/snap/db");
    expect(await serve(dataDir)).toEqual({ path: dataDir, action: "open" });
  });

  test("does not create a cluster in a directory with an unfinished join", async () => {
    const dataDir = temporaryFolder();
    create(dataDir, "joining.txt", "some-name\n");
    await expect(serve(dataDir)).rejects.toThrow("was about to join a cluster");
  });

  test("opens a data directory that quorate etcd created", async () => {
    const dataDir = await migratedDirectory();
    expect(await serve(dataDir)).toEqual({ path: join(dataDir, "member/quorate"), action: "open" });
  });
});

describe("quorate etcd", () => {
  test.for([false, true])(
    "writes the guard for a new member, and warns about foreign files",
    async (joins) => {
      const [dataDir, warnings] = [temporaryFolder(), []];
      create(dataDir, "config");
      create(dataDir, "member.old/snap/db");
      expect(await prepare(dataDir, { joins, warnings })).toEqual({
        path: join(dataDir, "member/quorate"),
        action: joins ? "join" : "create",
      });
      expect(warnings).toEqual([`${dataDir} contains config, which is ignored`]);
      expectGuard(dataDir);
    },
  );

  test("converts etcd data put into member/, and starts empty without member/", async () => {
    const dataDir = await migratedDirectory();
    expect(readdirSync(dataDir)).toEqual(["member"]);
    rmSync(join(dataDir, "member"), { recursive: true });
    expect((await prepare(copyOf(dataDir))).action).toBe("create");
    etcd.unpack("restored", dataDir);
    expect((await prepare(dataDir)).action).toBe("convert");
  });

  test("recreates a deleted guard, but fails if etcd's data has replaced it", async () => {
    const dataDir = await migratedDirectory();
    rmSync(join(dataDir, "member/snap"), { recursive: true });
    expect((await prepare(dataDir)).action).toBe("open");
    expectGuard(dataDir);
    rmSync(join(dataDir, "member/snap"), { recursive: true });
    etcd.unpack("restored", dataDir);
    await expect(prepare(dataDir)).rejects.toThrow("has data of both etcd and Quorate");
    const keepsQuorate = copyOf(dataDir);
    rmSync(join(keepsQuorate, "member/snap"), { recursive: true });
    expect((await prepare(keepsQuorate)).action).toBe("open");
    rmSync(join(dataDir, "member/quorate"), { recursive: true });
    expect((await prepare(dataDir)).action).toBe("convert");
  });

  test("refuses to ignore a database that a restore script has copied into the guard", async () => {
    const dataDir = await migratedDirectory();
    create(dataDir, "member/snap/db/backup.db", etcd.snapshot);
    const before = hashesIn(dataDir);
    await expect(prepare(dataDir)).rejects.toThrow("etcdutl snapshot restore");
    expect(hashesIn(dataDir)).toEqual(before);
    rmSync(join(dataDir, "member/snap/db/backup.db"));
    expect((await prepare(dataDir)).action).toBe("open");
  });

  test("refuses a directory layout from a newer version", async () => {
    const dataDir = await migratedDirectory();
    create(dataDir, "member/quorate/layout.json", '{"version":4}');
    await expect(prepare(dataDir)).rejects.toThrow("newer version");
    expect(() => inspect(dataDir)).toThrow("newer version");
  });

  test("inspect, recover and restore find the files in member/", async () => {
    const dataDir = await migratedDirectory();
    const { cluster } = await recover({ ...NODE, dataDir });
    expect(inspect(dataDir).identity?.cluster).toBe(cluster);
    await expect(restoreInto(dataDir)).rejects.toThrow("it contains member/quorate");
    expect(readdirSync(dataDir)).toEqual(["member"]);
  });
});

describe("retiring etcd's data directory", () => {
  test("leftovers in --wal-dir do not block startup with a new or missing member/", async () => {
    const { root, walDir } = await preparedMember("--wal-dir");
    const paths = pathsIn(root, walDir);
    const start = () => prepare(paths.dataDir, { walDir: paths.etcd.wal });
    retireEtcdData(paths);
    rmSync(paths.member, { recursive: true });
    expect((await start()).action).toBe("create");
    rmSync(paths.member, { recursive: true });
    etcd.unpack("restored", paths.dataDir);
    cpSync(join(paths.member, "wal"), paths.etcd.wal, { recursive: true });
    mkdirSync(paths.walBlocker);
    expect((await start()).action).toBe("convert");
  });

  test("is undone if etcd starts just before its WAL is blocked", async () => {
    const paths = pathsIn((await preparedMember("member/wal")).root, null);
    const before = hashesIn(paths.member);
    const verify = () => {
      if (existsSync(paths.walBlocker)) throw new Error("etcd has run");
    };
    expect(() => retireEtcdData(paths, { verify })).toThrow("etcd has run");
    expect([hashesIn(paths.member), existsSync(paths.walBlocker)]).toEqual([before, false]);
    expect(() => nodeDirectoryOf(paths.dataDir)).toThrow("from etcd is unfinished");
  });

  test("is undone if etcd's database cannot be moved", async () => {
    const paths = pathsIn((await preparedMember("member/wal")).root, null);
    const rename = () => {
      throw Object.assign(new Error("a mount point"), { code: "EBUSY" });
    };
    expect(() => retireEtcdData(paths, { files: { ...durableFiles, rename } })).toThrow("mount");
    expect(existsSync(paths.walBlocker)).toBe(false);
  });
});

describe("migrating a node's files into member/quorate", () => {
  test("does not treat a copy of a converted directory as newly restored etcd data", async () => {
    const dataDir = await oldDirectory("restored", { ...ORIGIN, stamp: "16 86016 1" });
    expect((await prepare(dataDir)).action).toBe("open");
  });

  test("keeps Quorate's data if etcd ran after the conversion, but wrote nothing", async () => {
    const dataDir = await oldDirectory("stopped", { ...ORIGIN, stamp: "9 86016 1" });
    expect((await prepare(dataDir)).action).toBe("open");
  });

  test("is refused if etcd wrote after the conversion, until either copy is moved", async () => {
    const dataDir = await oldDirectory("ranAgain");
    const before = hashesIn(dataDir);
    await expect(prepare(dataDir)).rejects.toThrow("was used by etcd again");
    expect(hashesIn(dataDir)).toEqual(before);
    const keepsQuorate = copyOf(dataDir);
    rmSync(join(keepsQuorate, "member"), { recursive: true });
    expect((await prepare(keepsQuorate)).action).toBe("open");
    for (const name of new ReadOnlyNodeDisk(dataDir).list()) rmSync(join(dataDir, name));
    expect((await prepare(dataDir)).action).toBe("convert");
  });

  test("converts etcd's data again if the node has never served a client", async () => {
    const interrupted = await oldDirectory("ranAgain", { ...ORIGIN, isComplete: false });
    rmSync(join(interrupted, "identity.json"));
    expect((await prepare(interrupted)).action).toBe("convert");

    const waiting = await oldDirectory("ranAgain");
    await withLockedDisk(waiting, (disk) => {
      const identity = {
        ...readIdentity(disk),
        cluster: clusterIdFromEtcdId(1n, ""),
        joined: false,
      };
      return waitUntilDurable((done) => writeIdentity(disk, identity, done));
    });
    expect((await prepare(waiting)).action).toBe("convert");
  });

  test("keeps the log of a node whose identity.json is missing", async () => {
    const dataDir = await oldDirectory("stopped");
    rmSync(join(dataDir, "identity.json"));
    const before = hashesIn(dataDir, NODE_FILES);
    await expect(prepare(dataDir)).rejects.toThrow("no identity.json");
    expect(hashesIn(join(dataDir, "member/quorate"), NODE_FILES)).toEqual(before);
  });

  test("ignores the empty database of an etcd that failed to start", async () => {
    const dataDir = await oldDirectory(null);
    create(dataDir, "member/snap/db", Buffer.concat([...writeBolt(new Map([["meta", () => []]]))]));
    expect((await prepare(dataDir)).action).toBe("open");
    expectGuard(dataDir);
  });

  test("copies the files if member/ is on another disk", async () => {
    const dataDir = await oldDirectory("stopped");
    const original = hashesIn(dataDir, NODE_FILES);
    const rename = (from: string, to: string) => {
      if (from.includes("member") === to.includes("member")) return durableFiles.rename(from, to);
      throw Object.assign(new Error("another disk"), { code: "EXDEV" });
    };
    const { path } = await prepare(dataDir, { files: { ...durableFiles, rename } });
    expect([readdirSync(dataDir), hashesIn(path, NODE_FILES)]).toEqual([["member"], original]);
  });

  test("is refused while a running node uses the files", async () => {
    const dataDir = await oldDirectory("stopped");
    await expect(withLockedDisk(dataDir, () => prepare(dataDir))).rejects.toThrow("is in use");
    expect(readdirSync(join(dataDir, "member")).toSorted()).toEqual(["snap", "wal"]);
  });
});
