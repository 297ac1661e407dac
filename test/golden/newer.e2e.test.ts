/**
 * Data from a newer version is always rejected with a clear one-line error. It is never skipped. It
 * is also never treated as corruption, which a node would discard and fetch again.
 */
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import { AssertionError, must } from "../../src/lib/assert.ts";
import { ByteWriter, byteStringToBytes, NewerFormatError } from "../../src/lib/bytes.ts";
import { crc32c } from "../../src/lib/crc32c.ts";
import { Prng } from "../support/prng.ts";
import { decodeCommand } from "../../src/core/kv/commands/command.ts";
import { FORMAT } from "../../src/core/kv/format.ts";
import { FORMAT_8 } from "../../src/core/kv/snapshot/writer.ts";
import { KvStore } from "../../src/core/kv/store.ts";
import {
  type NodeIdentity,
  PeerRegistry,
  readIdentity,
  writeIdentity,
} from "../../src/core/driver/identity.ts";
import { nodeClock } from "../../src/lib/clock.nodejs.ts";
import { openOrRepair } from "../../src/core/driver/repair.ts";
import { readBackup } from "../../src/backup/reading/read-backup.ts";
import {
  logLimits,
  raftOptions,
  SEGMENT_BYTES_MAX,
  snapshotLimits,
} from "../../src/server/config/sizing.ts";
import { waitUntilDurable, withLockedDisk } from "../../src/server/bootstrap/offline-disk.ts";
import { recover } from "../../src/server/offline/recover.ts";
import { type Entry, type EntryKind, makeEntry } from "../../src/core/raft/entry.ts";
import {
  decodeConfiguration,
  encodeConfiguration,
  initialConfiguration,
} from "../../src/core/raft/membership.ts";
import { asIndex, asTerm, type ClusterTime, type NodeId } from "../../src/core/raft/types.ts";
import { readBatch } from "../../src/core/storage/batch.ts";
import { encodeBatch } from "../core/storage/encode-batch.ts";
import type { Disk } from "../../src/core/storage/disk.ts";
import { openStorage } from "../../src/core/storage/open.ts";
import { SnapshotScanner } from "../../src/core/storage/snapshot-format.ts";
import { DamageError, StorageError } from "../../src/core/storage/storage-error.ts";
import { decodeMessages, encodeMessages } from "../../src/net/peer/wire/codec.ts";
import { checkAddress, identityHeaders } from "../../src/net/peer/wire/identity.ts";
import { serve } from "../support/cluster.ts";
import { freePorts } from "../support/ports.ts";
import { appendOf, n1, n2 } from "../net/peer/arbitrary.ts";
import { configWith } from "../server/config/configuration.ts";

const UPGRADE = /^[\x20-\x7e]+ is from a newer version of Quorate: upgrade this node$/;
const NEWER_COMMAND = Uint8Array.of(1, 99);
const configuration = initialConfiguration(
  new Map(["n1", "n2", "n3"].map((id) => [id as NodeId, `http://${id}.test`])),
);
const identity: NodeIdentity = {
  cluster: "c",
  id: n1,
  incarnation: "first",
  joined: true,
  since: 0,
  voters: 3,
  bootstrap: configuration,
};

function entryOf(kind: EntryKind, data: Uint8Array, index = 1): Entry {
  const time = 0 as ClusterTime;
  return makeEntry({ index: asIndex(index), term: asTerm(1), time, kind, data });
}

/** An entry with a kind that only a newer version knows. */
function entryOfKind4(): Entry {
  const entry = entryOf("noop", new Uint8Array());
  entry.bytes[8] = 4;
  const view = new DataView(entry.bytes.buffer, entry.bytes.byteOffset);
  view.setUint32(0, crc32c(entry.bytes.subarray(4)));
  return entry;
}

/** A configuration in a newer format. */
function configurationOfFormat4(): Uint8Array {
  const bytes = encodeConfiguration(configuration);
  bytes[0] = 4;
  return bytes;
}

/** The header of a state in the next format. */
const NEWER_STATE = Uint8Array.of(1, FORMAT_8 + 1, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0);

describe("decoding data from a newer version", () => {
  test.each<[string, () => unknown]>([
    ["a command in a newer format", () => decodeCommand(Uint8Array.of(FORMAT + 1, 3, 1))],
    ["a command with an unknown op", () => decodeCommand(Uint8Array.of(2, 99))],
    ["a command with unknown flags", () => decodeCommand(Uint8Array.of(1, 2, 2, 0, 1, 0x6b))],
    ["an unknown condition", () => decodeCommand(Uint8Array.of(1, 2, 0, 1, 6, 1, 0x6b))],
    ["an unknown operation in a transaction", () => decodeCommand(Uint8Array.of(1, 4, 0, 1, 6, 0))],
    ["a configuration in a newer format", () => decodeConfiguration(configurationOfFormat4())],
    ["a state in a newer format", () => new KvStore().restorer().feed(NEWER_STATE)],
    [
      "an entry of an unknown kind, from a peer",
      () => {
        const body = encodeMessages([{ ...appendOf(1, []), entries: [entryOfKind4()] } as never]);
        return decodeMessages(body, { from: n1, to: n2 });
      },
    ],
  ])("rejects %s with an upgrade error", (_what, read) => {
    expect(read).toThrow(NewerFormatError);
    expect(read).toThrow(UPGRADE);
  });

  test("reports an unknown entry kind in the log as newer data, not as corruption", () => {
    const place = { segment: 1, offset: 0, chain: 0 };
    const nothing = { hardState: null, position: null, reset: null };
    const { bytes } = encodeBatch({ ...nothing, entries: [entryOfKind4()] }, place);
    const read = readBatch(bytes, place);
    expect(read).toMatchObject({ kind: "newer", what: expect.stringMatching(UPGRADE) });
  });

  test("rejects a newer peer protocol version", () => {
    const self = { ...identity, start: 0, epoch: 0, peerUrl: "http://n1.test" };
    const speaker = { ...self, id: n2, incarnation: "second", peerUrl: "http://n2.test" };
    const headers = identityHeaders(speaker, n1, null);
    expect(checkAddress(self, headers)).toMatchObject({ from: n2 });
    expect(checkAddress(self, { ...headers, "quorate-protocol": "2" })).toEqual({
      code: "PROTOCOL_MISMATCH",
      text: "speaks peer protocol 1, not 2: upgrade the older node",
    });
  });

  test("rejects a snapshot or backup with an unknown version number", async () => {
    const header = new ByteWriter();
    for (const word of [0x51534e50, 2, 0, 0]) header.u32(word);
    const line = /version 2 of snapshots, not 1: damaged, or from another version of Quorate/;
    expect(() => new SnapshotScanner().push(header.finish())).toThrow(line);
    const file = join(temporaryFolder(), "backup");
    writeFileSync(file, header.finish());
    await expect(readBackup(file)).rejects.toThrow(line);
  });
});

function temporaryFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), "quorate-newer-"));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  return folder;
}

/** The names and exact contents of the folder's files. */
function filesIn(folder: string): readonly (readonly [string, string])[] {
  const names = readdirSync(folder).filter((name) => !name.startsWith("lock-"));
  return names.sort().map((name) => [name, readFileSync(join(folder, name)).toString("hex")]);
}

/** Rewrites a JSON file with changed fields and a valid checksum. */
function addField(folder: string, file: string, change: (value: never) => unknown): void {
  const path = join(folder, file);
  const { checksum: _, ...value } = JSON.parse(readFileSync(path, "utf8")) as Record<string, never>;
  const changed = change(value as never) as Record<string, unknown>;
  const checksum = crc32c(byteStringToBytes(JSON.stringify(changed)));
  writeFileSync(path, JSON.stringify({ ...changed, checksum }));
}

/** Creates the directory of one of three members, so that repair from peers would be possible. */
async function memberIn(folder: string, write: (disk: Disk) => Promise<void>): Promise<void> {
  await withLockedDisk(folder, async (disk) => {
    await write(disk);
    const peers = new PeerRegistry(disk);
    await waitUntilDurable((done) =>
      peers.record(n2, { incarnation: "x", since: 0, start: 0 }, done),
    );
    await waitUntilDurable((done) => writeIdentity(disk, identity, done));
  });
}

function append(entry: Entry) {
  return async (disk: Disk): Promise<void> => {
    const { wal } = openStorage(disk, { segmentBytesMax: SEGMENT_BYTES_MAX });
    const hardState = { term: asTerm(1), vote: null };
    await waitUntilDurable((done) => {
      wal.write({ number: 1, hardState, reset: null, entries: [entry] }, done);
    });
  };
}

/** Writes a snapshot with a newer state format, and a log that starts after it. */
async function newerState(disk: Disk): Promise<void> {
  const { snapshots, wal } = openStorage(disk, { segmentBytesMax: SEGMENT_BYTES_MAX });
  const place = { index: asIndex(1), term: asTerm(1) };
  const meta = { ...place, time: 0 as ClusterTime, configuration };
  await waitUntilDurable((done) => {
    snapshots.save({ meta, chunks: [NEWER_STATE].values() }, () => done());
  });
  const hardState = { term: asTerm(1), vote: null };
  await waitUntilDurable((done) => {
    wal.write({ number: 1, hardState, reset: meta, entries: [] }, done);
  });
}

/** Opens the directory as the server does, and returns the resulting error. */
function openError(folder: string): Promise<Error> {
  return withLockedDisk(folder, async (disk) => {
    const config = configWith({ name: n1 });
    const limits = logLimits(config, () => Number.MAX_SAFE_INTEGER);
    const opened = await new Promise((resolve) => {
      const found = must(readIdentity(disk), "the identity file is missing");
      new PeerRegistry(disk).incarnationOf(n2);
      const options = {
        identity: found,
        newIncarnation: () => "another",
        raft: raftOptions(config, found.bootstrap, limits),
        random: new Prng("newer"),
        snapshots: snapshotLimits(config, limits),
        segmentBytesMax: SEGMENT_BYTES_MAX,
        disk,
        runtime: nodeClock,
        transport: { send: () => {}, sendSnapshot: () => {} },
        machine: new KvStore(),
        onChange: () => {},
        onConfiguration: () => {},
        onSnapshot: () => {},
      };
      openOrRepair(options, resolve);
    });
    throw opened instanceof Error ? opened : new Error("opening did not fail");
  }).catch((error: unknown) => error as Error);
}

describe("a data directory from a newer version is rejected and left unchanged", () => {
  const noop = append(entryOf("noop", new Uint8Array()));
  const nothing = (): void => {};
  test.each<[string, (disk: Disk) => Promise<void>, (folder: string) => void]>([
    [
      "an identity file with an unknown field",
      noop,
      (folder) => addField(folder, "identity.json", (value: object) => ({ ...value, format: 2 })),
    ],
    [
      "a peer record with an unknown field",
      noop,
      (folder) => addField(folder, "peers.json", () => ({ n2: { ...peer, zone: "z" } })),
    ],
    [
      "initial members in a newer format",
      noop,
      (folder) =>
        addField(folder, "identity.json", (value: object) => {
          return { ...value, members: Buffer.from(configurationOfFormat4()).toString("hex") };
        }),
    ],
    ["an entry of an unknown kind", append(entryOfKind4()), nothing],
    [
      "a configuration in a newer format in the log",
      append(entryOf("config", configurationOfFormat4())),
      nothing,
    ],
    ["a snapshot whose state has a newer format", newerState, nothing],
  ])("if it has %s", async (_what, write, change) => {
    const folder = temporaryFolder();
    await memberIn(folder, write);
    change(folder);
    const before = filesIn(folder);
    const why = await openError(folder);
    expect(why).toBeInstanceOf(StorageError);
    expect(why).not.toBeInstanceOf(DamageError);
    expect(why.message).toMatch(UPGRADE);
    expect(filesIn(folder)).toEqual(before);
  });

  const peer = { incarnation: "x", since: 0 };
});

describe("a committed command from a newer version", () => {
  test("throws instead of being skipped", () => {
    const store = new KvStore();
    const apply = () => store.apply(NEWER_COMMAND, 1);
    expect(apply).toThrow(AssertionError);
    expect(apply).toThrow(
      "a command of op 99 is from a newer version of Quorate: upgrade this node",
    );
    expect(store.commands).toBe(0);
  });

  test("stops the node with a one-line upgrade error", async () => {
    const folder = temporaryFolder();
    await memberIn(folder, append(entryOf("command", NEWER_COMMAND)));
    // As the only member, the node commits the command immediately.
    await recover({ name: n1, dataDir: folder });
    const [clients, peers] = await freePorts(2);
    const node = serve({
      name: n1,
      "data-dir": folder,
      "client-listen": `127.0.0.1:${clients}`,
      "peer-listen": `127.0.0.1:${peers}`,
    });
    onTestFinished(() => node.kill());
    expect(await node.exited).toEqual({ code: 1, signal: null });
    expect(node.messages("fatal")).toEqual([
      "a committed command cannot be read: " +
        "a command of op 99 is from a newer version of Quorate: upgrade this node",
    ]);
    expect(node.stderr).toBe("");
  });
});
