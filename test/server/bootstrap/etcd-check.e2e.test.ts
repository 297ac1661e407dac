/** The check that etcd's data fits in memory, tested with a small heap limit. */
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { BoltReader } from "../../../src/etcd/files/bolt-reader.ts";
import { boltRecord, writeBolt } from "../../../src/etcd/files/bolt-writer.ts";
import { keyRecordOf } from "../../../src/etcd/files/records.ts";
import { quorate } from "../../cli/run.ts";
import { fixtureOf, sourceOf } from "../../etcd/files/fixtures.ts";
import { freePorts } from "../../support/ports.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";

const SMALL = { env: { NODE_OPTIONS: "--max-old-space-size=100" } };

/** The directory of a stopped etcd, with 80 MB of values in place of its keys. */
function largeMember() {
  const dataDir = temporaryFolder();
  fixtureOf("3.7").unpack("stopped", dataDir);
  const file = join(dataDir, "member/snap/db");
  const bolt = new BoltReader(sourceOf(readFileSync(file)));
  const copyOf = (name) => {
    return Array.from(bolt.records(name), (each) =>
      boltRecord(each.key.toString("latin1"), each.value),
    );
  };
  const buckets = new Map(bolt.bucketNames.map((name) => [name, () => copyOf(name)]));
  const stored = new Uint8Array(1e6);
  const puts = Array.from({ length: 80 }, (_, at) => {
    const origin = { version: 1, createRevision: 1_000 + at, modRevision: 1_000 + at };
    return keyRecordOf({ key: `k${at}`, stored, prev: null, ...origin }, 0);
  });
  buckets.set("key", () => puts);
  const bytes = Buffer.concat(Array.from(writeBolt(buckets), (pages) => Buffer.from(pages)));
  writeFileSync(file, bytes);
  return { dataDir, file, bytes };
}

test("inspect and startup refuse data too large for memory, and change no file", async () => {
  const { dataDir, file, bytes } = largeMember();
  const message = /77 MiB of data need 193 MiB of memory.*--max-old-space-size=193/;
  expect(await quorate(["inspect", file])).toMatchObject({ code: 0 });
  const inspected = await quorate(["inspect", file], SMALL);
  expect(inspected.code).toBe(1);
  expect(JSON.parse(inspected.stdout).problem).toMatch(message);

  const [client, peer] = (await freePorts(2)).map((port) => `http://127.0.0.1:${port}`);
  const urls = [`--listen-client-urls=${client}`, `--advertise-client-urls=${client}`];
  const flags = ["--name=m0", `--data-dir=${dataDir}`, ...urls, `--listen-peer-urls=${peer}`];
  const started = await quorate(["etcd", ...flags], SMALL);
  expect(started.code).not.toBe(0);
  expect(started.stderr).toMatch(message);
  expect(readFileSync(file).equals(bytes)).toBe(true);
  expect(existsSync(join(dataDir, "member/etcd"))).toBe(false);
});
