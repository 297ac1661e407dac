/** Reads the membership from files written by real etcd: see make-membership-fixtures.ts. */
import { globSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { brotliDecompressSync } from "node:zlib";
import { describe, expect, test } from "vitest";
import { BoltReader } from "../../../src/etcd/files/bolt-reader.ts";
import { etcdPathsOf, readCluster } from "../../../src/etcd/files/data-dir.ts";
import { EtcdDatabase } from "../../../src/etcd/files/database.ts";
import { decodeRaftSnapshot } from "../../../src/etcd/files/member-records.ts";
import { type Membership, MembershipLog } from "../../../src/etcd/files/membership.ts";
import { encodeFields } from "./encode-fields.ts";
import { Entry, type WalRecord, walRecords } from "../../../src/etcd/files/wal.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { finish, sourceOf, unpackFolder } from "./fixtures.ts";

const file = join(import.meta.dirname, "fixtures/membership.json.br");
const stages: Record<string, { files: Record<string, string>; members: string[] }> = JSON.parse(
  brotliDecompressSync(readFileSync(file)).toString(),
);

function directoryOf(stage: string, isPurged = false) {
  const dataDir = temporaryFolder();
  const { files, members } = stages[stage] as (typeof stages)[string];
  unpackFolder(files, dataDir);
  const paths = etcdPathsOf(dataDir, null);
  const log = new MembershipLog({
    bolt: new BoltReader(sourceOf(readFileSync(paths.database))),
    readSnapshot({ index }) {
      const [path] = globSync(
        join(dataDir, `member/snap/*-${index.toString(16).padStart(16, "0")}.snap`),
      );
      return path === undefined ? null : decodeRaftSnapshot(readFileSync(path));
    },
  });
  const wal = globSync(join(paths.wal, "*.wal")).map((path) => sourceOf(readFileSync(path)));
  const all = [...walRecords(wal)];
  const newest = all.findLast((record) => record.type === "snapshot")?.index ?? 0;
  const kept = all.filter((record) => !isPurged || !("index" in record) || record.index >= newest);
  const records = [...log.collect(kept)];
  const indexes = records.flatMap((record) => (record.type === "entry" ? [record.index] : []));
  return {
    paths,
    log,
    indexes,
    listed: members,
    snapFiles: globSync(join(dataDir, "member/snap/*.snap")),
  };
}

function linesOf({ members }: Membership): string[] {
  const lines = members.map(({ id, name, isLearner, peerUrls, clientUrls }) => {
    const role = isLearner ? "learner" : "voter";
    return `${id} ${name} ${role} ${peerUrls.toSorted().join()} ${clientUrls.join()}`;
  });
  return lines.toSorted();
}

function rolesOf({ members }: Membership): string {
  const roles = members.map(({ id, isLearner }) => `${id}${isLearner ? " (learner)" : ""}`);
  return roles.join(", ");
}

test.for(Object.keys(stages))("the parsed members match etcd's member list: %s", (stage) => {
  const { paths, listed } = directoryOf(stage);
  const database = finish(EtcdDatabase.read(sourceOf(readFileSync(paths.database))));
  expect(linesOf(finish(readCluster(paths, database)))).toEqual(listed);
});

test.for(["", ", with snapshots"])("removed members are reported%s", (suffix) => {
  const { removed } = directoryOf(`3.5, shrunk${suffix}`).log.at(Infinity);
  const gone = stages[`3.5, grown${suffix}`]?.members.filter((line) => / m[01] /.test(line));
  expect(removed.map(String).toSorted()).toEqual(gone?.map((line) => line.split(" ")[0]));
});

test("the membership can be derived at each index", () => {
  const { log, indexes } = directoryOf("3.5, grown");
  const counts = indexes.map((index) => {
    const { members } = log.at(index);
    const learners = members.filter(({ isLearner }) => isLearner).length;
    return `${members.length - learners}+${learners}`;
  });
  expect([...new Set(counts)]).toEqual(["1+0", "1+1", "2+0", "3+0", "3+1"]);
});

test.for(["3.4", "3.5", "3.7"])(
  "the WAL of etcd %s is readable after it was purged up to a snapshot",
  (version) => {
    const { log, listed, indexes } = directoryOf(`${version}, grown, with snapshots`, true);
    expect(indexes).not.toContain(1);
    expect(linesOf(log.at(Infinity))).toEqual(listed);
  },
);

test("without its .snap file, the membership comes from the WAL, except in etcd 3.4", () => {
  const [current, old] = ["3.7", "3.4"].map((version) => {
    const directory = directoryOf(`${version}, grown, with snapshots`);
    for (const path of directory.snapFiles) rmSync(path);
    return directory;
  });
  expect(current && linesOf(current.log.at(Infinity))).toEqual(current?.listed);
  expect(() => old?.log.at(Infinity)).toThrow(/the \.snap file of entry \d+ is missing/);
});

test("a damaged .snap file is refused", () => {
  const { log, snapFiles } = directoryOf("3.5, grown, with snapshots");
  for (const path of snapFiles) {
    writeFileSync(path, readFileSync(path, "latin1").replace("127.0.0.1", "127.0.0.2"), "latin1");
  }
  expect(() => log.at(Infinity)).toThrow("the checksum of a .snap file is wrong");
});

describe("in a synthetic log", () => {
  const TYPES = { add: 0, promote: 0, remove: 1, update: 2, learner: 3 };
  type Change = [index: number, type: keyof typeof TYPES, id: number];

  /** `stored` is the content of the database, by "bucket/key". */
  function rolesAfter(changes: Change[], stored: Record<string, string> = {}): string {
    const get = (bucket: string, key: string) => {
      const value = stored[`${bucket}/${key}`];
      return value === undefined ? null : Buffer.from(value, "latin1");
    };
    const entries = changes.map(([index, type, id]): WalRecord => {
      const json = JSON.stringify({ peerURLs: [`http://m${id}`], isPromote: type === "promote" });
      const data = encodeFields([
        [2, TYPES[type]],
        [3, id],
        [4, json],
      ]);
      return { type: "entry", kind: Entry.memberChange, index, data };
    });
    const first: WalRecord = { type: "snapshot", index: 0, term: 0, voters: [], learners: [] };
    const log = new MembershipLog({ bolt: { get }, readSnapshot: () => null });
    Array.from(log.collect([first, ...entries]));
    return rolesOf(log.at(Infinity));
  }
  const withLearner: Change[] = [
    [1, "add", 1],
    [2, "learner", 2],
  ];

  test("membership entries overwritten by a later leader are ignored", () => {
    expect(rolesAfter([...withLearner, [3, "promote", 2], [2, "add", 3]])).toBe("1, 3");
  });

  test("a removed member id cannot be added again", () => {
    expect(rolesAfter([...withLearner, [3, "remove", 2], [4, "add", 2]])).toBe("1");
  });

  test("a second learner in the log counts as a member only if the database lists it", () => {
    const changes: Change[] = [...withLearner, [3, "learner", 3]];
    expect(rolesAfter(changes)).toBe("1, 2 (learner)");
    const stored = { "members/3": '{"isLearner":true}' };
    expect(rolesAfter(changes, stored)).toBe("1, 2 (learner), 3 (learner)");
  });

  test("a member that was rejected as a learner and then added as a voter is a voter", () => {
    const changes: Change[] = [...withLearner, [3, "learner", 3], [4, "add", 3]];
    expect(rolesAfter(changes, { "members/3": "{}" })).toBe("1, 2 (learner), 3");
  });

  test("the stored ConfState decides whether promoting an updated learner took effect", () => {
    const changes: Change[] = [...withLearner, [3, "update", 2], [4, "promote", 2]];
    const applied = { "meta/consistent_index": "\0\0\0\0\0\0\0\x04" };
    expect(rolesAfter(changes, applied)).toBe("1, 2 (learner)");
    expect(rolesAfter(changes, { ...applied, "meta/confState": '{"voters":[1,2]}' })).toBe("1, 2");
  });
});
