/** Tests the combinations of backup methods and restore sources. */
import { execFile } from "node:child_process";
import { mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Readable } from "node:stream";
import { buffer } from "node:stream/consumers";
import { promisify } from "node:util";
import { ListMultipartUploadsCommand } from "@aws-sdk/client-s3";
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from "vitest";
import { Maintenance } from "../../src/etcd/proto/etcd_pb.ts";
import type { KvStore } from "../../src/core/kv/store.ts";
import type { NodeId } from "../../src/core/raft/types.ts";
import { openTarget } from "../../src/backup/targets/open-target.ts";
import { backupName } from "../../src/backup/targets/target.ts";
import { readBackup } from "../../src/backup/reading/read-backup.ts";
import { restore } from "../../src/server/offline/restore.ts";
import { PROGRAM, printed, quorate } from "../cli/run.ts";
import { RpcClient } from "../etcd/api/rpc-client.ts";
import { contentsOf } from "../server/bootstrap/data-dirs.ts";
import { keyFor } from "../service/lab.ts";
import { sampled } from "../support/sized.ts";
import { call, get, put } from "../support/client.ts";
import { Cluster, type Member } from "../support/cluster.ts";
import { BUCKET, S3_ENV, type S3Server, s3Missing, startS3 } from "../support/s3-server.ts";
import { until } from "../support/until.ts";

let cluster: Cluster;
let source: Member;
let s3: S3Server | null = null;
let count = 0;

beforeAll(async () => {
  for (const [name, value] of Object.entries(S3_ENV)) vi.stubEnv(name, value);
  const starting = s3Missing === null ? startS3() : null;
  cluster = await Cluster.start({ size: 1 });
  s3 = await starting;
  source = cluster.member("n1");
  // The backups made by earlier releases contain the same three writes.
  await put(source, "color", "red");
  await put(source, "color", "blue");
  const body = { value: "for an hour" };
  await call(`${source.url}/v1/kv/leased?ttl=3600`, { method: "PUT", body });
});

afterAll(async () => {
  await s3?.stop();
  await cluster[Symbol.asyncDispose]();
});

const newFolder = () => mkdtempSync(join(cluster.folder, "place-"));
const inS3 = (path: string) => `s3://${BUCKET}/${path}?endpoint=${s3?.url}`;
const { signal } = new AbortController();

async function store(place: string, name: string, bytes: Buffer): Promise<void> {
  await (await openTarget(place)).write(name, Readable.from([bytes]), signal);
}

/** Restarts the source with scheduled backups. Returns a backup once an older one is pruned. */
async function scheduled(place: string): Promise<Buffer> {
  await source.stop();
  const process = source.start({ "backup-to": place, "backup-every": "1s", "backup-keep": 1 });
  const made = () => process.messages("info").filter((line) => line.startsWith("backup to "));
  const target = await openTarget(place);
  await until("two backups were made", () => made().length >= 2);
  return until("only one backup is left", async () => {
    const [only, ...others] = await target.list();
    if (only === undefined || others.length > 0) return null;
    // The next backup may replace it meanwhile.
    return target
      .read(only.name)
      .then(buffer)
      .catch(() => null);
  });
}

function released(name: string): () => Promise<Buffer> {
  return async () => readFileSync(join(import.meta.dirname, "../golden/backups", name));
}

const MAKERS: Readonly<Record<string, () => Promise<Buffer>>> = {
  async "the CLI into a file"() {
    const file = join(newFolder(), "backup");
    printed(await quorate(["backup", file, "--endpoints", source.url]));
    return readFileSync(file);
  },
  async "the CLI on standard output"() {
    const args = [PROGRAM, "backup", "-", "--endpoints", source.url];
    return (await promisify(execFile)(process.execPath, args, { encoding: "buffer" })).stdout;
  },
  async "the HTTP API"() {
    return Buffer.from(await (await fetch(`${source.url}/v1/admin/backup`)).arrayBuffer());
  },
  async "the gRPC API"() {
    const client = new RpcClient(source.url);
    const snapshot = client.open(Maintenance.method.snapshot).send({});
    snapshot.stream.end();
    await snapshot.ended();
    client.close();
    return Buffer.concat(snapshot.received.map(({ blob }) => blob));
  },
  async "the JSON gateway"() {
    const response = await fetch(`${source.url}/v3/maintenance/snapshot`, { method: "POST" });
    const blobs = (await response.text()).matchAll(/"blob":"(.*?)"/g);
    return Buffer.concat([...blobs].map(([, blob = ""]) => Buffer.from(blob, "base64")));
  },
  "the backup schedule in a folder": () => scheduled(newFolder()),
  "the backup schedule in S3": () => scheduled(inS3("of/n1")),
  "release 9d620b3": released("9d620b3.backup"),
  "release 1bccba5": released("1bccba5.backup"),
  "release 1bccba5 through etcdctl": released("1bccba5-etcdctl.backup"),
};

/** Each stores the backup in one kind of source, and returns the `quorate restore` argument. */
const READERS: Readonly<Record<string, (bytes: Buffer) => Promise<string>>> = {
  async "a file"(bytes) {
    const file = join(newFolder(), "backup");
    writeFileSync(file, bytes);
    return file;
  },
  async "standard input"(bytes) {
    // One byte per chunk, so that the input is split at every boundary of the format.
    const input = Readable.from([...bytes].map((byte) => Buffer.of(byte)));
    const stdin = vi.spyOn(process, "stdin", "get").mockReturnValue(input as typeof process.stdin);
    onTestFinished(() => stdin.mockRestore());
    return "-";
  },
  async "a folder"(bytes) {
    const place = newFolder();
    await store(place, backupName("abcd", 0), bytes);
    return place;
  },
  async "a prefix in S3"(bytes) {
    const place = inS3(`prefix ${count++}`);
    await store(place, backupName("abcd", 0), bytes);
    return place;
  },
  async "an object in S3"(bytes) {
    const name = `night-${count++}.db`;
    await store(inS3("by-hand"), name, bytes);
    return inS3(`by-hand/${name}`);
  },
};

/** The state of a restored node after it has applied its log. */
async function restored(from: string, keepRevisions: boolean): Promise<KvStore> {
  const dataDir = newFolder();
  const name = "n1" as NodeId;
  const config = { name, dataDir, peerUrl: "http://127.0.0.1:5001", initialCluster: null };
  await restore(from, config, { keepRevisions });
  const { saved, snapshotName } = await contentsOf(dataDir);
  const state = (await readBackup(join(dataDir, snapshotName ?? ""))).store;
  for (const { data, time } of saved.entries) state.apply(data, time);
  return state;
}

const lacksS3 = (way: string) => way.includes("S3") && s3Missing !== null;

for (const [at, [maker, make]] of Object.entries(MAKERS).entries()) {
  describe.skipIf(lacksS3(maker))(`a backup made by ${maker}`, () => {
    let bytes: Buffer;
    beforeAll(async () => {
      bytes = await make();
    });

    for (const [reader, place] of sampled(Object.entries(READERS), 3, at)) {
      test.skipIf(lacksS3(reader))(`restores from ${reader}`, async () => {
        const kept = await restored(await place(bytes), true);
        const bumped = await restored(await place(bytes), false);
        for (const state of [kept, bumped]) {
          const values = ["color", "leased"].map((key) => state.get(keyFor(key))?.value ?? []);
          expect(values.map((value) => String(Buffer.from(value)))).toEqual([
            "blue",
            "for an hour",
          ]);
          expect([state.liveKeys, state.leases.size]).toEqual([2, 1]);
        }
        const red = (kept.get(keyFor("color"))?.modRevision ?? 0) - 1;
        expect(kept.revision).toBe(red + 2);
        expect(kept.problemAt(red)).not.toBe("REVISION_COMPACTED");
        expect(bumped.problemAt(red)).toBe("REVISION_COMPACTED");
        expect(bumped.revision).toBeGreaterThan(1e12);
        expect(bumped.revision).toBeLessThan(1e14);
      });
    }
  });
}

test("a node starts from a backup of version 0.1, with its revisions and history", async () => {
  const fresh = await Cluster.start({ size: 1, stopped: true });
  onTestFinished(() => fresh[Symbol.asyncDispose]());
  const member = fresh.member("n1");
  const flags = ["--data-dir", member.dataDir, "--initial-cluster", fresh.initialCluster];
  const input = await released("9d620b3.backup")();
  const args = ["restore", "-", "--keep-revisions", "--name", "n1", ...flags];
  const revision = Number(printed(await quorate(args, { input }))["revision"]);
  member.start();
  await fresh.ready();
  expect(await get(member, "color")).toBe("blue");
  const past = await call(`${member.url}/v1/kv/color?revision=${revision - 2}`);
  expect(past.body).toMatchObject({ value: "red" });
  const { headers } = await put(member, "color", "green");
  expect(Number(headers["quorate-revision"])).toBe(revision + 1);
});

test.skipIf(s3Missing)("a multipart upload to S3 needs no permission to list uploads", async () => {
  const uploads = s3?.clientOf("quorate").send(new ListMultipartUploadsCommand({ Bucket: BUCKET }));
  await expect(uploads).rejects.toMatchObject({ name: "AccessDenied" });
  const bytes = Buffer.alloc(9_000_000, "0123456");
  await store(inS3("large"), "backup", bytes);
  const read = await (await openTarget(inS3("large"))).read("backup").then(buffer);
  expect(read.equals(bytes)).toBe(true);
});
