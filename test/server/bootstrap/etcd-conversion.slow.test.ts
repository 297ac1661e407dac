/** Conversion of data directories written by real etcd. */
import { spawnSync } from "node:child_process";
import { hash } from "node:crypto";
import {
  closeSync,
  existsSync,
  globSync,
  openSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { brotliDecompressSync } from "node:zlib";
import { describe, expect, onTestFinished, test } from "vitest";
import { hasFlock } from "../../support/platform.ts";
import { etcdClusterId, memberIdOf } from "../../../src/service/members/member-ids.nodejs.ts";
import { UNGUARDED } from "../../../src/lib/guard.ts";
import { readIdentity } from "../../../src/core/driver/identity.ts";
import { prepareDataDirectory } from "../../../src/server/bootstrap/directory/data-directory.ts";
import { convertEtcdData } from "../../../src/server/bootstrap/swap/conversion.ts";
import { SWAP_ADVICE } from "../../../src/server/bootstrap/swap/advice.ts";
import { readNewestState } from "../../../src/server/offline/stopped-members.ts";
import { readBackup } from "../../../src/backup/reading/read-backup.ts";
import { readStatus } from "../../../src/server/bootstrap/swap/status.ts";
import { ReadOnlyNodeDisk } from "../../../src/core/storage/disk.nodejs.ts";
import {
  fixtureOf,
  historyIn,
  storeFrom,
  unpackFolder,
  VERSIONS,
} from "../../etcd/files/fixtures.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { hashesIn } from "./member-dirs.ts";

/** A single member opens no port. */
const withoutPeers = {
  config: {
    name: "m0",
    peerUrl: "http://127.0.0.1:1",
    initialCluster: null,
    heartbeatMs: 100,
    electionMs: 1_000,
  },
  log: { info() {}, warn() {} },
  security: { connectorTo: null, peerPort: null },
  requests: { scheduler: { guard: UNGUARDED } },
};

function directoryOf(
  version: string,
  folder: Parameters<ReturnType<typeof fixtureOf>["unpack"]>[0],
) {
  const dataDir = temporaryFolder();
  const fixture = fixtureOf(version);
  fixture.unpack(folder, dataDir);
  const config = { dataDir, walDir: null, forcesNewCluster: false };
  const disk = new ReadOnlyNodeDisk(join(dataDir, "member/quorate"));
  return {
    ...fixture,
    dataDir,
    disk,
    database: join(dataDir, "member/snap/db"),
    convert: (signal = new AbortController().signal, settings = {}) =>
      convertEtcdData({
        ...withoutPeers,
        config: { ...withoutPeers.config, ...config, ...settings },
        signal,
      }),
    async converted() {
      const [file = ""] = globSync(join(dataDir, "member/quorate/snapshot-*.snap"));
      return historyIn((await readBackup(file)).store);
    },
    etcdFiles(folder = "member") {
      const paths = globSync("{snap,wal}/*", { cwd: join(dataDir, folder) }).toSorted();
      return paths.map((path) => [path, hash("sha1", readFileSync(join(dataDir, folder, path)))]);
    },
  };
}

describe.for(VERSIONS)("a data directory of etcd %s", (version) => {
  test("is converted with the same ids, and etcd's files are set aside unchanged", async () => {
    const it = directoryOf(version, "stopped");
    const before = it.etcdFiles();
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

  test("is converted with an acknowledged write that is only in the log", async () => {
    const it = directoryOf(version, "crashed");
    const inDatabase = storeFrom(readFileSync(it.database)).revision;
    await it.convert();
    expect((await it.converted()).revision).toBeGreaterThan(inDatabase);
  });
});

test("a second start converts nothing", async () => {
  const it = directoryOf("3.7", "stopped");
  await it.convert();
  const identity = readIdentity(it.disk);
  await it.convert();
  expect(readIdentity(it.disk)).toEqual(identity);
});

/** A signal that fires once the saved status has reached this stage. */
function abortsAt(it: ReturnType<typeof directoryOf>, stage: string) {
  return {
    throwIfAborted() {
      if (readStatus(it.disk)?.stage === stage) throw new Error("stopped");
    },
  };
}

test.for(["prepared", "retired"])(
  "an interrupted conversion resumes from the stage %s",
  async (stage) => {
    const it = directoryOf("3.7", "stopped");
    writeFileSync(join(it.dataDir, "member_id"), "of an installer");
    await expect(it.convert(abortsAt(it, stage))).rejects.toThrow("stopped");
    expect(readIdentity(it.disk)).toBeNull();
    expect(statSync(it.database).isFile()).toBe(stage === "prepared");
    const { plan } = readStatus(it.disk);
    const config = { dataDir: it.dataDir, walDir: null, convertsEtcdData: true, join: [] };
    const prepare = () =>
      prepareDataDirectory({ ...withoutPeers, config, signal: AbortSignal.any([]) });
    expect((await prepare()).action).toBe("convert");
    await it.convert();
    expect(await it.converted()).toEqual(it.history);
    expect(readIdentity(it.disk).cluster).toBe(plan.cluster);
    expect((await prepare()).action).toBe("open");
    expect(existsSync(join(it.dataDir, "member_id"))).toBe(true);
  },
);

test.for([
  [null, SWAP_ADVICE.reversible],
  ["prepared", SWAP_ADVICE.reversible],
  ["retired", SWAP_ADVICE.retired],
])("etcd-snapshot names the next step of a swap at the stage %s", async ([stage, advice]) => {
  const it = directoryOf("3.7", "stopped");
  if (stage !== null) await expect(it.convert(abortsAt(it, stage))).rejects.toThrow("stopped");
  await expect(readNewestState([it.dataDir])).rejects.toThrow(advice);
});

test("a prepared conversion starts over if etcd has written in the meantime", async () => {
  const it = directoryOf("3.7", "stopped");
  await expect(it.convert(abortsAt(it, "prepared"))).rejects.toThrow("stopped");
  it.unpack("ranAgain", it.dataDir);
  await it.convert();
  expect((await it.converted()).revision).toBe(it.history.revision + 1);
});

describe("an etcd that serves the v2 API", () => {
  const file = join(import.meta.dirname, "../../etcd/files/fixtures/v2-api.json.br");
  const folders = JSON.parse(brotliDecompressSync(readFileSync(file)).toString());
  const directoryWith = (name: "used" | "unused") => {
    const it = directoryOf("3.4", "stopped");
    rmSync(join(it.dataDir, "member"), { recursive: true });
    unpackFolder(folders[name], it.dataDir);
    return it;
  };

  test("is converted if no client has used that API", async () => {
    const it = directoryWith("unused");
    await it.convert();
    expect((await it.converted()).now).toHaveLength(8);
  });

  test("is refused without a change if it has v2 keys, until the operator drops them", async () => {
    const it = directoryWith("used");
    const before = hashesIn(it.dataDir);
    await expect(it.convert()).rejects.toThrow("--v2-deprecation=write-only-drop-data");
    expect(hashesIn(it.dataDir)).toEqual(before);
    await it.convert(undefined, { dropsV2Keys: true });
    expect((await it.converted()).now).toHaveLength(8);
  });

  test.for(["prepared", "retired"])(
    "is not refused at the stage %s, when other members may have retired etcd",
    async (stage) => {
      const it = directoryWith("used");
      const interrupted = it.convert(abortsAt(it, stage), { dropsV2Keys: true });
      await expect(interrupted).rejects.toThrow("stopped");
      await it.convert();
      expect((await it.converted()).now).toHaveLength(8);
    },
  );
});

test("a damaged log is refused", async () => {
  const it = directoryOf("3.7", "stopped");
  const [file = ""] = globSync(join(it.dataDir, "member/wal/*.wal"));
  writeFileSync(file, readFileSync(file, "latin1").replace("again", "AGAIN"), "latin1");
  await expect(it.convert()).rejects.toThrow("it is damaged (the checksum of a record is wrong)");
});

test.skipIf(!hasFlock)("a locked database is refused", async () => {
  const it = directoryOf("3.7", "stopped");
  const fd = openSync(it.database, "r");
  onTestFinished(() => closeSync(fd));
  spawnSync("flock", ["3"], { stdio: ["ignore", "ignore", "ignore", fd] });
  await expect(it.convert()).rejects.toThrow("etcd is still running");
});
