/** This version reads the data directories of every release. See docs/STORAGE.md. */
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import about from "../../package.json" with { type: "json" };
import { must } from "../../src/lib/assert.ts";
import { Prng } from "../support/prng.ts";
import { type KvResult, KvStore } from "../../src/core/kv/store.ts";
import { PeerRegistry, readIdentity } from "../../src/core/driver/identity.ts";
import { nodeClock } from "../../src/lib/clock.nodejs.ts";
import { type OpenNode, openNode } from "../../src/core/driver/open-node.ts";
import type { Transport } from "../../src/core/driver/interfaces.ts";
import { waitUntilDurable, withLockedDisk } from "../../src/server/bootstrap/offline-disk.ts";
import {
  logLimits,
  raftOptions,
  SEGMENT_BYTES_MAX,
  snapshotLimits,
} from "../../src/server/config/sizing.ts";
import { memberOf } from "../../src/core/raft/membership.ts";
import { ContentHash } from "../../src/service/content-hash.nodejs.ts";
import type { Disk } from "../../src/core/storage/disk.ts";
import { openStorage } from "../../src/core/storage/open.ts";
import { StorageError } from "../../src/core/storage/storage-error.ts";
import { call } from "../support/client.ts";
import { callWithRetry } from "../support/retry.ts";
import { until } from "../support/until.ts";
import { contentsOf, type Expected, readExpected, REPEATED } from "./contents.ts";
import { clientUrl, GoldenNodes, KEPT } from "./nodes.ts";
import { recordedBy, RELEASES } from "./releases.ts";
import { textOf } from "../docs/manual.ts";
import { configWith } from "../server/config/configuration.ts";

const DIRECTORY_BYTES_MAX = 200_000;
const versions = readdirSync(import.meta.dirname).filter((name) => /^v\d+\.\d+$/.test(name));

function expectedOf(version: string): Expected {
  return readExpected(readFileSync(join(import.meta.dirname, version, "expected.json"), "utf8"));
}

/** Makes a writable copy of a version's directories, which is removed after the test. */
function copyOf(version: string): string {
  const folder = mkdtempSync(join(tmpdir(), "quorate-golden-"));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  cpSync(join(import.meta.dirname, version), folder, { recursive: true });
  return folder;
}

/** A transport that drops all messages, because only the stored data is under test. */
const silent: Transport = { send: () => {}, sendSnapshot: () => {} };

function open(disk: Disk, store: KvStore): Promise<OpenNode<KvResult>> {
  const identity = must(readIdentity(disk), "the identity file is missing");
  const config = configWith({ name: identity.id });
  const limits = logLimits(config, () => Number.MAX_SAFE_INTEGER);
  return new Promise((resolve, reject) => {
    const options = {
      raft: raftOptions(config, identity.bootstrap, limits),
      random: new Prng("golden"),
      snapshots: snapshotLimits(config, limits),
      segmentBytesMax: SEGMENT_BYTES_MAX,
      recoveringAs: null,
      disk,
      runtime: nodeClock,
      transport: silent,
      machine: store,
      onChange: () => {},
      onConfiguration: () => {},
      onSnapshot: () => {},
    };
    openNode(options, (opened) => {
      if (opened instanceof StorageError) reject(opened);
      else resolve(opened);
    });
  });
}

function hashOf(store: KvStore): string {
  const hash = new ContentHash();
  const slices = store.readAll(store.revision, (page) => hash.add(page));
  while (slices.next().done !== true);
  return hash.finish();
}

/** The data of a release needs its final commit, so the next release records it. */
const earlierReleases = [...textOf("CHANGELOG.md").matchAll(/^## (\d+\.\d+\.\d+)$/gm)]
  .map(([, version]) => version)
  .filter((version) => version !== about.version);

test.each(earlierReleases)("the golden data of %s has been recorded", (version) => {
  const advice = "see the steps of a release in CONTRIBUTING.md";
  expect(versions, advice).toContain(`v${version.replace(/\.\d+$/, "")}`);
  const release = RELEASES.find((each) => each.version === version);
  expect(release && recordedBy(release.commit), advice).toBeDefined();
});

describe.each(versions)("the data directories written by %s", (version) => {
  const { digest, ...expected } = expectedOf(version);

  test.each(KEPT)("%s is small, has a snapshot, and holds only data files", (name) => {
    const folder = join(import.meta.dirname, version, name);
    const files = readdirSync(folder);
    expect(files.some((file) => file.endsWith(".snap"))).toBe(true);
    expect(
      files.filter(
        (file) => !/^((identity|peers)\.json|joining\.txt|.*\.(log|snap|mark))$/.test(file),
      ),
    ).toEqual([]);
    const sizes = files.map((file) => statSync(join(folder, file)).size);
    expect(sizes.reduce((sum, size) => sum + size)).toBeLessThan(DIRECTORY_BYTES_MAX);
  });

  test.each(KEPT)("%s opens without peers and replays to the recorded state", async (name) => {
    await withLockedDisk(join(copyOf(version), name), async (disk) => {
      const store = new KvStore();
      const { raft, notes } = await open(disk, store);
      // Without a leader the log is never committed, so read it again and apply it here.
      const { saved, wal } = openStorage(disk, { segmentBytesMax: SEGMENT_BYTES_MAX });
      await waitUntilDurable((done) => wal.write(null, done));
      const snapshot = must(saved.snapshot, "the snapshot is missing");
      const behind = [...saved.entries].filter(({ index }) => index > snapshot.index);
      // Entries after the snapshot ensure that the log format is tested too.
      expect(behind.length).toBeGreaterThan(3);
      expect(store.revision).toBeLessThan(expected.revision);
      for (const { kind, data, time } of behind) if (kind === "command") store.apply(data, time);
      expect(notes).toEqual([]);
      expect(store.digestAt(digest.commands)).toBe(digest.chain);
      expect(store.revision).toBe(expected.revision);
      expect(store.compactRevision).toBe(expected.compact_revision);
      expect(hashOf(store)).toBe(expected.hash);
      expect(store.liveKeys).toBe(expected.keys.length);
      const { configuration } = raft.status(nodeClock.now());
      expect(configuration.voters).toEqual(expected.members.map((member) => member.name));
      for (const { name: id, peer_url: peerUrl, incarnation, since } of expected.members) {
        expect(memberOf(configuration, id as never)).toMatchObject({
          peerUrl,
          incarnation,
          epoch: since,
        });
      }
      const others = KEPT.filter((other) => other !== name);
      const book = new PeerRegistry(disk);
      expect(others.filter((other) => book.incarnationOf(other as never) === null)).toEqual([]);
    });
  });

  test.each([
    ["all members", KEPT],
    ["one member down", KEPT.filter((name) => name !== "n3")],
  ])("a cluster with %s serves the recorded data, and accepts writes", async (_, first) => {
    const nodes = new GoldenNodes(copyOf(version));
    onTestFinished(() => nodes.kill());
    for (const name of first) nodes.start(name);
    await nodes.ready();
    for (const name of first) {
      const isThere = async () => {
        const { body } = await call(`${clientUrl(name)}/v1/status`);
        return Number(body["revision"]) >= expected.revision;
      };
      await until(`${name} has applied its log`, isThere);
      const found = await contentsOf(clientUrl(name), expected.past);
      expect({ ...found, version: expected.version }).toEqual(expected);
    }
    // An election may interrupt a write. With its idempotency key, it is still applied only once.
    const again = await callWithRetry([{ url: clientUrl("n4") }], REPEATED.path, {
      method: "POST",
      body: { by: REPEATED.by },
      headers: { "idempotency-key": REPEATED.key },
    });
    expect(again.headers["idempotency-replayed"]).toBe("true");
    expect(again.body["value"]).toBe(REPEATED.by);
    const written = await callWithRetry([{ url: clientUrl("n1") }], "/v1/kv/new", {
      method: "PUT",
      body: { value: "v" },
      headers: { "idempotency-key": "new" },
    });
    expect(written.body["mod_revision"]).toBe(expected.revision + 1);
    // Prefix quotas and the times of revisions need a later format than the oldest data has.
    const quota = { method: "PUT", body: { prefix: "new/", max_keys: 5 } };
    expect((await callWithRetry([{ url: clientUrl("n4") }], "/v1/quotas", quota)).status).toBe(200);
    const time = await call(`${clientUrl("n1")}/v1/history?revision=${expected.revision + 1}`);
    expect(time.body["time"]).toEqual(expect.any(String));
    for (const name of KEPT) if (!first.includes(name)) nodes.start(name);
    await nodes.ready();
    const at = `/v1/admin/hash?consistency=stale&min_revision=${expected.revision + 1}`;
    const hashes = await Promise.all(KEPT.map((name) => call(clientUrl(name) + at)));
    expect(new Set(hashes.map(({ body }) => body["hash"])).size).toBe(1);
    expect(nodes.errorMessages()).toEqual([]);
    await nodes.stop(...KEPT);
  });
});
